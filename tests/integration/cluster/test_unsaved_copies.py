"""After a full copy, Redis is in step before its append-only file has that copy. Nothing may rely on it until then."""

import time
from contextlib import ExitStack
from dataclasses import replace

import pytest
from tests.kit.conditions.slow_shards import is_rewriting, slow_down, slow_settings, unsaved_copy
from tests.kit.engines.releases import releases
from tests.kit.loopback.clusters import assert_kept, client, fill, lab, port_of
from tests.kit.loopback.crash_cluster import EVERYSEC, cluster
from tests.kit.loopback.sentinels import OPTIONS, Machine
from tests.kit.loopback.servers_supervisor import ServersSupervisor
from tests.kit.pods.loopback_pods import loopback_pods
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError
from shardwright.members.replication.control.await_saved import STALL_LIMIT, await_saved
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.run import form_and_verify

pytestmark = [pytest.mark.engine, pytest.mark.independent]

each_redis = releases("redis-7.0", long=("redis-8.8",))


@each_redis
@pytest.mark.covers("a successor whose copy is not on disk yet")
def test_a_roll_stops_no_server_and_proves_nothing_while_a_copy_is_only_in_memory(tmp_path, binary):
    with lab(tmp_path, binary=binary, settings={"appendonly": "yes"}) as made:
        assert made.deploy().healthy
        pairs = fill(made)
        members = made.topology.shards[0].members
        servers = [client(port_of(seat)) for seat in members]
        rewrites_at_stops = []
        supervisor = ServersSupervisor(
            [server for server in made.servers if server.seat in members],
            settings={"tcp-backlog": "600", **slow_settings(servers[0].dbsize(), save=3)},
            before=lambda _: rewrites_at_stops.append(any(map(is_rewriting, servers))),
        )
        assert form_and_verify(made.topology, replace(made.context(), supervisor=supervisor)).report.healthy
        assert rewrites_at_stops == [False, False]
        assert not any(map(is_rewriting, servers))
        assert_kept(made, pairs)


@each_redis
def test_sentinels_hand_over_only_when_the_successor_has_its_copy_on_disk(tmp_path, binary):
    with block(5) as ports, ExitStack() as ending, ExitStack() as rewrite:
        options = OPTIONS.replace("down_after: 2", "down_after: 600")
        machine = Machine(tmp_path, binary, ports[:3], f"{options}\nsettings: {{repl-diskless-sync-delay: 0}}")
        ending.callback(lambda: [machine.kill(port) for port in [*machine.running]])
        machine.start()
        machine.deploy()
        primary, successor = machine.at(ports[0]), machine.at(ports[1])
        primary.mset({f"key:{n}": n for n in range(100)})
        wait_for(lambda: successor.dbsize() >= 100)
        rewrite.enter_context(unsaved_copy(primary, successor, "filler"))
        roles_while_waiting = []

        def end_rewrite_after_some_looks(event):
            if f"here:{ports[1]} writes its append-only file" in event.detail:
                roles_while_waiting.append(successor.role()[0])
            if len(roles_while_waiting) == 5:
                rewrite.close()

        mode = machine.environment.mode.with_primary(f"here:{ports[1]}")
        context = replace(ending.enter_context(machine.context()), progress=end_rewrite_after_some_looks)
        findings = mode.verify(context, extra_findings=()).report.findings
        assert mode.deploy(context, extra_findings=(), saved_plan=None).report.healthy
        assert (successor.role()[0], is_rewriting(successor)) == ("master", False)
        assert set(roles_while_waiting) == {"slave"}
        assert f"here:{ports[1]}" in [finding.subject for finding in findings if finding.code == "replica-unsaved"]


@each_redis
def test_a_primary_that_is_killed_before_its_copy_is_on_disk_lets_its_restarted_replica_lead(tmp_path, binary):
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        made.write(0, 100)
        made.wait_for_files(3)
        with unsaved_copy(made.client(0), made.client(3), "{a0}filler"):
            made.write(0, 100)
            made.client(3).execute_command("CLUSTER FAILOVER")
            wait_for(lambda: made.role(0) == "slave" and made.in_step(0), "the replica has taken over")
            made.must("stop", 0)
            made.kill(3)
        made.start(0)
        made.start(3)
        made.settle()
        assert made.lost() == 0


@each_redis
def test_a_pod_is_not_ready_until_its_copy_is_on_disk_and_stays_ready_in_a_routine_rewrite(tmp_path, binary):
    with loopback_pods(tmp_path, binary, settings="cluster-node-timeout 15000\n") as pods:
        pods.form()
        primary, replica = pods.all[:2]
        primary.client.mset({f"{{a0}}{n}": n for n in range(100)})
        wait_for(replica.client.dbsize)
        with unsaved_copy(primary.client, replica.client, "{a0}filler"):
            wait_for(lambda: "still saving its copy" in pods.why_unready(replica), "the probe fails")
        wait_for(lambda: not is_rewriting(replica.client))
        slow_down(replica.client, save=3600)
        replica.client.bgrewriteaof()
        wait_for(lambda: not pods.why_unready(replica), "the probe passes")
        assert is_rewriting(replica.client)


class KeyClock:
    """A clock by which a server needs a second to save each key, however busy this machine is."""

    sleep = staticmethod(time.sleep)

    def __init__(self, server):
        self._server, self._seconds = server, 0

    def now(self):
        self._seconds = max(self._seconds, self._server.info("persistence")["current_save_keys_processed"])
        return self._seconds


@each_redis
def test_the_wait_lasts_while_a_rewrite_advances_and_ends_when_it_stalls_or_fails(tmp_path, binary):
    with lab(tmp_path, binary=binary, settings={"appendonly": "yes"}) as made:
        assert made.deploy().healthy
        primary, replica = made[0], made[3]
        primary.mset({f"{{a0}}{n}": n for n in range(4000)})
        wait_for(lambda: replica.dbsize() >= 4000)

        def views():
            return read_state(made.topology, made.transport).views

        slow_down(replica, save=4)
        replica.bgrewriteaof()
        assert await_saved(views(), replace(made.context(), clock=KeyClock(replica))) == ""
        assert not is_rewriting(replica)

        with unsaved_copy(primary, replica, "{a0}filler"):
            before = views()
            with pytest.raises(
                ApplyError, match=r"writes its append-only file \([01] of 4,00. keys\), without progress"
            ):
                await_saved(before, made.context(pace=STALL_LIMIT))
            (made.servers[3].directory / "appendonlydir/temp-appendonly.aof.manifest").mkdir()
        with pytest.raises(ApplyError, match="could not write its append-only file"):
            await_saved(before, made.context())
