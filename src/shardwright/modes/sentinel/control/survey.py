"""`survey`: finds every copy of the data, in the servers that run and on all disks. Changes nothing."""

from __future__ import annotations

from contextlib import suppress

from shardwright.errors import ObservationError
from shardwright.members.replication.control.survey import look_at_copies
from shardwright.members.replication.survey import ReadDisks, ShardSurvey
from shardwright.members.run_context import RunContext
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.observed_copies import observed_copies
from shardwright.modes.sentinel.survey import survey_shard
from shardwright.modes.sentinel.topology import Topology


def survey(topology: Topology, context: RunContext, read_disks: ReadDisks, now: float) -> tuple[ShardSurvey, ...]:
    """See `Mode.survey`."""
    transport = context.transport
    answers, disks = look_at_copies(topology.all_servers, transport, read_disks, now=now, sharded=False)
    addresses = {}
    for seat in answers:
        with suppress(ObservationError):
            endpoint = transport.endpoint(seat)
            addresses[seat] = endpoint.host, endpoint.port
    state = observe(topology, transport)
    context.keys.see(observed_copies(state))
    return survey_shard(topology, state, answers, disks, addresses)
