"""A wait that ends unmet names its cause, where a server tells it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import pytest
from tests.kit.failures.transports import Wrapping
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.loopback.clusters import laid_out
from tests.kit.simulation.simulations import deploy, servers_for

from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase, Until
from shardwright.model.report import Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command, Silence
from shardwright.modes.cluster.control.canary_keys import check_canaries
from shardwright.modes.cluster.control.converge import await_views
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.phases.diagnose import unmet_error
from shardwright.ports import ReplyError


class FullDisk(Wrapping):
    """A transport to servers of which one can't write its append-only file."""

    def __init__(self, cluster: FakeCluster, full: Seat) -> None:
        super().__init__(cluster.transport())
        self._full = full

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        answers = self._inner.ask(requests, timeout=timeout)
        said = answers.get(self._full)
        if said is not None and not isinstance(said, Silence):
            good, bad = b"aof_last_write_status:ok", b"aof_last_write_status:err"
            answers[self._full] = [r.replace(good, bad) if isinstance(r, bytes) else r for r in said]
            if requests[self._full][0][0] == "DEL":  # the first write after the one that filled the disk
                answers[self._full] = [ReplyError("MISCONF Errors writing to the AOF file")]
        return answers


def test_a_disk_that_cannot_be_written_is_named_and_not_called_slowness() -> None:
    topology = laid_out([Seat(f"h{n}:6379", f"h{n}") for n in range(6)], 1)
    cluster = servers_for(topology)
    deploy(topology, cluster)
    full = topology.nodes[3]
    phase = Phase("join", (), Until.WHOLE, 30.0)
    error = unmet_error(phase, {full: "is slow"}, topology, FullDisk(cluster, full), None, None)
    assert error.code == "persistence-failing"
    assert f"likely cause: {full} can't write to its disk" in error.message
    assert "disk" in error.hint or "space" in error.hint
    assert unmet_error(phase, {full: "is slow"}, topology, cluster.transport(), None, None).code == "wait-timed-out"


def test_a_server_that_takes_one_write_and_no_other_is_not_proved() -> None:
    topology = laid_out([Seat(f"h{n}:6379", f"h{n}") for n in range(6)], 1)
    cluster = servers_for(topology)
    deploy(topology, cluster)
    state, full = read_state(topology, cluster.transport()), topology.nodes[0]
    (finding,) = check_canaries(topology, state, FullDisk(cluster, full), cluster.clock)
    assert (finding.code, finding.severity) == ("canary-refused", Severity.ERROR)
    assert "MISCONF" in finding.message


class Closing(Wrapping):
    """A transport to servers of which one closes each connection."""

    def __init__(self, cluster, silence):
        super().__init__(cluster.transport())
        self._silence = silence

    def ask(self, requests, *, timeout):
        answers = self._inner.ask(requests, timeout=timeout)
        return {seat: self._silence if seat == self._silence.seat else answer for seat, answer in answers.items()}


@pytest.mark.parametrize(("dropped", "seconds"), [(True, 10), (False, 60)])
def test_a_server_that_drops_tls_clients_does_not_get_the_time_for_a_start(dropped, seconds):
    topology = laid_out([Seat(f"h{n}:6379", f"h{n}") for n in range(6)], 1)
    cluster = servers_for(topology)
    deploy(topology, cluster)
    silence = Silence(topology.nodes[3], "closed", "it closed the connection", dropped=dropped)
    began = cluster.clock.now()
    state = await_views(topology, RunContext(Closing(cluster, silence), cluster.clock, cluster.prober()))
    assert list(state.silences.values()) == [silence]
    assert cluster.clock.now() - began == pytest.approx(seconds, abs=3)


def test_the_time_to_answer_counts_from_the_end_of_a_slow_start():
    topology = laid_out([Seat(f"h{n}:6379", f"h{n}") for n in range(3)], 0)
    cluster = servers_for(topology)
    transport = Closing(cluster, Silence(topology.nodes[0], "refused", "nothing listens on that port"))
    started = cluster.clock.now() + 100
    await_views(topology, RunContext(transport, cluster.clock, is_starting=lambda: cluster.clock.now() < started))
    assert 50 <= cluster.clock.now() - started <= 63
