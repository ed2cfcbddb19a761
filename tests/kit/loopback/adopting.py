"""Real clusters that were made by hand, and the command that adopts them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from click.testing import CliRunner, Result
from tests.kit.loopback.clusters import Lab, nodes_of
from tests.kit.waiting import wait_for

from shardwright.frontends.cli import main

PASSWORD = 'a "quoted" pass\'word #1 $HOME %d ü'
VARIABLE = "SHARDWRIGHT_TEST_ADOPT"
KEPT = {"save": "3600 1"}


def made_by_hand(
    made: Lab, slots: Sequence[str] = ("0 5460", "5461 10922", "10923 16383"), follows: str = "012"
) -> None:
    """Primaries first; the others follow the primary of the number in `follows`."""
    primaries = len(slots)
    for n in range(len(made.ports)):
        made[n].execute_command("CLUSTER", "SET-CONFIG-EPOCH", n + 1)
        if n < primaries:
            made[n].execute_command("CLUSTER", "ADDSLOTSRANGE", *slots[n].split())
    for n, port in enumerate(made.ports[1:], 1):
        made[0].execute_command("CLUSTER", "MEET", "127.0.0.1", port)
        wait_for(lambda at=n: len(nodes_of(made[at])) > 1, "the node was met")  # type: ignore[misc]
    ids = [made[n].execute_command("CLUSTER", "MYID") for n in range(len(made.ports))]
    for n in range(len(made.ports)):
        wait_for(lambda at=n: set(nodes_of(made[at])) == set(ids), "every node knows all")  # type: ignore[misc]
    for n, leader in enumerate(follows, primaries):
        made[n].execute_command("CLUSTER", "REPLICATE", ids[int(leader)])
    settled(made, primaries)


def settled(made: Lab, primaries: int) -> None:
    """Every node says ok, and all have one picture with so many primaries."""

    def whole() -> bool:
        views = []
        for n in range(len(made.ports)):
            rows = nodes_of(made[n])
            views.append({i: (r["role"], r["primary"], frozenset(r["slots"])) for i, r in rows.items()})
        leads = [row for row in views[0].values() if row[0] == "master"]
        return all(view == views[0] for view in views) and len(leads) == primaries

    def linked(at: int) -> bool:
        told = made[at].info("replication")
        return bool(told["role"] == "master" or told["master_link_status"] == "up")

    wait_for(whole, "one picture", 60)
    wait_for(lambda: all(map(linked, range(len(made.ports)))), "all replicas linked", 60)
    wait_for(lambda: all(made[n].execute_command("CLUSTER INFO")["cluster_state"] == "ok" for n in range(6)), "ok", 60)


def adopt(made: Lab, directory: Path, *options: str, at: int = 4) -> Result:
    """The command, as a user types it."""
    words = ["adopt", f"127.0.0.1:{made.ports[at]}", "--name", "taken", "--directory", str(directory), *options]
    env = {VARIABLE: made.password} if made.password else {}
    return CliRunner().invoke(main, words + (["--password-env", VARIABLE] if made.password else []), env=env)


def commands_since(made: Lab) -> set[str]:
    """What each server was asked since its counters were reset, by name."""
    names: set[str] = set()
    for n in range(len(made.ports)):
        names |= {name.removeprefix("cmdstat_") for name in made[n].info("commandstats")}
    return names
