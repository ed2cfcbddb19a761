"""A failover or a restart may lose keys that the target of an import has confirmed. The import must not finish then."""

import pytest
from tests.kit.loopback.clusters import client, fail_over, lab, port_of
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError, PlanError
from shardwright.imports.control.target import Target
from shardwright.modes.cluster.control.observation.observe import read_fitted_state
from shardwright.modes.cluster.settled_shards import settled_shards

pytestmark = [pytest.mark.engine, pytest.mark.independent]


def shards_of(made):
    return settled_shards(*read_fitted_state(made.topology, made.transport))


def target_of(made):
    return Target(made.context(), lambda: shards_of(made), None, None, saves=False, sync=lambda _seats: None)


def await_agreement(made):
    """Until then, any look at the cluster shows that something has happened."""

    def agrees():
        try:
            return bool(shards_of(made))
        except PlanError:
            return False

    wait_for(agrees, "the servers agree", 120)


@pytest.mark.covers("a failover of an import's target")
def test_a_failover_is_noticed_and_the_keys_then_go_to_the_new_primary(tmp_path):
    with lab(tmp_path, 6) as made:
        made.deploy()
        target = target_of(made)
        (former,) = target.shares([b"key"])
        successor = client(client(port_of(former)).info("replication")["slave0"]["port"])
        fail_over(successor)
        await_agreement(made)
        with pytest.raises(ApplyError, match="a primary was replaced") as raised:
            target.write({former: [("SET", "key", "early")]})
        assert raised.value.code == "import-target-changed"

        target.settle()
        target.write({seat: [("SET", "key", "again")] for seat in target.shares([b"key"])})
        assert successor.get("key") == "again"


def test_an_import_does_not_finish_after_a_primary_has_restarted(tmp_path):
    with lab(tmp_path, 3, replicas=0) as made:
        made.deploy()
        target = target_of(made)
        made.servers[0].kill()
        made.servers[0].start()
        await_agreement(made)
        with pytest.raises(ApplyError, match="has restarted") as raised:
            target.finish()
        assert raised.value.code == "import-target-changed"
