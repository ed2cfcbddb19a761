"""Changed settings on real servers: what the data or the clients would not survive is named with numbers before anything
changes, and one server gets them before the others do."""

from __future__ import annotations

import re
import signal
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.failures.transports import Watching
from tests.kit.loopback.clusters import Lab, assert_proved, fill, found, lab
from tests.kit.loopback.servers_supervisor import ServersSupervisor
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError, PlanError
from shardwright.modes.cluster.control.check_new_settings import refuse_harmful_settings
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.phases.refused_steps import UNTOUCHED

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with lab(tmp_path_factory.mktemp("servers"), settings={"cluster-databases": "16", "save": "3600 1"}) as one:
        one.converge()
        fill(one, 3_000)
        yield one


def test_hosts_that_are_left_out_lose_the_settings_of_forming(tmp_path: Path) -> None:
    with lab(tmp_path) as one:
        one.topology = one.topology.leaving_out({"h1", "h4"})
        one.deploy()
        assert_proved(one)


def refused(made: Lab, *settings: tuple[str, str]) -> str:
    """What planning and the judge before files say; both must refuse, and nothing may be set."""
    names = [name for name, _ in settings]
    before = [made[n].config_get(*names) for n in range(6)]
    changed = replace(made.topology, settings=settings)
    with pytest.raises(PlanError) as early:
        refuse_harmful_settings(changed, changed.nodes, made.context())
    kept, made.topology = made.topology, changed
    try:
        with pytest.raises(PlanError) as planned:
            made.converge()
    finally:
        made.topology = kept
    assert early.value.code == planned.value.code == "hazard-not-allowed"
    assert [line.split(":")[0] for line in early.value.message.splitlines()] == [
        line.split(":")[0] for line in planned.value.message.splitlines()
    ]
    assert [made[n].config_get(*names) for n in range(6)] == before
    return planned.value.message


def test_a_limit_below_the_data_counts_the_keys_that_it_would_delete(made: Lab) -> None:
    used = made[0].info("memory")["used_memory"]
    text = refused(made, ("maxmemory", str(used - 50_000)), ("maxmemory-policy", "allkeys-lru"))
    assert "evicts-keys: maxmemory" in text
    assert re.search(r"about [0-9,]+ keys \([0-9.]+ KiB\) are deleted", text), text
    assert "refuses-writes: maxmemory" in refused(made, ("maxmemory", str(used - 50_000)))
    sizes = [made[n].dbsize() for n in range(3)]
    made.topology = replace(made.topology, settings=(("maxmemory", str(1 << 30)),))
    made.converge()
    assert [made[n].dbsize() for n in range(3)] == sizes


def test_a_setting_changes_only_on_hosts_that_take_part(made: Lab) -> None:
    before = made[1].config_get("tcp-keepalive")["tcp-keepalive"]
    wanted, taken = made.topology, {"h0", "h3"}
    left_out = {node.host for node in wanted.nodes} - taken
    made.topology = replace(wanted, settings=(("tcp-keepalive", "77"),)).leaving_out(left_out)
    try:
        report = made.deploy()
    finally:
        made.topology = wanted
    values = [made[n].config_get("tcp-keepalive")["tcp-keepalive"] for n in range(6)]
    assert values == ["77", before, before, "77", before, before]
    assert {f.subject.partition(":")[0] for f in found(report, "setting-left-out")} == left_out
    assert not found(report, "settings-wanted")


def test_a_node_timeout_as_short_as_that_of_forming_stays_on_hosts_that_are_left_out(made: Lab) -> None:
    wanted = made.topology
    usual = made[1].config_get("cluster-node-timeout")["cluster-node-timeout"]
    made[1].config_set("cluster-node-timeout", "1000")
    made.topology = wanted.leaving_out({"h1"})
    try:
        made.deploy()
        assert made[1].config_get("cluster-node-timeout")["cluster-node-timeout"] == "1000"
    finally:
        made.topology = wanted
        made[1].config_set("cluster-node-timeout", usual)


def test_databases_that_hold_keys_are_named(made: Lab) -> None:
    one = made[0]
    for key in [key for key, _ in zip(one.scan_iter(), range(5), strict=False)]:
        one.execute_command("COPY", key, key, "DB", "3")
    wait_for(lambda: "db3" in made[3].info("keyspace"), "the replica has them")
    text = refused(made, ("cluster-databases", "2"))
    assert "databases-hold-keys: cluster-databases 2: 5 keys" in text, "each once, though its replica has them, too"
    assert "db3" in text


def test_writes_that_too_few_replicas_would_refuse(made: Lab) -> None:
    assert "refuses-writes: min-replicas-to-write 2" in refused(made, ("min-replicas-to-write", "2"))


def test_clients_that_a_timeout_would_disconnect(made: Lab) -> None:
    idle = made[1]
    number = str(idle.client_id())
    wait_for(lambda: any(c["id"] == number and int(c["idle"]) > 1 for c in made[1].client_list()), "the client idles")
    assert "disconnects-clients: timeout 1" in refused(made, ("timeout", "1"))


def values(made: Lab, name: str) -> list[str]:
    """What each server that answers runs with."""
    found = []
    for n in range(6):
        try:
            found.append(made[n].config_get(name)[name])
        except redis.ConnectionError:
            found.append("")
    return found


def test_a_replica_gets_a_setting_first_and_the_others_follow(made: Lab) -> None:
    seen: list[list[str]] = []
    watch = Watching(made, after=lambda _: seen.append(values(made, "maxmemory-samples")))
    changed = replace(made.topology, settings=(("maxmemory-samples", "7"),))
    converge(changed, made.context(transport=watch))
    assert [sum(value == "7" for value in row) for row in seen] == sorted(row.count("7") for row in seen)
    assert {row.count("7") for row in seen} == {0, 1, 6}
    first = next(row for row in seen if "7" in row).index("7")
    assert made[first].info("replication")["role"] == "slave"


def test_a_setting_that_the_first_server_refuses_is_sent_to_no_other(made: Lab) -> None:
    for n in range(6):
        made[n].config_resetstat()
    changed = replace(made.topology, settings=(("activedefrag", "yes"),))
    with pytest.raises(ApplyError, match="Active defragmentation cannot be enabled") as refused:
        converge(changed, made.context())
    assert UNTOUCHED in refused.value.message
    assert values(made, "activedefrag") == ["no"] * 6
    assert sum("cmdstat_config|set" in made[n].info("commandstats") for n in range(6)) == 1


def test_a_server_that_does_not_survive_a_setting_is_the_only_one_that_got_it(made: Lab) -> None:
    def end_who_has_it(_: object) -> None:
        for n, value in enumerate(values(made, "hz")):
            process = made.servers[n].process
            if value == "33" and process is not None:
                process.send_signal(signal.SIGTERM)
                process.wait(60)

    watch = Watching(made, after=end_who_has_it)
    changed = replace(made.topology, settings=(("hz", "33"),))
    context = replace(made.context(transport=watch, pace=10), supervisor=ServersSupervisor(made.servers))
    with pytest.raises(ApplyError, match="with the last line of the server's log") as failed:
        converge(changed, context)
    assert "ready to exit" in failed.value.message
    assert sorted(values(made, "hz")) == ["", *["10"] * 5]
    made.servers[values(made, "hz").index("")].start()
