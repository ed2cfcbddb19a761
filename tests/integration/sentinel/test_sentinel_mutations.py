"""A healthy deployment with Sentinels, broken in one way after the other by a plain client: `verify` must say so each time.

Codes that begin with ``drift-`` are settings that do no harm yet; only `drift` reports them. All ways share one
deployment. Commands go to `p` (the primary), `r1` and `r2` (its replicas), or `s` (a Sentinel).
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

import pytest
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, OPTIONS, Machine, machine_in
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError

pytestmark = [pytest.mark.engine, pytest.mark.independent]

SETTINGS = [
    ("setting-differs", "r1", "replica-priority", "0"),
    ("setting-differs", "r1", "min-replicas-to-write", "3"),
    ("setting-differs", "p", "appendfsync", "no"),
    ("writes-refused", "p", "min-replicas-to-write", "3"),
    ("writes-refused", "p", "maxmemory", "1"),
    ("writes-accepted-twice", "r1", "replica-read-only", "no"),
    ("replication-password", "p", "masterauth", "another"),
    ("replication-login", "p", "masteruser", "nobody"),
    ("address-differs", "p", "replica-announce-ip", "127.0.0.9"),
    ("address-differs", "p", "replica-announce-port", "1024"),
    ("drift-setting-undeclared", "r1", "maxmemory", "1"),
    ("drift-setting-undeclared", "p", "maxclients", "100"),
]
"""Code, server, setting, value."""
COMMANDS = [
    ("sentinel-option", "s", "SENTINEL SET cache quorum 3", "SENTINEL SET cache quorum 2"),
    ("failover-denied", "p r1 r2", "ACL SETUSER default -slaveof", "ACL SETUSER default +@all"),
    ("users-unread", "r1", "ACL SETUSER default -acl|list", "ACL SETUSER default +@all"),
    ("users-unread", "s", "ACL SETUSER default -sentinel|config", "ACL SETUSER default +@all"),
    ("failover-denied", "p r1 r2", "ACL SETUSER default -config|rewrite", "ACL SETUSER default +@all"),
    ("replication-login", "p r1 r2", "ACL SETUSER default -psync", "ACL SETUSER default +@all"),
    ("users-differ", "r2", "ACL SETUSER eve on >secret ~app:* +@read", "ACL DELUSER eve"),
    ("user-open", "p r1 r2", "ACL SETUSER eve on nopass ~* +@all", "ACL DELUSER eve"),
    ("user-open", "s", "ACL SETUSER eve on nopass +@all", "ACL DELUSER eve"),
    ("user-unnamed", "s", "ACL SETUSER eve on >secret +@all", "ACL DELUSER eve"),
]
"""Code, servers, command, and the command that undoes it."""


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with machine_in(tmp_path_factory.mktemp("sentinels"), bundled_binary()) as made:
        made.more = OPTIONS.replace("down_after: 2", "down_after: 30")  # no failover, even on a slow machine
        made.start()
        made.deploy()
        yield made


def port_of(machine: Machine, place: str) -> int:
    return dict(zip(("p", "r1", "r2", "s"), (*machine.ports, machine.sentinel_ports[1]), strict=True))[place]


def problems(machine: Machine, code: str = "") -> dict[str, str]:
    """The hints of what `verify` reports, by code; those of `drift` if `code` is one of its own."""
    with machine.context() as context:
        mode = machine.environment.mode
        if code.startswith("drift-"):
            return {row.code: "" for row in mode.drift(context, hosts=None).report.drift or ()}
        findings = mode.verify(context, extra_findings=()).report.findings
    return {
        f.code: f.hint for f in findings if f.severity.value in ("error", "warning") and f.code != "version-insecure"
    }


def await_clean(machine: Machine) -> None:
    wait_for(lambda: not problems(machine) and not problems(machine, "drift-"), "all is well", limit=FAILOVER_LIMIT)


@pytest.mark.parametrize(("code", "place", "name", "value"), SETTINGS)
def test_no_changed_setting_is_green(whole: Machine, code: str, place: str, name: str, value: str) -> None:
    await_clean(whole)
    with whole.at(port_of(whole, place)) as server:
        before = server.config_get(name)[name]
        server.config_set(name, value)
        try:
            assert code in problems(whole, code)
        finally:
            server.config_set(name, before)


@pytest.mark.parametrize(("code", "places", "command", "undo"), COMMANDS)
def test_no_changed_option_or_user_is_green(whole: Machine, code: str, places: str, command: str, undo: str) -> None:
    await_clean(whole)
    try:
        tell(whole, places, command)
        assert code in problems(whole)
    finally:
        tell(whole, places, undo)


@pytest.mark.parametrize(("code", "rules"), [("failover-denied", "-slaveof -multi"), ("users-unread", "-acl|list")])
def test_the_hint_gives_back_the_rights(whole: Machine, code: str, rules: str) -> None:
    await_clean(whole)
    tell(whole, "p r1 r2", f"ACL SETUSER default {rules}")
    tell(whole, "p r1 r2", problems(whole)[code].removeprefix("run there: "))
    assert not problems(whole)


def test_a_key_too_large_to_restore_is_found_in_any_database(whole: Machine) -> None:
    await_clean(whole)
    tell(whole, "p", "EVAL \"redis.call('SELECT', 3) redis.call('SETRANGE', 'large', 18000000, 'x')\" 0")
    try:
        assert "key-too-large" not in problems(whole)
        tell(whole, "p", "CONFIG SET proto-max-bulk-len 17mb")
        assert problems(whole)["key-too-large"].endswith(f":{whole.ports[0]} -n 3 --memkeys")
    finally:
        tell(whole, "p", "CONFIG SET proto-max-bulk-len 512mb")
        tell(whole, "p", "EVAL \"redis.call('SELECT', 3) redis.call('DEL', 'large')\" 0")


def test_a_sentinel_at_a_wrong_address_is_found_and_the_hint_repairs_it(whole: Machine) -> None:
    """The others replace its address, so their counts stay right. Two of three still make a quorum."""
    await_clean(whole)
    tell(whole, "s", "SENTINEL CONFIG SET announce-port 1024")
    with whole.at(whole.sentinel_ports[0]) as other:
        wait_for(lambda: 1024 in {one["port"] for one in other.sentinel_sentinels("cache")}, "another has heard it")
    follow_hint(whole, "s", problems(whole)["address-differs"])
    await_clean(whole)


@pytest.mark.long
def test_a_replica_at_a_wrong_address_is_found_and_the_hint_repairs_it(whole: Machine) -> None:
    """Sentinels that are reset know it only there, so their counts are right."""
    await_clean(whole)
    tell(whole, "r1", "CONFIG SET replica-announce-port 1024")
    tell(whole, "r1", "CLIENT KILL TYPE master")
    with whole.at(port_of(whole, "p")) as primary, whole.at(port_of(whole, "s")) as sentinel:
        wait_for(lambda: "'port': 1024" in str(primary.info("replication")), "the primary lists that port")
        sentinel.sentinel_reset("cache")
        wait_for(lambda: 1024 in {one["port"] for one in sentinel.sentinel_slaves("cache")}, "a Sentinel lists it")
    tell(whole, "r1", "CONFIG SET replica-announce-port 0")  # its link still has the wrong port
    follow_hint(whole, "r1", problems(whole)["address-differs"])
    await_clean(whole)


def follow_hint(machine: Machine, place: str, hint: str) -> None:
    where, _, commands = hint.partition(": ")
    there, _, last = commands.partition("  then, from here: ")
    assert (str(port_of(machine, place)) in where, last.split()[:2]) == (True, ["shardwright", "deploy"]), hint
    for command in there.split("  then: "):
        tell(machine, place, command)
    machine.deploy()


def tell(machine: Machine, places: str, command: str) -> None:
    for place in places.split():
        with machine.at(port_of(machine, place)) as server:
            server.execute_command(*shlex.split(command))


def test_a_setting_that_the_first_server_refuses_reaches_no_other(whole: Machine) -> None:
    """The bundled engine is built without active defragmentation."""
    await_clean(whole)
    tell(whole, "p", "SET kept yes")  # without keys, all servers get settings at once
    usual = whole.more
    whole.more += "\nsettings: {activedefrag: yes, slowlog-max-len: 7}"
    try:
        with pytest.raises(ApplyError, match="activedefrag"):
            whole.deploy()
    finally:
        whole.more = usual
    lengths = [whole.at(port).config_get("slowlog-max-len")["slowlog-max-len"] for port in whole.ports]
    tell(whole, "p r1 r2", "CONFIG SET slowlog-max-len 128")  # the next test would find that drift
    await_clean(whole)
    assert lengths[0] == "128", "the primary is not the first"
    assert lengths.count("128") >= 2
