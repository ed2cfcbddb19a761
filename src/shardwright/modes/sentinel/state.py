"""`State`: the views of all servers and Sentinels at one moment. Roles always come from the servers, never from memory.

Servers know each other only by address, so an address, ``(IP, port)``, is the only identity in this mode.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from shardwright.members.replication.held_servers import is_held, is_unsynced
from shardwright.members.replication.recopy import Differences
from shardwright.members.replication.stranded_replicas import stranded_replicas
from shardwright.model.endpoint import host_port
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState
from shardwright.model.wire import Silence
from shardwright.modes.sentinel.topology import ANNOUNCED_IP, PRIORITY, Topology
from shardwright.server.load import ServerLoad
from shardwright.server.temporary_settings import HIDDEN

Address = tuple[str, int]
"""IP address and client port."""
RELEASED = ".leaving"
"""What a released server announces if a Sentinel attaches it again. Only Sentinels that resolve names note it."""
_NO_HISTORY = frozenset({"", "0" * 40})


@dataclass(frozen=True, slots=True)
class ServerView:
    """What one server reports about itself.

    Attributes:
        at: the address that was asked.
        primary: the address of its primary; None if it is a primary itself.
        loading: whether it is loading its data from disk.
        primary_link_up: whether it is connected to its primary and has a full copy; true for a primary.
        offset: its replication offset in bytes.
        keys: the number of keys that it has.
        memory: the bytes of memory that it uses.
        histories: the IDs of its replication streams: the current one, and the one before its last change of role.
        forked: the offset at which it left the earlier stream.
        writable: whether it is a primary with as many replicas as `min-replicas-to-write` asks for.
        write_errors: since its start, it has refused writes because it could not write to its disk.
        unsaved: the number of writes since its last snapshot.
        saved: when it wrote that snapshot, or started; seconds since 1970.
        links: the addresses of the replicas that it lists. One whose host has died stays until ``repl-timeout``.
        watchers: how many Sentinels are connected to it. Only a standalone server is asked for that.
        banned: the users that have the `greeting_ban` of a planned failover, with their usual rules.
        is_expected: the server does not run yet. The view is made up for an estimate.
        product, version, settings, run_id, pid, syncing, aof_enabled, failing, load, modules: see `ObservedServer`.
    """

    at: Address
    primary: Address | None
    loading: bool
    primary_link_up: bool
    offset: int
    keys: int
    memory: int
    product: str
    version: str
    settings: Mapping[str, str]
    run_id: str = ""
    pid: int = 0
    syncing: bool = False
    aof_enabled: bool = False
    failing: tuple[str, ...] = ()
    load: ServerLoad = field(default_factory=ServerLoad)
    histories: tuple[str, str] = ("", "")
    forked: int = 0
    writable: bool = False
    write_errors: bool = False
    unsaved: int = 0
    saved: int = 0
    links: frozenset[Address] = frozenset()
    watchers: int = 0
    modules: tuple[ModuleState, ...] | None = ()
    banned: tuple[tuple[str, str], ...] = ()
    is_expected: bool = False

    def contains(self, other: ServerView) -> bool:
        """Whether this server is known to have every write that `other` has. Deletes are writes, too.

        Without a common history, it only contains an empty server that clients have not written to.
        """
        if not self.keys and not other.keys:
            return True
        current, earlier = other.histories
        if self._has_stream(current, other.offset):
            return True
        # A released server has refused writes since its fork. Only the greetings of Sentinels have raised its offset.
        is_fenced = other.released and other.primary is None and not other.writable
        unchanged_since_fork = is_fenced or other.offset < other.forked
        if unchanged_since_fork and self._has_stream(earlier, min(other.offset, other.forked - 1)):
            return True
        common = {*self.histories} & ({*other.histories} - _NO_HISTORY)
        if common or other.keys:
            return False
        return other.primary is not None or not other.unsaved

    def _has_stream(self, stream: str, offset: int) -> bool:
        """Whether this server has a replication stream up to `offset`. A primary has all of its own."""
        if stream in _NO_HISTORY:
            return False
        if stream == self.histories[0]:
            return self.primary is None or offset <= self.offset
        return stream == self.histories[1] and offset < self.forked

    @property
    def released(self) -> bool:
        """Whether a run has detached this process, because its host was leaving."""
        return self.settings.get(ANNOUNCED_IP) == RELEASED

    @property
    def hidden(self) -> bool:
        """Whether it tells Sentinels to leave it out of their list of replicas."""
        return HIDDEN.pair in self.settings.items()

    @property
    def port(self) -> int:
        """The port for clients."""
        return self.at[1]


@dataclass(frozen=True, slots=True)
class Known:
    """What one Sentinel knows about a replica or another Sentinel.

    Attributes:
        lost: whether the Sentinel gets no answer from it.
        priority: the priority of a replica. The available replica with the lowest value becomes the next primary.
        met: whether it has ever answered. Until then, the Sentinel has only heard of it from the primary.
        silent: milliseconds since it last answered; if it never has, since the Sentinel learned of it.
        follows: the primary that a replica last named; None if it last called itself a primary.
    """

    lost: bool = False
    priority: int = 100
    met: bool = True
    silent: int = field(default=0, compare=False)
    follows: Address | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True)
class Watch:
    """What one Sentinel knows about the primary.

    Attributes:
        primary: the address of the primary.
        doubts: flags that say the primary is not healthy, such as ``s_down``.
        epoch: the number of the failover that made it the primary.
        options: the Sentinel's options for this primary, by their names in `SENTINEL SET`.
        replicas: the replicas that the Sentinel lists, including lost ones.
        sentinels: the other Sentinels that it knows, including lost ones.
        no_quorum: why the Sentinels could not agree on a failover now, as reported; empty if they could.
        hidden: how many more replicas it knows. They were `hidden` when they last answered, so it gives no address.
    """

    primary: Address
    doubts: tuple[str, ...]
    epoch: int
    options: Mapping[str, str]
    replicas: Mapping[Address, Known]
    sentinels: Mapping[Address, Known]
    no_quorum: str
    hidden: int = 0


@dataclass(frozen=True, slots=True)
class SentinelView:
    """What one Sentinel reports.

    Attributes:
        tilt: whether it is in TILT mode: its clock has jumped, and it takes part in no failover.
        names: the names of all primaries that it watches.
        watch: what it knows about this deployment's primary; None if it does not watch it.
        product, version, run_id, pid: see `ObservedProcess`.
        at: the address that was asked.
        as_redis: whether it runs with `AS_REDIS`; None if its engine has no such setting.
    """

    tilt: bool
    names: frozenset[str]
    watch: Watch | None
    product: str = ""
    version: str = ""
    run_id: str = ""
    pid: int = 0
    at: Address = ("", 0)
    as_redis: bool | None = None


@dataclass(frozen=True, slots=True)
class State:
    """All servers and Sentinels at one moment.

    Attributes:
        servers: the views of the servers.
        sentinels: the views of the Sentinels.
        silences: why some of them gave no view.
        outdated: servers and Sentinels that need a restart, with the reasons as text.
        refused: settings that a server refused to change live.
        departed: addresses of servers and Sentinels on leaving hosts that no longer take part.
        released_sentinels: those of these Sentinels that still run.
        released_servers: the views of those of these servers that answer.
        memory: available memory in bytes on the hosts of the servers.
        differing: replicas whose data differs from their primary's, and how.
        standalone: whether there is a single server. It counts as the primary, though no Sentinel names it.
        unmanaged: servers and Sentinels that no deploy has started. If they are `outdated`, they are taken over.
        supervised: those that a deploy has started, and that this run can stop by themselves.
        storage_losses: servers that would come back from a restart without their data files, and why.
        own_settings: the settings that each server should have beside those of all.
        restarted: servers that this run has restarted.
        same_program: servers that are known to keep their program at a restart.
    """

    servers: Mapping[Seat, ServerView]
    sentinels: Mapping[Seat, SentinelView]
    silences: Mapping[Seat, Silence]
    outdated: Mapping[Seat, tuple[str, ...]] = field(default_factory=dict)
    refused: frozenset[tuple[Seat, str]] = frozenset()
    memory: Mapping[Seat, int] = field(default_factory=dict)
    departed: frozenset[Address] = frozenset()
    differing: Differences = field(default_factory=dict)
    standalone: bool = False
    unmanaged: frozenset[Seat] = frozenset()
    supervised: frozenset[Seat] = frozenset()
    released_sentinels: frozenset[Seat] = frozenset()
    released_servers: Mapping[Seat, ServerView] = field(default_factory=dict)
    storage_losses: Mapping[Seat, str] = field(default_factory=dict)
    own_settings: Mapping[Seat, Mapping[str, str]] = field(default_factory=dict)
    restarted: frozenset[Seat] = frozenset()
    same_program: frozenset[Seat] = frozenset()

    @property
    def upgraded(self) -> set[Seat]:
        """The outdated servers that may come back with another engine."""
        return self.outdated.keys() - self.same_program

    @property
    def followed(self) -> dict[Seat, Seat]:
        """The server that each replica follows, with or without a link."""
        seats = {view.at: seat for seat, view in self.servers.items()}
        return {seat: seats[view.primary] for seat, view in self.servers.items() if view.primary in seats}

    @property
    def stranded(self) -> dict[Seat, Seat]:
        """The replicas that have no link and can't read the snapshots of their primaries, with these."""
        return stranded_replicas(self.followed, self.servers)

    @property
    def links(self) -> dict[Seat, Seat]:
        """The primary of each replica that is linked and has its full copy."""
        primaries = {view.at: seat for seat, view in self.servers.items() if view.primary is None}
        linked = {
            seat: view.primary for seat, view in self.servers.items() if view.primary_link_up and not view.syncing
        }
        return {seat: primaries[at] for seat, at in linked.items() if at is not None and at in primaries}

    @property
    def watches(self) -> dict[Seat, Watch]:
        """What each Sentinel knows about the primary. Leaves out Sentinels that don't watch it."""
        return {seat: view.watch for seat, view in self.sentinels.items() if view.watch is not None}

    @property
    def staying(self) -> dict[Seat, ServerView]:
        """The views of the servers whose hosts are not leaving."""
        return {seat: view for seat, view in self.servers.items() if not seat.leaving}

    @property
    def named(self) -> tuple[Address, ...]:
        """The addresses that the Sentinels name as the primary: only one if they agree."""
        if self.standalone:
            return tuple(view.at for view in self.servers.values())
        return tuple(sorted({watch.primary for watch in self.watches.values()}))

    @property
    def primary(self) -> Seat | None:
        """The server that all Sentinels name as the primary.

        None if they disagree, name none, or name an unknown address.
        """
        return self.at(self.named[0]) if len(self.named) == 1 else None

    def replicas_of(self, primary: Seat) -> list[ServerView]:
        """The views of the servers that follow this one."""
        return [view for view in self.servers.values() if view.primary == self.servers[primary].at]

    def at(self, address: Address) -> Seat | None:
        """The server with this address; None if there is none."""
        return next((seat for seat, server in self.servers.items() if server.at == address), None)

    def called(self, address: Address) -> str:
        """The name of the server with this address, or the address itself if it belongs to no server."""
        return str(self.at(address) or host_port(*address))


def incomplete(topology: Topology, state: State, excused: Collection[Seat] = ()) -> str:
    """Why the deployment is not complete yet: not all servers and Sentinels answer and know each other.

    Empty if it is. The `excused` replicas need no link.
    """
    for seat, silence in state.silences.items():
        return f"{seat}: {silence.detail}"
    if lacking := unlinked(state, excused):
        return lacking
    others, replicas = len(state.watches) - 1, len(topology.nodes) - 1  # idle Sentinels are unknown to the others
    for seat, watch in state.watches.items():
        found = count_replicas(watch, state)
        if len(watch.sentinels) < others or found < replicas:
            known = f"now {len(watch.sentinels)} and {found}"
            return f"{seat} does not know all {others} other Sentinels and {replicas} replicas yet ({known})"
        if lost := unreached(watch, state):
            return f"{seat} does not reach {lost[0]}"
        if unaware := _taken_for_held(watch, state):
            return f"{seat} does not know yet that {unaware[0]} can be elected"
        if watch.no_quorum:  # a Sentinel needs a moment to notice that others are back
            return f"{seat}: {watch.no_quorum}"
    return unsettled(state)


def count_replicas(watch: Watch, state: State) -> int:
    """How many replicas a Sentinel knows. One that it does not list counts only if a server may still be hidden."""
    unlisted = [view for view in state.servers.values() if view.hidden and view.at not in watch.replicas]
    return len(watch.replicas) + min(watch.hidden, len(unlisted) + len(state.silences))


def serves_alone(topology: Topology, state: State) -> bool:
    """Whether one server takes writes for its keys, and all others wait for their first copy: a single server grows."""
    views = [state.servers[seat] for seat in topology.nodes if seat in state.servers]
    new = [view for view in views if is_held(view) and view.primary is not None]
    serving = [view for view in views if view.writable and view.keys]
    return bool(new and serving) and len(new) == len(topology.nodes) - 1


def unintroduced(state: State) -> str:
    """The first Sentinel that has not found all others yet, as text; empty if there is none."""
    others = len(state.watches) - 1
    for seat, watch in state.watches.items():
        if sum(not known.lost for known in watch.sentinels.values()) < others:
            return f"{seat} does not reach all {others} other Sentinels yet"
    return ""


def unreached(watch: Watch, state: State) -> list[Seat]:
    """The running replicas and Sentinels that a Sentinel takes for down. It can't use them in a failover."""
    lost = {at for at, known in (*watch.replicas.items(), *watch.sentinels.items()) if known.lost}
    replicas = [seat for seat, view in state.staying.items() if view.at in lost]
    return replicas + [seat for seat, view in state.sentinels.items() if view.at in lost and not seat.leaving]


def _taken_for_held(watch: Watch, state: State) -> list[Seat]:
    """The released replicas whose priority is still 0 for a Sentinel. It reads that every 10 s."""
    unelectable = {at for at, known in watch.replicas.items() if not known.priority}
    replicas = {seat: view for seat, view in state.staying.items() if view.at in unelectable}
    return [seat for seat, view in replicas.items() if view.settings.get(PRIORITY, "0") != "0"]


def outvoted(watch: Watch, state: State) -> bool:
    """Whether a Sentinel reports the primary as down although most reach it. Its password may be wrong."""
    reaching = sum(other.primary == watch.primary and not other.doubts for other in state.watches.values())
    return "s_down" in watch.doubts and 2 * reaching > len(state.sentinels)


def awaits_release(server: ServerView) -> bool:
    """Whether an unsynced replica has reached its primary or was promoted, so that its guard is about to release it."""
    return is_unsynced(server) and (server.primary is None or server.primary_link_up)


def unreleased(state: State) -> str:
    """The first server that `awaits_release`, as text; empty if there is none."""
    for seat, server in state.staying.items():
        if awaits_release(server):
            return f"{seat} has not been released yet"
    return ""


def unlinked(state: State, excused: Collection[Seat] = ()) -> str:
    """The first replica without a full copy that is not `excused`, as text; empty if there is none."""
    for seat, server in state.servers.items():
        if server.primary is not None and not seat.leaving and not server.primary_link_up and seat not in excused:
            return f"{seat} has no whole copy of {state.called(server.primary)} yet"
    return ""


def second_primary(state: State) -> str:
    """The first server that is a primary beside the one that the Sentinels name, as text; empty if there is none."""
    others = [seat for seat, view in state.staying.items() if view.primary is None and seat != state.primary]
    return f"{others[0]} is not a replica of {state.primary} yet" if others and state.primary is not None else ""


def undemoted(state: State) -> str:
    """The old primary of an interrupted failover, while it is no replica yet. As text; empty if there is none."""
    for seat, view in state.servers.items():
        if view.banned and view.primary is None and state.primary not in (None, seat):
            return f"that the Sentinels make {seat} a replica of {state.primary}"
    return ""


def loading(state: State) -> str:
    """The first server that is loading its data, as text; empty if there is none."""
    return next((f"{seat} is loading its data" for seat, server in state.servers.items() if server.loading), "")


def busy(state: State) -> str:
    """What must end by itself before a plan is possible, such as a failover. As text; empty if there is nothing."""
    if waiting := loading(state):
        return waiting
    for seat, view in state.sentinels.items():
        if view.tilt and view.watch is not None:  # a Sentinel leaves TILT only while it watches a primary
            return f"{seat} is in TILT mode: its clock has jumped"
    primaries = {view.at for view in state.servers.values() if view.primary is None}
    for seat, watch in state.watches.items():
        doubted = watch.doubts and watch.primary in primaries and not outvoted(watch, state)
        if doubted or "failover_in_progress" in watch.doubts:
            return _doubts(seat, watch, state)
    return ""


def _doubts(seat: Seat, watch: Watch, state: State) -> str:
    return f"{seat} says {', '.join(watch.doubts)} of the primary {state.called(watch.primary)}"


def unsettled(state: State) -> str:
    """Why the Sentinels do not all name one healthy primary; empty if they do, or name none."""
    if waiting := busy(state):
        return waiting
    for seat, watch in state.watches.items():
        if watch.doubts:
            return _doubts(seat, watch, state)
    if len(state.named) > 1:
        return f"the Sentinels name several primaries: {', '.join(map(state.called, state.named))}"
    primary = state.primary
    if primary is not None and (above := state.servers[primary].primary):
        wanted = (
            f"{primary} should be the primary" if state.standalone else f"the Sentinels name {primary} as the primary"
        )
        return f"{wanted}, but it is a replica of {state.called(above)}"
    return ""
