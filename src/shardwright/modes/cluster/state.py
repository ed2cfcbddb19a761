"""The state of a cluster, merged from the views of all nodes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from shardwright.members.replication.recopy import Differences
from shardwright.members.replication.stranded_replicas import stranded_replicas
from shardwright.model.endpoint import NodeId
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wire import Silence
from shardwright.modes.cluster.observation import Health, NodeView, Role
from shardwright.server.fork_memory import Fork


@dataclass(frozen=True, slots=True)
class NodeState:
    """One observed node.

    Attributes:
        view: what the node reported.
        knows: the IDs of the nodes that it has met.
        cut: those of them without a working link: the link is down, or the node marks the peer as failing.
        misplaced: those of them that it expects at a wrong address.
    """

    view: NodeView
    knows: frozenset[NodeId]
    cut: frozenset[NodeId]
    misplaced: frozenset[NodeId]

    @property
    def seat(self) -> Seat:
        """The seat that was asked."""
        return self.view.seat

    @property
    def id(self) -> NodeId:
        """The node ID."""
        return self.view.id

    @property
    def role(self) -> Role:
        """The role that the node reports."""
        return self.view.myself.role

    @property
    def primary_id(self) -> NodeId | None:
        """The ID of the node that it replicates; None for a primary."""
        return self.view.myself.primary_id

    @property
    def slots(self) -> SlotSet:
        """The slots that the node itself claims to own."""
        return self.view.myself.slots

    @property
    def idle(self) -> bool:
        """Whether it is a member without a shard: a primary that has peers, but no slots and no keys."""
        has_data = self.slots or self.view.keys or self.view.myself.importing
        return self.role is Role.PRIMARY and bool(self.knows) and not has_data


@dataclass(frozen=True, slots=True)
class StrangerState:
    """A node that others list, but that gave no view.

    It may be a silent node of ours, a replaced one, or a node of another cluster.

    Attributes:
        id: its node ID.
        address: its latest known IP; empty if no node knows one.
        port: its client port.
        health: the best health that any node reports for it.
        slots: the slots that any node lists as its own.
        known_by: the seats that list it.
        may_be_spare: whether it is a member without a shard, such as a spare whose port has left `cluster.yml`.
    """

    id: NodeId
    address: str
    port: int
    health: Health
    slots: SlotSet
    known_by: tuple[Seat, ...]
    may_be_spare: bool = False

    @property
    def is_running_spare(self) -> bool:
        """Whether it `may_be_spare`, and a member counts it as running."""
        return self.may_be_spare and self.health is Health.OK and not self.dead

    @property
    def dead(self) -> bool:
        """Whether all nodes see it as failed, or no node knows its address any more because another node answers there.

        Some servers never mark a node without an address as failed, because they stop contacting it.
        """
        return self.health is Health.FAILED or not self.address


@dataclass(frozen=True, slots=True)
class OpenSlot:
    """A slot that primaries mark as moving.

    Attributes:
        slot: the slot.
        source: the node that it moves from; the owner, if there is one.
        target: the node that it moves to.
        marked: all primaries that have a mark for it.
    """

    slot: int
    source: Seat | None
    target: Seat | None
    marked: tuple[Seat, ...] = ()


@dataclass(frozen=True, slots=True)
class Dispute:
    """Slots that several nodes claim to own."""

    slots: SlotSet
    claimants: tuple[Seat, ...]


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The current state of a cluster.

    `merge_views` makes it from an `Observation`. Unusual data shows up here and raises no error.

    The last five attributes are empty if their values are unknown.

    Attributes:
        nodes: the observed nodes, by seat.
        silences: nodes that gave no view, and why.
        strangers: nodes that others list, but that gave no view.
        duplicates: IDs that several nodes have, and the seats of these nodes.
        disputes: slots that several nodes claim.
        open_slots: slots that are marked as moving.
        groups: sets of nodes that are connected because they know each other. One group means one cluster.
        agreed: whether all views have the same nodes, roles, primaries and slot owners. Strangers without slots do not
            count if they are dead or may be spares, since new nodes hear of them late or never.
        resting: spares that answer but are in no cluster with our nodes. They are in no other field.
        absent: spares that gave no view, and why. They are in no other field.
        outdated: servers that need a restart, and the reasons in words.
        unmanaged: servers that no deploy has started. If they are `outdated`, they are taken over.
        announce: new values of the announced IP and hostname, by directive, for servers that announce old ones.
        refused: settings that a server refused to change at runtime.
        memory: available bytes on the hosts of the servers.
        differing: replicas whose data differs from their primary's, and how.
        storage_losses: servers that would come back from a restart without their data files, and why.
        own_settings: the settings that each server should have beside those of all.
        restarted: servers that this run has restarted.
        same_program: servers that are known to keep their program at a restart.
        supervised: servers that our own services run.
        forks: the memory that each server needs for a fork, and where it takes it.
    """

    nodes: Mapping[Seat, NodeState]
    silences: Mapping[Seat, Silence]
    strangers: tuple[StrangerState, ...]
    duplicates: tuple[tuple[NodeId, tuple[Seat, ...]], ...]
    disputes: tuple[Dispute, ...]
    open_slots: tuple[OpenSlot, ...]
    groups: tuple[frozenset[Seat], ...]
    agreed: bool
    resting: Mapping[Seat, NodeView] = field(default_factory=dict)
    absent: Mapping[Seat, Silence] = field(default_factory=dict)
    outdated: Mapping[Seat, tuple[str, ...]] = field(default_factory=dict)
    unmanaged: frozenset[Seat] = frozenset()
    announce: Mapping[Seat, Mapping[str, str]] = field(default_factory=dict)
    refused: frozenset[tuple[Seat, str]] = frozenset()
    memory: Mapping[Seat, int] = field(default_factory=dict)
    differing: Differences = field(default_factory=dict)
    storage_losses: Mapping[Seat, str] = field(default_factory=dict)
    own_settings: Mapping[Seat, Mapping[str, str]] = field(default_factory=dict)
    restarted: frozenset[Seat] = frozenset()
    same_program: frozenset[Seat] = frozenset()
    supervised: frozenset[Seat] = frozenset()
    forks: Mapping[Seat, Fork] = field(default_factory=dict)

    @property
    def upgraded(self) -> set[Seat]:
        """The outdated servers that may come back with another engine."""
        return self.outdated.keys() - self.same_program

    @property
    def followed(self) -> dict[Seat, Seat]:
        """The server that each replica follows, with or without a link."""
        by_id = self.by_id
        return {seat: by_id[node.primary_id].seat for seat, node in self.nodes.items() if node.primary_id in by_id}

    @property
    def stranded(self) -> dict[Seat, Seat]:
        """The replicas that have no link and can't read the snapshots of their primaries, with these."""
        return stranded_replicas(self.followed, self.views)

    @property
    def views(self) -> dict[Seat, NodeView]:
        """The view of each observed node."""
        return {seat: node.view for seat, node in self.nodes.items()}

    @property
    def working_views(self) -> dict[Seat, NodeView]:
        """The `views` without those of idle nodes, which no setting or restart can harm."""
        return {seat: node.view for seat, node in self.nodes.items() if not node.idle}

    @property
    def links(self) -> dict[Seat, Seat]:
        """The primary of each replica that is linked and has its full copy.

        Only primaries with slots count, and no pair of which one is trimming: their keys differ until it ends.
        """
        found, by_id = {}, self.by_id
        for seat, node in self.nodes.items():
            primary = by_id.get(node.primary_id) if node.primary_id else None
            linked = node.view.primary_link_up and not node.view.syncing and not node.view.loading
            if primary is not None and primary.slots and linked and not (node.view.trimming or primary.view.trimming):
                found[seat] = primary.seat
        return found

    def replicas_of(self, primary: NodeState) -> list[NodeView]:
        """The views of the nodes that follow this one."""
        return [node.view for node in self.nodes.values() if node.primary_id == primary.id]

    def data_of(self, seat: Seat) -> NodeId:
        """The ID of the primary whose data a node has: its own ID if it is a primary."""
        node = self.nodes[seat]
        return node.primary_id or node.id

    @property
    def by_id(self) -> dict[NodeId, NodeState]:
        """Observed nodes by ID. If several have the same ID, the first one counts."""
        found: dict[NodeId, NodeState] = {}
        for node in self.nodes.values():
            found.setdefault(node.id, node)
        return found

    @property
    def covered(self) -> SlotSet:
        """Slots that an observed node claims, or that any node lists for a node without a view."""
        mask = SlotSet()
        for node in self.nodes.values():
            mask |= node.slots
        for stranger in self.strangers:
            mask |= stranger.slots
        return mask

    @property
    def uncovered(self) -> SlotSet:
        """Slots without an owner."""
        return ALL_SLOTS - self.covered
