"""Plans as values: `Step`, `Phase`, `Hazard`, `Plan`.

A step is named after the command it issues but does not contain it, so plans can be printed, compared and stored:
`modes.cluster.commands` makes the command. Steps hold no secrets and no addresses; these are looked up when the command
is sent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto

from shardwright.model.backup import SaveSnapshot
from shardwright.model.endpoint import NodeId
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.seat import Seat
from shardwright.model.security_steps import (
    AdmitPassword,
    ChangeTls,
    LimitUsers,
    LoadCertificate,
    RenewLogin,
    RetirePassword,
    Revocation,
    SetUsers,
    SwapPassword,
    UsePassword,
)
from shardwright.model.sentinel_steps import Detach, EndFailover, ForgetLost, Monitor, StopMonitoring, TellPassword
from shardwright.model.slot_steps import CancelImport, CloseSlot, FinishSlot, MigrateSlots, NameOwner
from shardwright.model.slots import SlotSet
from shardwright.model.spec_change import SpecChange


@dataclass(frozen=True, slots=True)
class Configure:
    """Change a setting of a running server.

    `temporary`: the plan restores the old value before it ends. `after_snapshot`: save a snapshot first.
    `change`: what it means for the spec; None if the step only serves the run itself.
    """

    node: Seat
    setting: str
    value: str
    temporary: bool = False
    after_snapshot: bool = False
    change: SpecChange | None = field(default=None, compare=False, repr=False)

    def __str__(self) -> str:
        return f"set {self.setting} {self.value} on {self.node}{self.manner}"

    @property
    def pair(self) -> tuple[str, str]:
        """The setting and its value."""
        return self.setting, self.value

    @property
    def manner(self) -> str:
        """`temporary` or `after_snapshot` in words; empty if neither is set."""
        return " for a while" if self.temporary else " after a new snapshot" if self.after_snapshot else ""


@dataclass(frozen=True, slots=True)
class SetEpoch:
    """Set the config epoch of a node that knows no other nodes."""

    node: Seat
    epoch: int

    def __str__(self) -> str:
        return f"set config epoch {self.epoch} on {self.node}"


@dataclass(frozen=True, slots=True)
class RaiseEpoch:
    """Give a node or a Sentinel an epoch above that of a lost primary, or those that silent members can reach."""

    node: Seat

    def __str__(self) -> str:
        return f"raise the epoch of {self.node}"


@dataclass(frozen=True, slots=True)
class AddSlots:
    """Assign slots without an owner to a primary.

    `of_seed`: the server has loaded a snapshot of these slots, which has no keys in them.
    """

    node: Seat
    slots: SlotSet
    of_seed: bool = field(default=False, compare=False, repr=False)

    def __str__(self) -> str:
        return f"assign {len(self.slots):,} slots ({self.slots}) to {self.node}"


@dataclass(frozen=True, slots=True)
class RestoreSlots:
    """Replace the keys of a primary without slots by those that a backup has in `slots`."""

    node: Seat
    slots: SlotSet

    def __str__(self) -> str:
        return f"restore the keys of {len(self.slots):,} slots ({self.slots}) on {self.node}"


@dataclass(frozen=True, slots=True)
class Meet:
    """Introduce `node` to `peer` with CLUSTER MEET."""

    node: Seat
    peer: Seat

    def __str__(self) -> str:
        return f"introduce {self.node} to {self.peer}"


@dataclass(frozen=True, slots=True)
class Replicate:
    """Make `node` a replica of `primary`. `primary_id` is the primary's node ID; only a cluster needs it."""

    node: Seat
    primary: Seat
    primary_id: NodeId = NodeId("")

    def __str__(self) -> str:
        return f"make {self.node} a replica of {self.primary}"


@dataclass(frozen=True, slots=True)
class ForceFullResync:
    """Make `node` take a full copy of `primary`, although it could resynchronise partially."""

    node: Seat
    primary: Seat

    def __str__(self) -> str:
        return f"force a full sync from {self.primary} to {self.node}"


@dataclass(frozen=True, slots=True)
class CopyFunctions:
    """Load function libraries of the primary `source` on `node`, which has no libraries with these names."""

    node: Seat
    source: Seat
    libraries: tuple[str, ...]

    def __str__(self) -> str:
        return f"copy the functions {', '.join(self.libraries)} from {self.source} to {self.node}"


@dataclass(frozen=True, slots=True)
class Failover:
    """Promote the replica `node` in place of `primary`, by a manual failover that loses no writes."""

    node: Seat
    primary: Seat

    def __str__(self) -> str:
        return f"fail over from {self.primary} to {self.node}"


@dataclass(frozen=True, slots=True)
class Promote:
    """Make the replica `node` a primary without its former one, which is gone. With `voted`, the primaries elect it."""

    node: Seat
    voted: bool = False

    def __str__(self) -> str:
        return f"make {self.node} the primary"


@dataclass(frozen=True, slots=True)
class SetAside:
    """Stop `node`, and move its data files aside, so that it copies another member. `why` is the reason in words."""

    node: Seat
    why: str

    def __str__(self) -> str:
        return f"move the files of {self.node} aside: {self.why}"


@dataclass(frozen=True, slots=True)
class Lead:
    """Tell the guard of the stopped primary `node` to start it with its own files, without waiting for other members."""

    node: Seat

    def __str__(self) -> str:
        return f"let {self.node} start as the primary with its own files"


@dataclass(frozen=True, slots=True)
class Forget:
    """Make `node` forget the node with this ID. With `may_return`, a server may still have that ID."""

    node: Seat
    id: NodeId
    may_return: bool = field(default=True, compare=False)

    def __str__(self) -> str:
        return f"forget {self.id[:8]} on {self.node}"


@dataclass(frozen=True, slots=True)
class Reset:
    """Delete all data of a node and make it forget its cluster. `keys` is the number of keys that this deletes.

    `after_clients`: first let it redirect its clients, until they have found the new owners of its slots.
    """

    node: Seat
    keys: int
    after_clients: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        manner = " once it has redirected its clients" if self.after_clients else ""
        return f"reset {self.node}{manner}" + (f", deleting {self.keys:,} keys" if self.keys else "")


@dataclass(frozen=True, slots=True)
class Shutdown:
    """Stop `node`, an emptied server or a released Sentinel. Nothing of ours starts it again until it is needed.

    `address`: that of a spare, which the plan names.
    """

    node: Seat
    address: str = field(default="", compare=False)

    def __str__(self) -> str:
        name = f"the spare {self.node} at {self.address}" if self.address else self.node
        return f"stop {name}, which holds no data"


@dataclass(frozen=True, slots=True)
class RewriteAof:
    """Rewrite the append-only file of a node, because it still has keys from before a `Reset` or an eviction."""

    node: Seat

    def __str__(self) -> str:
        return f"rewrite the append-only file of {self.node}"


@dataclass(frozen=True, slots=True)
class RefreshTimeSeries:
    """Make the time series module of `node` read the shards of the cluster again."""

    node: Seat

    def __str__(self) -> str:
        return f"tell the time series module of {self.node} the shards"


@dataclass(frozen=True, slots=True)
class Restart:
    """Restart `node` through its service manager. `why` is the reason in words.

    `after_rewrite`: first wait until the node has rewritten its append-only file, because it may be unable to load the
    old one. `takes_over`: something else has started the node, and our service replaces that process. `reasons` are
    the parts of `why`: see `Explained`.
    """

    node: Seat
    why: str
    after_rewrite: bool = False
    takes_over: bool = False
    reasons: tuple[str, ...] = field(default=(), compare=False, repr=False)

    def __str__(self) -> str:
        manner = " after a rewrite of its append-only file" if self.after_rewrite else ""
        return f"{self.verb} {self.node}{manner}: {self.why}"

    @property
    def verb(self) -> str:
        """What is done, in words. It is also the name of the phase."""
        return "take over" if self.takes_over else "restart"


Step = (
    Configure
    | SetEpoch
    | RaiseEpoch
    | AddSlots
    | RestoreSlots
    | Meet
    | Replicate
    | ForceFullResync
    | CopyFunctions
    | Failover
    | Forget
    | NameOwner
    | CloseSlot
    | FinishSlot
    | MigrateSlots
    | CancelImport
    | Reset
    | Shutdown
    | RewriteAof
    | SaveSnapshot
    | RefreshTimeSeries
    | Restart
    | AdmitPassword
    | UsePassword
    | RetirePassword
    | SwapPassword
    | RenewLogin
    | SetUsers
    | LimitUsers
    | Revocation
    | LoadCertificate
    | ChangeTls
    | Monitor
    | EndFailover
    | ForgetLost
    | TellPassword
    | StopMonitoring
    | Promote
    | SetAside
    | Lead
    | Detach
)


class Until(StrEnum):
    """The condition that ends a phase.

    - `ANNOUNCED`: the servers announce their new addresses, and all servers they can reach have learned them.
    - `PREPARED`: the servers report the new epochs, slots and settings.
    - `INTRODUCED`: both nodes of every `Meet` know each other; every Sentinel knows all others, and all replicas.
    - `RESYNC_FORCED`: no node of a `ForceFullResync` can resynchronise partially.
    - `COPIED`: replicas that follow another shard have copied it, so none can resynchronise with its former shard.
    - `REPLICATING`: every node of a `Replicate` reports its new primary.
    - `WHOLE`: every node is in its place, all views agree, all links are up, and every node reports the state ok.
    - `CONFIGURED`: the servers report the new settings.
    - `WRITABLE`: the servers report the new settings, and the cluster state ok.
    - `TESTED`: the servers report the new settings, and are still healthy a moment later.
    - `LOADED`: the copied functions are loaded.
    - `OWNER_KNOWN`: every node of a `NameOwner` lists that owner.
    - `CLOSED`: no slot is migrating or importing.
    - `MOVED`: every node sees the targets as owners of the moved slots.
    - `FAILED_OVER`: the new nodes are primaries, and the cluster is whole.
    - `PROMOTED`: the promoted nodes own slots, and no node lists a missing primary as their owner.
    - `FORGOTTEN`: no node or Sentinel lists the forgotten nodes.
    - `DETACHED`: the Sentinels watch no primary, and the servers copy none.
    - `EMPTY`: the reset nodes know no other nodes and hold no data.
    - `REDIRECTING`: the spares are members that report the state ok, and all views agree.
    - `LOGGED_IN`: new connections confirm which logins work and which do not.
    - `SERVED`: new connections receive the new certificate.
    - `LINKED`: all links between servers are up. After a `Replicate`, each replica that is in its shard has its copy.
    - `DONE`: the steps have ended. Each waits for its own result, within its own limit.

    In a rolling restart, servers that still wait may have no link to a newer primary. These conditions accept that:

    - `READY`: the cluster is otherwise whole.
    - `HANDED_OVER`: the new nodes are primaries, and the cluster is otherwise whole.
    - `RESTARTED`: the restarted servers run the wanted version and have caught up with their primaries.
    - `STARTED`: servers outside the cluster are restarted and run the wanted version.
    """

    ANNOUNCED = "announced"
    PREPARED = "prepared"
    INTRODUCED = "introduced"
    RESYNC_FORCED = "resync-forced"
    COPIED = "copied"
    REPLICATING = "replicating"
    WHOLE = "whole"
    CONFIGURED = "configured"
    WRITABLE = "writable"
    TESTED = "tested"
    LOADED = "loaded"
    OWNER_KNOWN = "owner-known"
    CLOSED = "closed"
    MOVED = "moved"
    FAILED_OVER = "failed-over"
    PROMOTED = "promoted"
    FORGOTTEN = "forgotten"
    DETACHED = "detached"
    EMPTY = "empty"
    REDIRECTING = "redirecting"
    READY = "ready"
    HANDED_OVER = "handed-over"
    RESTARTED = "restarted"
    STARTED = "started"
    LOGGED_IN = "logged-in"
    SERVED = "served"
    LINKED = "linked"
    DONE = "done"


class PhaseKind(StrEnum):
    """When a phase is planned.

    `PLANNED`: with the plan, so it is printed before anything runs. `REPAIR`: during a run, when the servers do not
    reach the condition of another phase by themselves. Without repairs, a run does exactly what its plan says.
    """

    PLANNED = "planned"
    REPAIR = "repair"


class Aim(Enum):
    """What a phase is for, if a run says more of it than its name. Its steps don't tell: many phases set settings."""

    PREPARE = auto()
    INTRODUCE = auto()
    REPLICATE = auto()
    JOIN = auto()
    TRY_SETTINGS = auto()
    SET_SETTINGS = auto()
    WATCH = auto()
    PROMOTE = auto()
    FORGET = auto()
    FORGET_LOST = auto()


@dataclass(frozen=True, slots=True)
class Phase[AnyStep = Step]:
    """Steps in any order, and the condition that ends the phase. It must hold within `limit` seconds.

    `aim` only chooses the words that a run shows.
    """

    name: str
    steps: tuple[AnyStep, ...]
    until: Until = Until.DONE
    limit: float = 0.0
    kind: PhaseKind = PhaseKind.PLANNED
    aim: Aim | None = field(default=None, compare=False)


def steps_of(phases: Iterable[Phase | None]) -> Iterator[Step]:
    """The steps of all phases that are not None, in order."""
    return (step for phase in phases if phase is not None for step in phase.steps)


def changed_servers(step: object) -> list[Seat]:
    """The servers that a step of any plan changes; none if it does not name them."""
    names = ["node", "seat", "target", "peer"]
    if isinstance(step, Failover):  # other steps only name their primary
        names.append("primary")
    return [seat for name in names if isinstance(seat := getattr(step, name, None), Seat)]


def hosts_of_steps(steps: Iterable[object]) -> set[str]:
    """The hosts on which these steps change a server or the host itself. A step for the whole cluster names none."""
    hosts: set[str] = set()
    for step in steps:
        hosts.update(seat.host for seat in changed_servers(step))
        if isinstance(host := getattr(step, "host", None), str):
            hosts.add(host)
    return hosts


def worded(phases: Iterable[Phase[object]]) -> tuple[str, ...]:
    """The steps of phases in words, as the record of a run lists them; steps of repairs start with ``repair: ``."""
    marks = {PhaseKind.PLANNED: "", PhaseKind.REPAIR: "repair: "}
    return tuple(f"{marks[phase.kind]}{step}" for phase in phases for step in phase.steps)


@dataclass(frozen=True, slots=True)
class Hazard:
    """A reason to ask for consent by name.

    Attributes:
        code: its name.
        subject: the affected nodes.
        harm: what would be lost, in words.
        slots: the slots whose keys would all be lost, if it knows them.
        way_out: the option of a deploy that avoids the harm, in words. A verb without that option leaves it out.
        instead: the edit of `cluster.yml` that avoids the harm, for the hint.
    """

    code: HazardKind
    subject: str
    harm: str
    slots: SlotSet = SlotSet()
    way_out: str = ""
    instead: str = ""

    @property
    def message(self) -> str:
        """The harm and the way out, as users read them."""
        return f"{self.harm} ({self.way_out})" if self.way_out else self.harm


@dataclass(frozen=True, slots=True)
class Plan[AnyStep = Step]:
    """Ordered phases, hazards, and a fingerprint: the SHA-256 of the topology and state that the plan is based on.

    `postponed` are the hazards of steps that it leaves out for lack of consent. A deploy asks for that at its end.
    """

    phases: tuple[Phase[AnyStep], ...] = ()
    hazards: tuple[Hazard, ...] = ()
    fingerprint: str = ""
    postponed: tuple[Hazard, ...] = ()

    @property
    def empty(self) -> bool:
        """Whether there is nothing to do."""
        return not self.phases

    @property
    def steps(self) -> tuple[AnyStep, ...]:
        """All steps in the order of the phases."""
        return tuple(step for phase in self.phases for step in phase.steps)
