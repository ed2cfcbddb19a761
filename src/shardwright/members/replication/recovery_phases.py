"""What `plan_recovery` takes and returns, as values."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from shardwright.errors import ShardwrightError
from shardwright.members.replication.recovery import Recovery
from shardwright.members.replication.survey import ShardSurvey
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, SetAside
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet


@dataclass(frozen=True, slots=True)
class Survey:
    """Every copy of each shard, and the kind of deployment that they belong to.

    Attributes:
        shards: one for each shard of a cluster; at most one under Sentinels.
        sharded: whether it is a cluster.
        keeps_starting: whether the platform starts each server that is down, as Kubernetes does.
        is_cache: whether the servers load no files.
        is_final: whether the servers start next. Until then, a shard with a disk that is not ready stays undecided.
    """

    shards: Sequence[ShardSurvey]
    sharded: bool = True
    keeps_starting: bool = False
    is_cache: bool = False
    is_final: bool = False


@dataclass(frozen=True, slots=True)
class Consents:
    """What the user has decided.

    Attributes:
        allowed: the names of the allowed hazards.
        primaries: the servers or hosts that lead if copies can't be compared.
        restores: whether the run fills lost shards from a backup.
    """

    allowed: Collection[str] = ()
    primaries: Sequence[str] = ()
    restores: bool = False

    @property
    def may_discard(self) -> bool:
        """Whether a copy may lead although another one may have more."""
        return HazardKind.DISCARDS_WRITES in self.allowed

    def cover(self, recovery: Recovery) -> bool:
        """Whether the leader of this shard may lead."""
        return self.may_discard or not recovery.hazards


@dataclass(frozen=True, slots=True)
class MoveAside:
    """Stop servers, and move their files aside. Those in `with_identity` also lose their place in the cluster."""

    steps: tuple[SetAside, ...]
    with_identity: frozenset[Seat] = frozenset()


@dataclass(frozen=True, slots=True)
class TellGuards:
    """Let these stopped primaries start with their own files, without waiting for other members."""

    seats: tuple[Seat, ...]


@dataclass(frozen=True, slots=True)
class StartLeaders:
    """Prepare the `disks`, start the servers with the newest copies, and wait until these are loaded.

    It is one phase, because no server may start if a disk could not be prepared.
    """

    disks: tuple[MoveAside | TellGuards, ...]
    seats: tuple[Seat, ...]


@dataclass(frozen=True, slots=True)
class StartFollowers:
    """Start the other members of those shards: a primary may accept writes only while it has a replica."""

    seats: tuple[Seat, ...]


@dataclass(frozen=True, slots=True)
class Promotion:
    """Make the successor in each of these shards its primary."""

    shards: tuple[Recovery, ...] = ()
    sharded: bool = True

    @property
    def heirs(self) -> tuple[Seat, ...]:
        """The new primaries, in the order of `shards`."""
        return tuple(shard.successor.seat for shard in self.shards if shard.successor and shard.successor.seat)

    @property
    def raises_epochs_before(self) -> bool:
        """Then every write that an heir accepts is safe from silent members, even if the run is killed."""
        return any(shard.may_be_split for shard in self.shards)

    @property
    def raises_epochs_after(self) -> bool:
        """Sentinels give an heir the raised epoch only if they promoted it, and don't say whether they saved it."""
        return self.raises_epochs_before and not self.sharded

    def within(self, shards: Sequence[Recovery]) -> Promotion:
        """Its part for these shards, which may come from an earlier survey."""
        names = {recovery.shard.name for recovery in shards}
        return replace(self, shards=tuple(recovery for recovery in self.shards if recovery.shard.name in names))


@dataclass(frozen=True, slots=True)
class KeepPrimary:
    """Raise the epochs of the Sentinels that answer, so that their primary wins when the silent ones return."""


@dataclass(frozen=True, slots=True)
class AwaitService:
    """Find out whether clients are served. For `is_chosen`, see `Mode.await_service`."""

    is_chosen: bool


RecoveryPhase = MoveAside | TellGuards | StartLeaders | Promotion | StartFollowers | KeepPrimary | AwaitService


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why the run ends. The caller adds the backups to the hint, because it has to look them up.

    Attributes:
        error: the error, without any word about backups.
        stale: for each copy that may lack writes, its slots and the time of its last write. A backup may be newer.
        damaged: the slots that only a backup can bring back.
        last_resort: the offer that gives up shards. It ends the hint; the restore of `damaged` completes its sentence.
    """

    error: ShardwrightError
    stale: tuple[tuple[SlotSet, float], ...] = ()
    damaged: SlotSet | None = None
    last_resort: str = ""


@dataclass(frozen=True, slots=True)
class RecoveryPlan:
    """What it takes to let the newest copy of each shard lead.

    Attributes:
        recoveries: the verdict on each shard.
        at_once: the phases before the run prepares hosts or pods. After an obstacle, all phases are here.
        before_start: the phases between the mounting of the disks and the start of the servers.
        after_start: the promotions that are due then, unless the guards or the servers have made them.
        refusal: why the run ends, after the phases if there are any.
        ends_obstacle: whether the phases remove the obstacle, so that the run may try again in spite of `refusal`.
        possible: the promotions that the servers and the consents permit now. They confirm those of an earlier plan.
        losses: the shards without any copy. The plan for the servers will ask before it gives them up.
    """

    recoveries: tuple[Recovery, ...] = ()
    at_once: tuple[RecoveryPhase, ...] = ()
    before_start: tuple[MoveAside | TellGuards, ...] = ()
    after_start: tuple[Promotion, ...] = ()
    refusal: Refusal | None = None
    ends_obstacle: bool = False
    possible: Promotion = Promotion()
    losses: tuple[Hazard, ...] = ()

    @property
    def phases(self) -> tuple[RecoveryPhase, ...]:
        """All phases, in the order of a deploy."""
        return (*self.at_once, *self.before_start, *self.after_start)

    @property
    def changes(self) -> bool:
        """Whether any phase does more than look."""
        return any(phase != AwaitService(is_chosen=False) for phase in self.phases)
