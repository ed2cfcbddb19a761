"""Rolling restarts in waves on fake servers under a writer: failures, down hosts, and what the plan says."""

from dataclasses import replace

import pytest
from tests.kit.fake_cluster.supervisor import FakeSupervisor
from tests.kit.simulation.strategies import topology
from tests.simulation.rolling_scene import AT_START, Scene

from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Restart
from shardwright.model.wording import duration
from shardwright.modes.cluster.control.run import form_and_verify, preview_plan
from shardwright.report.plan_text import plan_text

OLD, NEW = ("redis", "7.0.15"), ("valkey", "8.0.1")


class Hosts(FakeSupervisor):
    """Notes each wave, and all that is down with it. One server of the wave number `failing` does not start."""

    def __init__(self, scene, failing=0, fork_room=None):
        self.transport = scene.cluster.transport()
        super().__init__(scene.cluster, self.transport, product=NEW[0], version=NEW[1], settings=AT_START)
        self.scene, self.failing, self.fork_room = scene, failing, fork_room
        self.waves, self.most_down = [], 0

    @property
    def context(self):
        return RunContext(self.transport, self.scene.cluster.clock, self.scene.cluster.prober(), supervisor=self)

    def started(self):
        return {seat: replace(start, fork_room=self.fork_room) for seat, start in super().started().items()}

    def restart(self, nodes):
        servers = self.scene.cluster.servers
        assert not any(self.scene.cluster[seat].owned for seat in nodes), "a primary would be stopped"
        away = [one for one in servers if one.seat in nodes or not one.running or not (one.owned or one.copying.up)]
        self.most_down = max(self.most_down, len({one.seat.host for one in away}))
        self.waves.append(sorted(nodes))
        if len(self.waves) != self.failing:
            return super().restart(nodes)
        victim, *others = sorted(nodes)
        self.scene.cluster.kill(self.scene.cluster[victim])
        return {**super().restart(others), victim: "its host does not answer"}


def fleet(shards=7, replicas=1, most=4, pods=False):
    return Scene(replace(topology(shards, replicas, pods=pods), max_unavailable=most), OLD, NEW)


@pytest.mark.parametrize("pods", [False, True], ids=["hosts", "pods"])
def test_an_upgrade_takes_the_waves_that_its_plan_has_shown(pods):
    scene = fleet(pods=pods)
    hosts = Hosts(scene)
    preview = preview_plan(scene.topology, hosts.context)
    scene.run(hosts.transport, hosts)
    shown = [sorted(step.node for step in phase.steps if isinstance(step, Restart)) for phase in preview.made.phases]
    assert hosts.waves == [wave for wave in shown if wave]
    assert [len(wave) for wave in hosts.waves] == [1, 1, 2, 2, 2, 2, 2, 2]
    first, second = (seat.name if pods else seat.host for seat in hosts.waves[2])
    assert (
        f"wave 3 of 8, 2 {'pods' if pods else 'hosts'} in zone {hosts.waves[2][0].zone}: {first}, {second}\n"
        in plan_text(preview.made, preview.price)
    )
    assert scene.writer.account.longest_gap < 1.0
    scene.judged()


@pytest.mark.parametrize("failing", range(1, 9))
@pytest.mark.sampled(2)
def test_a_failure_ends_the_run_after_its_wave_and_the_next_run_finishes(failing):
    scene = fleet()
    hosts = Hosts(scene, failing)
    with pytest.raises(ApplyError, match="its host does not answer"):
        scene.run(hosts.transport, hosts)
    assert len(hosts.waves) == failing
    scene.cluster.clock.sleep(20)
    assert scene.writer.account.longest_gap < 1.0

    again = Hosts(scene)
    again.start_dead()
    scene.run(again.transport, again)
    assert sorted((*hosts.restarted, *again.restarted)) == sorted(scene.cluster.seats)
    scene.judged()


def test_a_host_that_the_run_goes_on_without_counts_as_unavailable():
    scene = fleet(shards=5, replicas=2, most=3)
    dead = next(server for server in scene.cluster.servers if not server.owned)
    scene.cluster.kill(dead)
    scene.cluster.clock.sleep(30)
    hosts = Hosts(scene)
    report = form_and_verify(replace(scene.topology, down=frozenset({dead.seat})), hosts.context).report
    assert report.healthy, report.findings
    assert sorted(hosts.restarted) == sorted({*scene.cluster.seats} - {dead.seat})
    assert hosts.most_down == 3
    assert scene.writer.check().lost == ()


@pytest.mark.parametrize(("fork_room", "largest"), [(1 << 30, 2), (1, 1)], ids=["roomy", "full"])
def test_the_servers_of_a_host_restart_together_if_their_hosts_have_the_memory(fork_room, largest):
    wanted = topology(6, 1)
    shards = [
        replace(shard, members=tuple(replace(seat, host=seat.zone) for seat in shard.members))
        for shard in wanted.shards
    ]
    scene = Scene(replace(wanted, shards=tuple(shards)), OLD, NEW)
    hosts = Hosts(scene, fork_room=fork_room)
    scene.run(hosts.transport, hosts)
    assert max(map(len, hosts.waves)) == largest
    assert len(hosts.waves[-1]) == largest
    assert hosts.most_down == 1


def test_a_plan_says_what_waves_would_save_only_if_that_is_much():
    def preview(scene, most):
        return preview_plan(replace(scene.topology, max_unavailable=most), Hosts(scene).context)

    large = fleet(shards=24)
    one_by_one, in_waves = preview(large, 1), preview(large, 16)
    saving = one_by_one.price.total.seconds - in_waves.price.total.seconds
    (advice,) = one_by_one.price.advice
    assert "with  max_unavailable: 34%  the restarts take 8 turns instead of 48" in advice
    assert saving > 60
    assert f"save about {duration(saving)}" in advice
    assert in_waves.price.advice == ()
    assert preview(fleet(shards=3), 1).price.advice == ()
