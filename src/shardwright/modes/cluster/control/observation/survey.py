"""`survey`: finds every copy of each shard, in the servers that run and on all disks. Changes nothing."""

from __future__ import annotations

from contextlib import suppress

from shardwright.errors import ObservationError
from shardwright.members.replication.control.survey import look_at_copies
from shardwright.members.replication.held_servers import COPY_DELAY
from shardwright.members.replication.survey import ReadDisks, ShardSurvey
from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.cluster.control.observation.observe import observe
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observed_copies import observed_copies
from shardwright.modes.cluster.survey import survey_shards
from shardwright.modes.cluster.topology import Topology


def survey(topology: Topology, context: RunContext, read_disks: ReadDisks, now: float) -> tuple[ShardSurvey, ...]:
    """See `Mode.survey`."""
    transport = context.transport
    answers, disks = look_at_copies((*topology.nodes, *topology.spares), transport, read_disks, now=now, sharded=True)
    answering = [seat for seat, answer in answers.items() if not isinstance(answer, Silence)]
    context.keys.see(observed_copies(merge_views(observe(transport, answering, ("save", COPY_DELAY)))))
    seats: dict[tuple[str, int], Seat] = {}
    port = 0
    for seat in answers:
        with suppress(ObservationError):
            endpoint = transport.endpoint(seat)
            seats |= {(endpoint.host, number): seat for number in (endpoint.port, endpoint.tls_port)}
            port = endpoint.port if endpoint.exposed else 0
    return survey_shards(answers, disks, seats, port)
