"""A plan that is foreseen, kept, and carried out: once, and only while it fits. On servers in memory."""

from __future__ import annotations

import pytest
from tests.kit.simulation.simulations import judge, servers_for
from tests.kit.simulation.strategies import topology

from shardwright.errors import PlanError
from shardwright.members.run_context import RunContext
from shardwright.model.saved_plan import SavedPlan
from shardwright.modes.cluster.control.run import PlanPreview, form_and_verify, preview_plan


def kept(seen: PlanPreview) -> SavedPlan:
    steps = tuple(str(step) for step in seen.made.steps)
    return SavedPlan("test", "", "", "", "", seen.made.fingerprint, seen.basis, steps)


def test_a_plan_is_carried_out_once_and_only_while_it_fits() -> None:
    wanted = topology(3, 1)
    cluster = servers_for(wanted)
    context = RunContext(cluster.transport(), cluster.clock, cluster.prober())
    seen = preview_plan(wanted, context)
    assert len(seen.price.phases) == len(seen.made.phases) > 3
    form_and_verify(wanted, context, saved_plan=kept(seen))
    cluster.clock.sleep(1)  # the removal of the last canary travels to the replicas
    assert judge(wanted, cluster) == []
    with pytest.raises(PlanError) as refused:
        form_and_verify(wanted, context, saved_plan=kept(seen))
    assert refused.value.code == "stale-plan"
    assert "owned no slots and owns" in refused.value.message
    nothing = kept(preview_plan(wanted, context))
    assert form_and_verify(wanted, context, saved_plan=nothing).outcome is not None
    opened = [("CLUSTER", "SETSLOT", 5, "IMPORTING", cluster[0].id)]
    context.transport.ask({cluster[2].seat: opened}, timeout=1)
    with pytest.raises(PlanError) as refused:
        form_and_verify(wanted, context, saved_plan=nothing)
    assert refused.value.code == "stale-plan"


def test_a_step_that_was_not_read_is_not_done() -> None:
    wanted = topology(3, 1)
    cluster = servers_for(wanted)
    context = RunContext(cluster.transport(), cluster.clock, cluster.prober())
    seen = kept(preview_plan(wanted, context))
    fewer = SavedPlan("test", "", "", "", "", seen.fingerprint, seen.basis, seen.steps[1:])
    with pytest.raises(PlanError) as refused:
        form_and_verify(wanted, context, saved_plan=fewer)
    assert refused.value.code == "stale-plan"
    assert not any(server.owned for server in cluster.servers)
