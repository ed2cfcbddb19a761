"""One member stays down, and servers of other shards come back empty. They join, and no silent copy is put at risk."""

from __future__ import annotations

from contextlib import nullcontext, suppress
from itertools import count
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, judge
from tests.simulation.filled_cluster import filled
from tests.simulation.host_fates import KEYS, meet_fate
from tests.simulation.written_keys import lost

from shardwright.app.data_safety.recovery import promote_orphans
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.spec.model import Mode


def repair(wanted, cluster, transport=None):
    """Returns the steps."""
    context, mode = RunContext(transport or cluster.transport(), cluster.clock), ClusterMode(None, wanted)
    environment = SimpleNamespace(spec=SimpleNamespace(mode=Mode.CLUSTER), mode=mode)
    promote_orphans(SimpleNamespace(environment=environment, context=lambda: nullcontext(context)))
    mode.rejoin(context)
    return context.record.words


def is_repaired(members):
    primary, replica = sorted(members, key=lambda server: server.myself.replica)
    released = replica.settings["repl-diskless-sync-delay"] != "2147483647"
    return bool(primary.owned) and released and replica.copying.up and replica.store.values() == primary.store.values()


@pytest.mark.parametrize("down", [[1], [0], [0, 1]], ids=["a replica is down", "a primary", "a whole shard"])
@pytest.mark.parametrize("emptied", [0, 1], ids=["an empty primary", "an empty replica"])
def test_an_empty_server_joins_and_a_later_deploy_finishes(down, emptied):
    wanted, cluster, (first, second, _) = filled()
    for number in down:
        cluster.kill(first[number])
    meet_fate(cluster, second[emptied], "is reinstalled")
    cluster.clock.sleep(3)
    assert repair(wanted, cluster)
    assert (is_repaired(second), repair(wanted, cluster)) == (True, ())

    for number in down:
        cluster.start(first[number])
    cluster.clock.sleep(10)
    outcome, _ = deploy(wanted, cluster)
    cluster.clock.sleep(10)
    assert lost(cluster, KEYS) + judge(outcome.topology, cluster) == []


def test_a_repair_that_is_killed_at_any_step_is_finished_by_the_next():
    for effects in count(1):
        wanted, cluster, (first, second, _) = filled()
        cluster.kill(first[1])
        meet_fate(cluster, second[0], "is reinstalled")
        cluster.clock.sleep(3)
        (transport := cluster.transport()).fail_after(effects)
        with suppress(Killed):
            repair(wanted, cluster, transport)
            break
        cluster.clock.sleep(10)
        repair(wanted, cluster)
        assert is_repaired(second), effects
    assert effects > 3


def test_no_replica_is_promoted_while_a_silent_one_may_have_more():
    wanted, cluster, ((primary, restarted, silent), *_) = filled(replicas=2)
    cluster.kill(silent)
    meet_fate(cluster, primary, "is reinstalled")
    meet_fate(cluster, restarted, "restarts")
    cluster.clock.sleep(3)
    assert (repair(wanted, cluster), restarted.myself.replica) == ((), True)


def test_a_server_with_keys_is_left_alone():
    wanted, cluster, (first, second, _) = filled()
    cluster.kill(first[1])
    meet_fate(cluster, second[1], "is reinstalled")
    second[1].store.put(b"only here", b"1")
    assert repair(wanted, cluster) == ()
