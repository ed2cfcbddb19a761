"""Plans for servers whose restart changes their limit on memory, and the wait for their evictions."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.unit.sentinel.deployments import A, B, C, but, formed, wanted

from shardwright.errors import PlanError
from shardwright.members.settings.control.shrink_files import await_fitting_data
from shardwright.members.settings.resize import resize_of
from shardwright.model.plan import Configure, Restart
from shardwright.model.progress import no_progress
from shardwright.model.resize import Resize
from shardwright.model.start_state import StartState
from shardwright.modes.sentinel.control.read_restart_needs import RestartNeeds
from shardwright.modes.sentinel.plan import plan

MIB = 2**20
GROWS = StartState(0, lines={"maxmemory": "153mb"}, reason="old pod", oversized=frozenset({"maxmemory"}))
RAISES = [Configure(seat, "maxmemory", "153mb") for seat in (A, B, C)]


def steps(starts, *, restarted=(), allowed=(A, B, C), aof=True):
    state = formed()
    for seat, view in state.servers.items():
        settings = {**view.settings, "maxmemory": str(76 * MIB)}
        state = but(state, servers={seat: replace(view, settings=settings, aof_enabled=aof)})
    topology = wanted("sentinel: {primary_name: cache}\nsettings: {maxmemory: 153mb}")
    topology = replace(topology, resize=resize_of(state.servers, starts))
    known = RestartNeeds(starts, restarted={*restarted}).only([*map(str, allowed)])
    return [*plan(topology, known.add(topology, state)).steps]


@pytest.mark.parametrize("old", [(A, B, C), (A,), (C,)], ids=["all", "the primary", "a replica"])
def test_no_server_gets_more_memory_before_the_last_old_pod_has_gone(old):
    planned = steps(dict.fromkeys(old, GROWS))
    assert planned[-3:] == RAISES
    assert {*planned[:-3]}.isdisjoint(RAISES)


def test_a_run_that_leaves_an_old_pod_raises_nothing():
    assert {*steps({B: GROWS, C: GROWS}, allowed=[B])}.isdisjoint(RAISES)


@pytest.mark.parametrize(("restarted", "restarts"), [((), [C]), ((C,), [])], ids=["by itself", "by the run"])
def test_a_new_process_does_not_prove_a_new_pod(restarted, restarts):
    planned = steps({C: replace(GROWS, run_id="an earlier one")}, restarted=restarted)
    assert [step.node for step in planned[:-3]] == restarts
    assert planned[-3:] == RAISES


@pytest.mark.parametrize(("limit", "aof", "rewrites"), [(MIB, True, True), (MIB, False, False), (0, True, False)])
def test_an_append_only_file_is_rewritten_for_a_lower_limit(limit, aof, rewrites):
    planned = steps(dict.fromkeys((A, B, C), StartState(0, reason="old pod", lower_limit=limit)), aof=aof)
    assert [step.after_rewrite for step in planned if isinstance(step, Restart)] == [rewrites] * 3


def used_at_restart(mib_a_second):
    clock = VirtualClock()
    began = clock.now()

    def used():
        return max(76, 153 - (clock.now() - began) * mib_a_second)

    def ask(batches, timeout):
        fields = (f"used_memory:{used() * MIB}", f"maxmemory:{76 * MIB}", "maxmemory_policy:allkeys-lru", "db0:keys=9")
        return {A: ["\r\n".join(fields).encode()]}

    context = SimpleNamespace(clock=clock, progress=no_progress, transport=SimpleNamespace(ask=ask))
    await_fitting_data([Restart(A, "")], Resize(shrinking=frozenset({A}), lower_limit=128 * MIB), context)
    return used()


def test_a_restart_waits_for_slow_evictions():
    assert used_at_restart(0.1) < 80


def test_a_server_that_stays_too_large_is_not_restarted():
    with pytest.raises(PlanError, match="could not load its data"):
        used_at_restart(0)
