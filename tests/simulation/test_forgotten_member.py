"""A member that somebody forgot by CLUSTER FORGET, on servers whose ban on it lasts longer than a run waits."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from tests.kit.simulation.simulations import deploy, servers_for
from tests.kit.simulation.strategies import topology

from shardwright.errors import ObservationError
from shardwright.members.replication.held_servers import COPY_DELAY, FOR_EVER
from shardwright.modes.cluster.control.phases.outlast_ban import forgotten_by


def test_a_run_does_not_wait_an_hour_for_the_end_of_a_ban() -> None:
    wanted = topology(3, 1)
    cluster = servers_for(wanted, settings={"cluster-blacklist-ttl": "3600"})
    deploy(wanted, cluster)
    one, other = (cluster[wanted.shards[n].members[1]] for n in (0, 1))
    cluster.transport().ask({one.seat: [("CLUSTER", "FORGET", other.id)]}, timeout=1)
    began = cluster.clock.now()
    with pytest.raises(ObservationError, match=f"was told to forget {other.seat}") as refused:
        deploy(wanted, cluster)
    assert refused.value.code == "member-banned"
    assert "run again in 60 min" in refused.value.hint
    assert cluster.clock.now() - began < 120


@pytest.mark.parametrize(("delay", "pair"), [(FOR_EVER, None), ("0", ("empty", "primary"))])
def test_a_new_server_that_only_some_nodes_have_met_is_not_banned(delay, pair) -> None:
    def node(name, knows, slots, delay="0"):
        view = SimpleNamespace(cluster_ok=True, settings={COPY_DELAY: delay})
        return SimpleNamespace(id=name, seat=name, knows=knows, slots=slots, primary_id=None, view=view)

    nodes = {"primary": node("primary", {"other"}, [0]), "empty": node("empty", {"primary"}, [], delay)}
    assert forgotten_by(SimpleNamespace(nodes=nodes), SimpleNamespace(nodes=nodes)) == pair
