"""Where servers will run, before any starts (`Placement`), and what a deploy would change (`PlaceForecast`)."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from shardwright.errors import ShardwrightError
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.edit import Edit
from shardwright.model.seat import Seat


@dataclass(frozen=True, slots=True)
class PlacedServer:
    """A server and its seat. `shard` is empty for a spare; `role` is ``primary``, ``replica`` or ``spare``."""

    seat: Seat
    shard: str
    role: str


@dataclass(frozen=True, slots=True)
class DomainLoss:
    """Whether the deployment survives the loss of any one failure domain at a level: ``host``, ``rack`` or ``zone``.

    If it does not, `hint` says what would work, and `is_avoidable` whether its replicas and domains are enough for that.
    """

    level: str
    survived: bool
    message: str
    hint: str = ""
    is_avoidable: bool = False


def survived_levels(losses: Iterable[DomainLoss]) -> frozenset[str]:
    """The levels at which any one domain may be lost."""
    return frozenset(loss.level for loss in losses if loss.survived)


@dataclass(frozen=True, slots=True)
class SurvivalChange:
    """What a deployment survives before a run, and after it. Both assume the best choice of primaries.

    Attributes:
        after: what it survives once it matches `cluster.yml`.
        before: the levels at which it survives now, or may have until a member went down; None if nothing is known.
        is_edit: whether its shards, replicas, hosts, zones or Sentinels change, and no earlier run has begun with that.
        is_whole: whether all members are up.
        knows_domains: whether `before` and `after` are more than guesses.
    """

    after: tuple[DomainLoss, ...]
    before: frozenset[str] | None = None
    is_edit: bool = True
    is_whole: bool = False
    knows_domains: bool = False

    @property
    def ended(self) -> list[DomainLoss]:
        """The losses that it would stop surviving. If nothing is known, those that a better spec would survive."""
        if self.before is None:
            return [loss for loss in self.after if loss.is_avoidable]
        return [loss for loss in self.after if not loss.survived and loss.level in self.before]


@dataclass(frozen=True, slots=True)
class Placement:
    """All servers, shard by shard, and whether the deployment survives the loss of a failure domain."""

    servers: tuple[PlacedServer, ...]
    losses: tuple[DomainLoss, ...]


@dataclass(frozen=True, slots=True)
class HostResources:
    """What a host gives to its servers: the engine's `version`, or empty; and `memory` in bytes, or 0, if unknown.

    `clock_offset` is its clock minus that of this machine, in seconds; None if unknown.
    """

    version: str
    memory: int
    clock_offset: float | None = None


@dataclass(frozen=True, slots=True)
class NeededPorts:
    """TCP ports that a firewall must open, what they are for, and who must reach them; all in words."""

    ports: str
    purpose: str
    sources: str


@dataclass(frozen=True, slots=True)
class FileDiff:
    """A change for ``--diff``. Without a `path`, it has only its `words`. If it `is_secret`, both texts are empty."""

    words: str
    path: str = ""
    before: str = ""
    after: str = ""
    is_secret: bool = False


@dataclass(frozen=True, slots=True)
class PlaceForecast:
    """What a deploy would do at one place, such as a host.

    Attributes:
        place: its name.
        changes: descriptions of the changes, in order.
        refusals: errors that would keep a deploy from changing anything there.
        unseen: why the place could not be checked; None if it was.
        warnings: what to consider before the deploy.
        running: names of the servers that run there already; empty if that is not known.
        ports: those that the user must open there.
        diffs: how its files or objects would differ, if the user has asked for that.
        stages: the stages that would make the changes; empty for other places than hosts.
        renewed: names of the processes that would be made again without their data.
        caught_up: the members that would first lose the passwords that they have kept while they were down.
        edit: how `cluster.yml` differs from what is deployed, if a deploy is refused; one place has it for all.
    """

    place: str
    changes: tuple[str, ...] = ()
    refusals: tuple[ShardwrightError, ...] = ()
    unseen: ShardwrightError | None = None
    warnings: tuple[str, ...] = ()
    running: tuple[str, ...] = ()
    ports: tuple[NeededPorts, ...] = ()
    stages: frozenset[DeployStage] = frozenset()
    renewed: tuple[str, ...] = ()
    caught_up: tuple[Seat, ...] = field(default=(), kw_only=True)
    diffs: tuple[FileDiff, ...] = field(default=(), kw_only=True)
    edit: Edit = field(default=Edit(), kw_only=True)

    @property
    def errors(self) -> tuple[ShardwrightError, ...]:
        """All errors that would end a deploy at this place."""
        return (*self.refusals, self.unseen) if self.unseen is not None else self.refusals

    @property
    def settled(self) -> bool:
        """Whether the place was checked and a deploy would change nothing there."""
        return not (self.changes or self.refusals or self.unseen)
