"""The side that a run chooses after a split wins against the other Sentinels, or the run says that it may not.

For the split, the two sites run by turns. The near one has one server and its Sentinel; the far one has the majority.
"""

from contextlib import contextmanager
from dataclasses import replace

import pytest
from tests.kit.engines.releases import NAMES, newest_valkey, releases
from tests.kit.failures.transports import Wrapping
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, NEXT, machine_in
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(400)]

PAIRS = {f"key{n}": str(n) for n in range(1000)}
PROMISE = "they follow this side, unless they hold 1,000,000 elections or more before that"
EARLIER_EPOCH = 30_000_000


@pytest.fixture
def machine(tmp_path, binary):
    with machine_in(tmp_path, binary) as made:
        made.start()
        made.deploy()
        yield made


def site(*servers):
    return [*servers, *(port + 20_000 for port in servers)]


def others(machine, near):
    return [port for port in machine.ports if port != near]


def watch_of(machine, server):
    return machine.at(server + 20_000).sentinel_master("cache")


def saved_epoch(machine, server):
    lines = (machine.directory / str(server + 20_000) / "started.conf").read_text().splitlines()
    return next(int(line.split()[-1]) for line in lines if line.startswith("sentinel config-epoch"))


def count_earlier_elections(machine):
    """As after promotions and SENTINEL REMOVE: the count of elections is far above the epoch of the primary."""
    primary = machine.primary()
    for sentinel in map(machine.at, machine.sentinel_ports):
        peer = sentinel.sentinel_sentinels("cache")[0]
        words = (peer["ip"], peer["port"], peer["runid"], EARLIER_EPOCH, "cache", machine.address, primary, 0)
        sentinel.publish("__sentinel__:hello", ",".join(map(str, words)))


def kill(machine, ports):
    for port in ports:
        machine.kill(port)


def await_cut_off(machine, near):
    sentinel = machine.at(near + 20_000)
    wait_for(lambda: all(peer["is_sdown"] for peer in sentinel.sentinel_sentinels("cache")), "the others seem down")


def cut_off(machine, near):
    kill(machine, site(*others(machine, near)))
    await_cut_off(machine, near)


def raise_epochs(machine, *heirs):
    with machine.context() as context:
        return machine.environment.mode.raise_epochs(context, heirs)


@contextmanager
def refusing_saves(machine, server):
    """Even root can't put a file in the place of a directory."""
    file = machine.directory / str(server + 20_000) / "started.conf"
    kept = file.rename(file.with_name("kept.conf"))
    file.mkdir()
    yield
    file.rmdir()
    kept.rename(file)


@pytest.mark.long
@newest_valkey
def test_the_kept_primary_wins_after_earlier_promotions_and_a_restart_of_its_sentinel(machine):
    near = machine.primary()
    far = others(machine, near)
    count_earlier_elections(machine)
    kill(machine, site(near))
    wait_for(lambda: all(watch_of(machine, port)["port"] in far for port in far), "a failover", FAILOVER_LIMIT)
    kill(machine, site(*far))
    machine.start(site(near))
    await_cut_off(machine, near)

    assert raise_epochs(machine) == PROMISE
    with machine.context() as context:
        assert machine.environment.mode.await_service(context, is_chosen=True) == ""
    machine.at(near).mset(PAIRS)
    machine.kill(near + 20_000)
    machine.start()

    def linked_replicas():
        return sum(machine.at(port).info().get("master_link_status") == "up" for port in machine.ports)

    wait_for(lambda: linked_replicas() == 2, "one primary is left", 2 * FAILOVER_LIMIT)
    assert machine.at(near).exists(*PAIRS) == len(PAIRS)
    wait_for(lambda: all(machine.at(port).exists(*PAIRS) == len(PAIRS) for port in far), "the far site has the keys")


@releases(long=NAMES[:2])
def test_each_run_saves_a_whole_lead_also_after_the_sentinels_forgot_the_primary(machine):
    near = machine.primary()
    cut_off(machine, near)
    assert raise_epochs(machine) == PROMISE
    first = saved_epoch(machine, near)
    assert first >= 1_000_000

    machine.start()
    for port in machine.sentinel_ports:
        machine.at(port).sentinel_remove("cache")
    machine.deploy()
    cut_off(machine, near)
    assert raise_epochs(machine) == PROMISE
    second = saved_epoch(machine, near)
    assert second >= first + 1_000_000

    assert raise_epochs(machine) == PROMISE
    assert saved_epoch(machine, near) >= second + 1_000_000


@releases(long=NAMES[:2])
@pytest.mark.parametrize("old_primary", ["silent", "answers"])
def test_a_promoted_replica_has_the_lead(machine, old_primary):
    old = machine.primary()
    near, third = others(machine, old)
    count_earlier_elections(machine)
    kill(machine, site(old, third) if old_primary == "silent" else [old + 20_000, *site(third)])
    await_cut_off(machine, near)
    if old_primary == "silent":  # by itself, Valkey 9 takes no replica after ten times `down_after`
        wait_for(lambda: machine.at(near).info()["master_link_down_since_seconds"] > 25, "the link is old", 120)
    mode = machine.environment.mode
    heir = next(seat for seat in mode.topology.nodes if seat.name == f"here:{near}")

    raise_epochs(machine, heir)
    assert saved_epoch(machine, near) == 0  # the old primary must not get the lead
    with machine.context() as context:
        mode.promote(context, heir, deposes=old_primary == "answers")
    assert machine.at(near).config_get("replica-priority") == {"replica-priority": "100"}
    assert watch_of(machine, near)["down-after-milliseconds"] == 2000
    if old_primary == "silent":  # a run may end here
        assert saved_epoch(machine, near) >= EARLIER_EPOCH + 1_000_000
    assert raise_epochs(machine, heir) == PROMISE
    assert watch_of(machine, near)["port"] == near
    assert saved_epoch(machine, near) >= EARLIER_EPOCH + 1_000_000


class SpoilingGreetings(Wrapping):
    """A Sentinel answers 1 to a greeting that it drops."""

    def ask(self, requests, *, timeout):
        spoiled = {
            seat: [(*command[:2], "") if command[0] == "PUBLISH" else command for command in commands]
            for seat, commands in requests.items()
        }
        return super().ask(spoiled, timeout=timeout)


@releases(long=NAMES[:2])
def test_nothing_is_promised_unless_the_epoch_is_taken_and_saved(machine):
    near = machine.primary()
    sentinel = machine.at(near + 20_000)
    cut_off(machine, near)

    machine.wrap = SpoilingGreetings
    assert "it has epoch 0" in raise_epochs(machine)
    machine.wrap = Wrapping

    with refusing_saves(machine, near):
        outlook = raise_epochs(machine)
    assert outlook.startswith("they may overwrite this side")
    assert "Failed to save" in outlook
    sentinel.execute_command(*outlook.rpartition("send it: ")[2].split())
    before = saved_epoch(machine, near)
    assert before >= 1_000_000

    sentinel.execute_command("ACL", "SETUSER", "default", "-sentinel|myid")
    assert "NOPERM" in raise_epochs(machine)
    assert saved_epoch(machine, near) >= before + 1_000_000  # it still does what it can


@releases(long=NAMES[:2])
def test_a_password_that_an_adopted_sentinel_cannot_save_stops_the_run(machine):
    machine.security = "{password: {env: NEXT}, retired: {env: PASSWORD}}"

    def apply():
        with machine.context() as context:
            adopted = replace(context, supervisor=None, rotation=replace(context.rotation, writes_files=False))
            return machine.environment.mode.deploy(adopted, extra_findings=(), saved_plan=None)

    with refusing_saves(machine, machine.ports[0]), pytest.raises(ApplyError, match="Failed to save") as caught:
        apply()
    assert "SENTINEL FLUSHCONFIG" in caught.value.hint
    machine.password = NEXT
    assert [machine.at(port).config_get("masterauth")["masterauth"] for port in machine.ports] == [NEXT] * 3
    machine.at(machine.ports[0] + 20_000).execute_command("SENTINEL", "FLUSHCONFIG")
    assert apply().report.healthy
