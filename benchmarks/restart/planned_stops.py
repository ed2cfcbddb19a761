"""Measures how long a shard rejects writes when systemd stops or restarts its primary, or reboots the host.

    sudo python -m benchmarks.restart.planned_stops [--engines redis valkey bundled] [--rounds 1] [--keep]

Each engine is deployed to six fresh hosts of the test lab. Each command hits another server. A writer tries
both members of that shard every 2 ms, until the old primary is back as a replica. At the end, all keys that WAIT had
confirmed must still exist.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from tests.kit.hosts.lab_cluster import ENGINES, Deployed
from tests.kit.lab import Lab, LabHost
from tests.kit.loopback.blueprint_site import connect
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.write_gap import longest_gap
from tests.kit.waiting import wait_for

UNIT = "shardwright-trial@6379"
TAGS = {"stop": "{a0}", "restart": "{a1}", "reboot": "{a2}", "kill": "{a0}"}
"""The verbs of systemctl, each with the hash tag of its shard. `kill` sends SIGKILL: a crash, for comparison."""
GOAL, GOAL_AFTER_KILL = 0.3, 0.5
"""After a longer gap, the logs of both members are printed."""
VOTE_PAUSE = 30
"""Redis votes on the successor of a primary only once in so many seconds: twice the node timeout."""

Gaps = dict[str, list[float]]
"""Seconds without an accepted write, by verb."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--engines", nargs="+", choices=[*ENGINES], default=[*ENGINES])
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    if reason := Lab.available():
        raise BenchmarkError(reason)
    began, lab = load(), Lab.of_this_run("bench-stops")
    try:
        found = dict(rounds(lab.fresh(6), engine, options.rounds) for engine in options.engines)
    finally:
        lab.down()
    text = report(found, began)
    print(text)
    if options.keep:
        print(save("planned_stops", {"load": began, "runs": found}))
        write_section("planned_stops", text)


def rounds(hosts: list[LabHost], engine: str, count: int) -> tuple[str, Gaps]:
    """Deploy an engine and measure it. Returns its name and version, too."""
    with tempfile.TemporaryDirectory() as directory:
        done = Deployed(Path(directory), hosts, ENGINES[engine][0]).run(timeout=600)
    if not done.proved:
        raise BenchmarkError(f"{engine}: {done}")
    info = client(hosts[0]).info("server")
    version = f"Valkey {info['valkey_version']}" if "valkey_version" in info else f"Redis {info['redis_version']}"
    name = f"{version}, {'bundled' if engine == 'bundled' else 'package'}"
    gaps: Gaps = {verb: [] for verb in TAGS}
    for number in range(count):
        time.sleep(VOTE_PAUSE if number else 0)
        for verb, found in gaps.items():
            found.append(outage(hosts, verb))
            print(f"{name}, {verb}: {found[-1]:.2f} s, load {load()}", flush=True)
    return name, gaps


def outage(hosts: list[LabHost], verb: str) -> float:
    """Run systemctl on the host of a primary, and check that no key is lost."""
    tag, value = TAGS[verb], str(time.monotonic_ns()).encode()
    old, heir = members(hosts, tag)
    keys, process = {f"{tag}{n}": value for n in range(500)}, told(old, "run_id")
    with client(old) as primary:
        if (primary.mset(keys), primary.wait(1, 8000)) != (True, 1):
            raise BenchmarkError(f"{heir.name} did not confirm the keys")

    def ended_and_back() -> None:
        words = {"reboot": "reboot", "kill": f"kill --signal=KILL {UNIT}"}.get(verb, f"{verb} {UNIT}")
        old.exec(f"systemctl {words}", check=verb != "reboot")
        wait_for(lambda: told(heir, "role") == "master", f"{heir.name} is the primary")
        if verb == "stop":
            old.exec(f"systemctl start {UNIT}")
        wait_for(lambda: told(old, "run_id") not in ("", process), f"the server of {old.name} has restarted")
        wait_for(lambda: told(old, "master_link_status") == "up", f"{old.name} follows")

    gap = longest_gap([partial(client, old), partial(client, heir)], f"{tag}gap", ended_and_back, 1)
    if gap > (GOAL_AFTER_KILL if verb == "kill" else GOAL):
        print(
            *(host.exec(f"journalctl -q -o short-precise -u {UNIT} --since=-2min").stdout for host in (old, heir)),
            sep="\n",
        )
    if lost := sum(found != value for found in client(heir).mget(keys)):
        raise BenchmarkError(f"{verb}: {lost} confirmed keys are gone")
    return gap


def members(hosts: list[LabHost], tag: str) -> tuple[LabHost, LabHost]:
    """The hosts of the primary and of the replica that have the keys with this tag."""
    with redis.RedisCluster(hosts[0].address, 6379, password=CANARY) as whole:
        address = whole.nodes_manager.get_node_from_slot(whole.keyslot(tag)).host
    by_address = {host.address: host for host in hosts}
    primary = by_address[address]
    return primary, by_address[client(primary).info("replication")["slave0"]["ip"]]


def client(host: LabHost) -> redis.Redis:
    return connect(host.address, 6379, CANARY)


def told(host: LabHost, field: str) -> str:
    """A field of INFO; empty if the server does not answer."""
    with suppress(redis.RedisError), client(host) as server:
        return str(server.info().get(field))
    return ""


def report(found: dict[str, Gaps], began: float) -> str:
    """A table with one row for each engine."""
    rows = [
        [name, str(len(gaps["stop"])), *(Spread.of(gaps[verb]).text(2) for verb in TAGS)]
        for name, gaps in found.items()
    ]
    heads = ["engine", "times", *(f"`systemctl {verb}`: no write, s" for verb in TAGS)]
    return f"Load {began} at the start. No confirmed write was lost.\n\n{table(heads, rows)}"


if __name__ == "__main__":
    main()
