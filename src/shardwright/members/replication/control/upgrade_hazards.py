"""The consents that the restarts of an upgrade need, while a stopped member prevents a plan. For both modes. Read-only.

They must come before the engine is installed: from then on, each crash upgrades a server.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from shardwright.members.replication.control.copy_buffers import Shard, buffer_hazards
from shardwright.members.replication.control.save_files import WaitContext
from shardwright.members.replication.downtime import LEAVE_RUNNING, hazards_without_successor, write_pause_hazard
from shardwright.members.replication.resync import resync
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.servers import Settings
from shardwright.server.limits import replicas_to_write


def upgrade_hazards(
    restarted: Collection[Seat], shards: Sequence[Shard], replicas: int, settings: Settings, context: WaitContext
) -> Iterator[Hazard]:
    """The hazards that these restarts have once each shard has its `replicas`. `shards` has the running members."""
    resyncs = []
    for shard in shards:
        for seat, view in shard.items():
            if seat not in restarted:
                continue
            resyncs.append(resync(view, [mate for other, mate in shard.items() if other != seat]))
            if not replicas:
                yield from hazards_without_successor(
                    seat.name,
                    view,
                    outage=f"{seat} must be restarted and has no replica: it serves nobody until it has loaded its data",
                    key_loss=f"{seat} keeps nothing on disk and has no replica: a restart loses its {view.keys:,} keys",
                    way_out=LEAVE_RUNNING,
                    new_settings=settings,
                )
    if resyncs and replicas and replicas_to_write(dict(settings)) == replicas:
        yield write_pause_hazard("primaries", "min-replicas-to-write asks for all replicas: a primary", resyncs)
    yield from buffer_hazards(restarted, shards, settings, context)
