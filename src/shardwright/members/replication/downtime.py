"""What clients and data suffer while a server is down for a restart, a takeover or a reboot. For both modes. Pure.

`stop_hazards` asks another question: there all servers go down, and none is expected to take over.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.resync import Resync
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Configure, Hazard, Phase, steps_of
from shardwright.model.seat import Seat
from shardwright.model.servers import Settings
from shardwright.model.start_state import storage_hazard
from shardwright.model.wording import count, duration
from shardwright.server.last_save import ON_EXIT, skips_last_save, unsaved_writes_hazard

LEAVE_RUNNING = "to leave it as it runs: --data restart=no"
"""The way out of a deploy's restart of one server."""


def planned_settings(seat: Seat, phases: Sequence[Phase]) -> Settings:
    """The settings that these phases give a server live."""
    return tuple(step.pair for step in steps_of(phases) if isinstance(step, Configure) and step.node == seat)


def keeps_nothing(view: ObservedServer, new_settings: Settings) -> bool:
    """Whether a server has neither an append-only file nor snapshots, once it has got `new_settings`."""
    return not _has_aof(view, new_settings) and dict(new_settings).get("save", view.settings.get("save")) == ""


def _has_aof(view: ObservedServer, new_settings: Settings) -> bool:
    switch = dict(new_settings).get("appendonly")
    return view.aof_enabled if switch is None else switch == "yes"


def hazards_without_successor(
    subject: str,
    view: ObservedServer,
    *,
    outage: str,
    key_loss: str,
    storage_loss: str = "",
    way_out: str = "",
    new_settings: Settings = (),
) -> Iterator[Hazard]:
    """The hazards of a primary that goes down while no replica takes over.

    Args:
        subject: the name of the primary, or of its shard.
        view: what the primary reports.
        outage: says that it serves no client meanwhile.
        key_loss: says that it loses its keys. It is used only if the primary keeps nothing on disk. Empty for a
            takeover, which carries them over in a snapshot.
        storage_loss: why it would come back without its data files; empty if it keeps them.
        way_out: see `Hazard`.
        new_settings: what the run sets live before the primary goes down. That decides what it saves.
    """
    yield Hazard(HazardKind.RESTARTS_WITHOUT_REPLICA, subject, outage, way_out=way_out)
    if not (view.keys or view.load.libraries):
        return
    settings = {**view.settings, **dict(new_settings)}
    is_changed = any(settings.get(name) != view.settings.get(name) for name in ("appendonly", "save", ON_EXIT))
    condition = "with the new settings, " if is_changed else ""
    if key_loss and keeps_nothing(view, new_settings):
        functions = "; its functions are lost, too" if view.load.libraries else ""
        yield Hazard(HazardKind.RESTART_LOSES_KEYS, subject, condition + key_loss + functions)
    elif storage_loss:
        yield storage_hazard(subject, storage_loss)
    elif skips_last_save(settings, aof=_has_aof(view, new_settings)):
        hazard = unsaved_writes_hazard(subject)
        yield replace(hazard, harm=condition + hazard.harm)


def write_pause_hazard(subject: str, who: str, restarts: Sequence[Resync | None]) -> Hazard:
    """The hazard that primaries refuse writes during `restarts`, because `min-replicas-to-write` needs all replicas.

    shardwright does not lower the setting for a restart: users set it so that no write is stored on fewer servers.
    `who` begins the sentence that goes on with "refuses writes".
    """
    longest = max((resync.seconds for resync in restarts if resync is not None), default=0.0)
    text = (
        f"{who} refuses writes (NOREPLICAS) while one of its servers restarts, up to about {duration(longest)} each "
        f"time, {count(len(restarts), 'time')} in all"
    )
    return Hazard(HazardKind.PAUSES_WRITES, subject, text, way_out="to restart nothing: --data restart=no")
