"""Lets a rebuild get past files that no server can load. They go aside, with the consent to lose what they hold."""

from __future__ import annotations

from shardwright.app.session import Session
from shardwright.model.consent import ConsentError, missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, SetAside
from shardwright.model.progress import reporting
from shardwright.model.wording import count
from shardwright.modes.replication.control.survey import stopped_servers
from shardwright.modes.replication.survey import NO_SERVER


def damaged_files(session: Session) -> tuple[SetAside, ...]:
    """The steps that empty the hosts, if no server runs and all data files are damaged. Look at the hosts first.

    Raises:
        PlanError: ``hazard-not-allowed``.
    """
    found, unfinished = session.site.data()
    if not found or unfinished or session.environment.spec.kubernetes is not None:
        return ()
    seats = session.environment.servers.nodes
    # A server that ends again and again may have counted as running at the last look, so ask the ports now.
    with session.context() as context:
        silences = stopped_servers(seats, context.transport).values()
    if sum(silence.reason in NO_SERVER for silence in silences) < len(seats):
        return ()
    disks = session.site.disks(seats)
    if any(seat not in disks for seat in seats):
        return ()
    if any(disk.unknown or (disk.position and not disk.damage) for disk in disks.values()):
        return ()
    damages = {seat: disk.damage for seat, disk in disks.items() if disk.damage}
    hazards = []
    for seat, damage in damages.items():
        text = f"{seat} has damaged files ({damage}). They go aside, and the writes since the backup are lost"
        hazards.append(Hazard(HazardKind.LOSES_SHARD, seat.name, text))
    if refusal := missing_consent(hazards, session.request.allow, "the restore"):
        assert isinstance(refusal, ConsentError)
        # Without `into`, this consent means the restore of lost shards.
        refusal.hint = f"if that is what you want: --data into=new --data allow={HazardKind.LOSES_SHARD}"
        refusal.offers_restore = True
        raise refusal
    return tuple(SetAside(seat, f"they are damaged ({damage}), and given up") for seat, damage in damages.items())


def give_up(session: Session, steps: tuple[SetAside, ...]) -> None:
    """Carry out these steps, and stop what still runs: Sentinels must start with the password of the restore."""
    with reporting(session.progress, "move damaged files aside", count(len(steps), "server")) as progress:
        session.steps.add(*steps)
        power = session.site.power()
        power.stop(power.running(), progress)
        session.site.set_aside([step.node for step in steps], with_identity=True)
