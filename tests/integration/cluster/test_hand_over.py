"""Replicas take over from real servers that can't write: their directories are deleted, which acts like a stale mount."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from tests.kit.loopback.clusters import assert_kept, client, fill, lab, port_of
from tests.kit.loopback.hand_over import hand_over
from tests.kit.loopback.sentinels import Machine
from tests.kit.loopback.servers import bundled_binary, delete_while_running
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.run import Command
from shardwright.modes.cluster.control.maintenance import ClusterMaintenance
from shardwright.platforms.hosts.platform import HostsPlatform

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@contextmanager
def stray_key(replica):
    """The replica has a key that its primary lacks."""

    def write(*command):
        replica.config_set("replica-read-only", "no")
        replica.execute_command(*command)
        replica.config_set("replica-read-only", "yes")

    write("SET", "stray", 1)
    yield
    write("DEL", "stray")


def test_a_replica_takes_over_unless_it_or_the_majority_is_affected_too(tmp_path: Path) -> None:
    with lab(tmp_path, settings={"cluster-node-timeout": "60000"}) as made:
        assert made.deploy().healthy
        pairs = fill(made)

        def servers() -> ClusterMaintenance:
            return ClusterMaintenance(made.topology, made.context())

        *_, other, shard = made.topology.shards
        (replica,) = set(shard.members) - {shard.primary}
        primary = client(port_of(shard.primary))
        primary.config_set("cluster-config-save-behavior", "best-effort")  # else it exits when it saves nodes.conf
        delete_while_running(made.servers[made.ports.index(port_of(shard.primary))].directory)
        for also, why in ((replica, "no replica"), (other.primary, "only 1 of 3 primaries can vote")):
            with pytest.raises(PlanError, match=f"kills-primary.*{why}"):
                hand_over(servers(), [shard.primary, also])
        planned = servers().plan_before_kill([shard.primary])
        assert client(port_of(replica)).role()[0] == "slave"

        primary.config_set("cluster-config-save-behavior", "sync")
        assert hand_over(servers(), [shard.primary]) == planned
        assert client(port_of(replica)).role()[0] == "master"
        wait_for(lambda: bool(made.primary_ports().get(port_of(replica))), "the others know the new primary")
        assert_kept(made, pairs)

        (spoilt,) = (client(port_of(seat)) for seat in other.members if seat != other.primary)
        spoilt.config_set("replica-read-only", "no")
        spoilt.flushall()
        (hazard,) = servers().plan_before_kill([other.primary]).hazards
        assert "differs from its primary" in hazard.message


def test_sentinels_hand_over_to_a_replica_that_stays(tmp_path: Path) -> None:
    with block(5) as ports, ExitStack() as ending:
        machine = Machine(tmp_path, bundled_binary(), ports[:3], "sentinel: {primary_name: cache, down_after: 600}")
        ending.callback(lambda: [machine.kill(port) for port in [*machine.running]])
        machine.start()
        machine.deploy()
        machine.at(ports[0]).set("greeting", "hello")
        for port in (ports[0], machine.sentinel_ports[0]):
            delete_while_running(tmp_path / str(port))
        session = Session(machine.environment, HostsPlatform(), Request(Command.REMOUNT))
        context, seats = ending.enter_context(session.context()), session.mode.servers.nodes
        with pytest.raises(PlanError, match="kills-primary"):
            hand_over(session.mode.maintenance(context), seats)
        with stray_key(machine.at(ports[2])), pytest.raises(PlanError, match=r"kills-primary.*differs from"):
            hand_over(session.mode.maintenance(context), seats[:2])
        hand_over(session.mode.maintenance(context), seats[:2])
        heir = machine.at(ports[2])
        assert (machine.primary(), heir.role()[0], heir.get("greeting")) == (ports[2], "master", "hello")
        assert heir.config_get("replica-priority") == {"replica-priority": "100"}
