"""Redis 8.4 imports whole slots: in windows, through kills, failovers and lagging replicas, or else key by key."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest
from tests.kit.failures.transports import Wrapping
from tests.kit.fake_cluster import migration
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, interrupted, judge
from tests.kit.simulation.strategies import Fault
from tests.simulation.running_cluster import quick
from tests.simulation.written_keys import THREE, lost, write

from shardwright.errors import ApplyError, PlanError, ServersSilent
from shardwright.members.run_context import RunContext
from shardwright.model.server_modules import ModuleState
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet, slot_of
from shardwright.model.wire import ReplyError
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.migration import redis_atomic
from shardwright.modes.cluster.control.observation.hidden_keys import hidden_keys
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.merge_views import with_views
from shardwright.modes.cluster.plan import plan, still_settling
from shardwright.modes.cluster.settled_shards import settled_shards

EVEN = quick(THREE)
ONE, TWO, OTHER = EVEN.shards
SHIFTED = replace(EVEN, shards=(replace(ONE, quota=ONE.quota + 300), replace(TWO, quota=TWO.quota - 300), OTHER))
LEAVING = SlotSet.parse("10623-10922")
KEYS = {key: "v" for key in map(str, range(4000)) if slot_of(key.encode()) in LEAVING}
IMPORT = ("CLUSTER", "MIGRATION", "IMPORT")


@pytest.fixture
def cluster(monkeypatch):
    """Three shards of Redis 8.8. The keys that `SHIFTED` moves make about four windows."""
    monkeypatch.setattr(redis_atomic, "SMALLEST", len(KEYS) * 1024 // 4)
    monkeypatch.setattr("shardwright.modes.cluster.control.migration.slot_windows.MEAN", 1024)
    made = FakeCluster.of(EVEN, version="8.8.0", settings={"appendonly": "yes", "cluster-node-timeout": "2000"})
    deploy(EVEN, made)
    write(made, KEYS)
    made.clock.sleep(1)
    return made


class Meddling(Wrapping):
    """A transport that keeps all commands, and calls `meddle` once the import with this number has begun."""

    def __init__(self, cluster, number=0, meddle=None):
        super().__init__(cluster.transport())
        self._number, self._meddle = number, meddle
        self.commands = []

    @property
    def imports(self):
        return [command for command in self.commands if command[:3] == IMPORT]

    @property
    def moved_by_key(self):
        return any(command[0] == "MIGRATE" for command in self.commands)

    def ask(self, requests, *, timeout):
        answers = self._inner.ask(requests, timeout=timeout)
        before = len(self.imports)
        self.commands += [command for batch in requests.values() for command in batch]
        if before < self._number <= len(self.imports):
            self._meddle()
        return answers


def shift(cluster, transport):
    return converge(SHIFTED, RunContext(transport, cluster.clock))


def members(cluster, shard):
    """The primary and the replica."""
    return sorted((cluster[seat] for seat in shard.members), key=lambda server: server.myself.replica)


def problems(cluster):
    """A second run leaves the last slots where they are, if a shard is within 2 % of its quota."""
    cluster.clock.sleep(5)
    assert members(cluster, ONE)[0].owned.bit_count() >= 0.98 * SHIFTED.shards[0].quota
    return lost(cluster, KEYS) + [problem for problem in judge(SHIFTED, cluster) if "slots, wanted" not in problem]


def test_slots_are_imported_in_windows_of_which_the_first_has_one_slot(cluster):
    transport = Meddling(cluster)
    shift(cluster, transport)
    assert (transport.imports[0][3:], transport.moved_by_key) == ((10623, 10623), False)
    assert len(transport.imports) in (5, 6)
    assert problems(cluster) == []
    assert not deploy(SHIFTED, cluster)[0].changed


@pytest.mark.parametrize(
    "fault", [Fault(2, "after"), Fault(3, "reply"), Fault(4, "request"), Fault(5, "after")], ids=str
)
def test_a_second_run_finishes_an_interrupted_one(cluster, fault):
    interrupted(SHIFTED, cluster, fault)
    deploy(SHIFTED, cluster)
    assert problems(cluster) == []


@pytest.mark.parametrize("shard", [ONE, TWO], ids=["target", "source"])
def test_the_run_goes_on_after_a_manual_failover(cluster, shard, monkeypatch):
    monkeypatch.setattr(migration, "KEYS_A_SECOND", 50)
    _, replica = members(cluster, shard)

    def fail_over():
        cluster.transport().ask({replica.seat: [("CLUSTER", "FAILOVER")]}, timeout=1)
        cluster.clock.sleep(0.2)
        assert replica.owned

    shift(cluster, Meddling(cluster, 2, fail_over))
    assert problems(cluster) == []


@pytest.mark.parametrize("shard", [ONE, TWO], ids=["target", "source"])
def test_an_end_that_dies_leaves_no_import_and_loses_no_key(cluster, shard):
    primary, _ = members(cluster, shard)
    with pytest.raises(ServersSilent):
        shift(cluster, Meddling(cluster, 3, lambda: cluster.kill(primary, host_lost=True)))
    cluster.clock.sleep(10)
    assert lost(cluster, KEYS) == []
    assert not [task for server in cluster.servers if server.running for task in server.tasks if task.is_active]
    cluster.start(primary)
    deploy(SHIFTED, cluster)
    assert problems(cluster) == []


def test_only_one_window_moves_while_the_replica_of_the_target_gets_nothing(cluster):
    target, replica = members(cluster, ONE)
    transport = Meddling(cluster, 2, lambda: cluster.cut(target, replica))
    with pytest.raises(ApplyError) as raised:
        shift(cluster, transport)
    assert (raised.value.code, str(replica.seat) in raised.value.message) == ("replicas-unconfirmed", True)
    assert len(transport.imports) == 2
    assert 0 < len(target.store) - len(replica.store) <= len(KEYS) // 4
    cluster.heal()
    deploy(SHIFTED, cluster)
    assert problems(cluster) == []


def test_a_long_import_is_cancelled_when_the_link_of_the_target_stalls(cluster, monkeypatch):
    target, replica = members(cluster, ONE)
    monkeypatch.setattr(migration, "KEYS_A_SECOND", 2)
    with pytest.raises(ApplyError, match="replicas-unconfirmed"):
        shift(cluster, Meddling(cluster, 2, lambda: cluster.cut(target, replica)))
    assert [task.state for task in target.tasks] == ["canceled", "completed"]
    assert target.store.values() == replica.store.values()


def test_an_import_that_an_earlier_run_left_retrying_is_cancelled(cluster):
    (target, _), (source, _) = members(cluster, ONE), members(cluster, TWO)
    opening = {source.seat: [("CLUSTER", "SETSLOT", 6000, "MIGRATING", target.id)]}
    cluster.transport().ask({**opening, target.seat: [(*IMPORT, 7000, 7001)]}, timeout=1)
    outcome, _ = deploy(SHIFTED, cluster)
    assert outcome.record.words[0] == f"repair: cancel the import of slots 7000-7001 on {target.seat}"
    assert problems(cluster) == []


def test_backups_are_refused_and_verify_warns_while_the_import_of_a_killed_run_goes_on(cluster, monkeypatch):
    monkeypatch.setattr(migration, "KEYS_A_SECOND", 1)

    def die():
        raise Killed("with an import running")

    with suppress(Killed):
        shift(cluster, Meddling(cluster, 2, die))
    cluster.clock.sleep(1)
    state = read_state(EVEN, cluster.transport())
    with pytest.raises(PlanError, match="is moving slots") as raised:
        settled_shards(EVEN, state)
    assert raised.value.code == "slots-unsettled"
    assert [finding.code for finding in hidden_keys(state, cluster.transport())] == ["keys-uncounted"] * 2
    monkeypatch.setattr(migration, "KEYS_A_SECOND", 1000)
    deploy(SHIFTED, cluster)
    assert problems(cluster) == []


def test_slots_move_key_by_key_if_the_user_may_not_import(cluster):
    class Denying(Meddling):
        def ask(self, requests, *, timeout):
            if any(command[:3] == IMPORT for batch in requests.values() for command in batch):
                return {seat: [b"", ReplyError("NOPERM no permissions")] for seat in requests}
            return super().ask(requests, timeout=timeout)

    transport, events = Denying(cluster), []
    converge(SHIFTED, RunContext(transport, cluster.clock, progress=events.append))
    assert any("refuses the import: NOPERM" in event.detail for event in events)
    assert (transport.moved_by_key, problems(cluster)) == (True, [])


def test_keys_that_the_target_hides_are_not_left_to_an_import(cluster):
    target, replica = members(cluster, ONE)
    key = f"{{{next(iter(KEYS))}}}hidden".encode()
    for server in (target, replica):
        server.store.put(key, b"kept")
    transport = Meddling(cluster)
    shift(cluster, transport)
    assert (transport.imports, target.store.values()[key], problems(cluster)) == ([], b"kept", [])


def changed(cluster, shard, member, **facts):
    """The state, with other facts about one server: the primary (0) or the replica (1) of a shard."""
    state = read_state(EVEN, cluster.transport())
    seat = members(cluster, shard)[member].seat
    return with_views(state, {seat: replace(state.views[seat], **facts)})


def test_the_plan_imports_only_if_all_servers_are_fit_for_it(cluster):
    def imports(*server, **facts):
        (step,) = [
            step for step in plan(SHIFTED, changed(cluster, *server, **facts)).steps if type(step) is MigrateSlots
        ]
        assert step.atomic is step.imported
        return step.imported

    assert imports(TWO, 1, version="8.8.3")
    assert not imports(TWO, 1, version="8.2.9")
    assert not imports(ONE, 0, version="8.10.0")
    assert not imports(TWO, 1, product="valkey", version="9.1.2")
    # As a replica of the target, it would skip the keys that it can't read.
    with pytest.raises(PlanError, match="engine-older"):
        imports(ONE, 1, product="valkey", version="9.1.2")
    assert not imports(ONE, 0, modules=(ModuleState("search", 1, "/search.so", ()),))
    assert not imports(ONE, 0, modules=None)
    assert imports(ONE, 0, functions={"only there": "1"})
    assert not imports(TWO, 0, functions={"would be copied": "1"})


def test_the_modules_of_redis_are_imported_if_the_source_and_all_receivers_have_the_same(cluster):
    own = tuple(ModuleState(name, 80_800, f"/{name}.so") for name in ("ReJSON", "bf", "search", "timeseries"))
    patched = (replace(own[0], version=80_801), *own[1:])
    state = read_state(EVEN, cluster.transport())

    def imports(modules, seat=None, its_modules=None):
        views = {
            one: replace(view, modules=its_modules if one == seat else modules) for one, view in state.views.items()
        }
        (step,) = [step for step in plan(SHIFTED, with_views(state, views)).steps if type(step) is MigrateSlots]
        return step.imported

    assert imports(own)
    assert imports(own[:1])
    assert imports(own, OTHER.primary, patched)
    assert not imports(own, TWO.primary, patched)
    assert not imports(own, members(cluster, ONE)[1].seat, patched)
    assert not imports(own, ONE.primary, own[1:])
    assert not imports((*own, ModuleState("mine", 80_800, "/mine.so")))
    assert not imports((ModuleState("search", 21_020, "/search.so"),))


def test_a_server_that_trims_is_waited_for_and_not_compared_with_its_replica(cluster):
    source, replica = members(cluster, TWO)
    state = changed(cluster, TWO, 0, trimming=True)
    assert str(source.seat) in still_settling(state)
    assert (len(state.links), replica.seat in state.links) == (2, False)
