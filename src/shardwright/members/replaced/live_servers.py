"""What servers run with, and which steps of a plan would end that. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.model.plan import Configure, Failover, Replicate, Restart, Step
from shardwright.model.seat import Seat
from shardwright.model.security_steps import LimitUsers, SetUsers
from shardwright.model.slot_steps import MigrateSlots
from shardwright.server.accounts import User
from shardwright.server.deployed_file import DeployedFile
from shardwright.server.known_rules import KnownRules


@dataclass(frozen=True, slots=True)
class LiveServer:
    """The `readable_settings` and the users of one server. `file` is None if the run can't read it."""

    product: str
    version: str
    settings: Mapping[str, str]
    users: Mapping[str, User]
    file: DeployedFile | None = None
    known: KnownRules = field(default_factory=KnownRules)


@dataclass
class Effects:
    """What a plan does to the live values of servers.

    Attributes:
        restarted: the servers that start again from their files.
        settings: each server, with a setting that it gets.
        users: each server, with a user that it gets as `cluster.yml` has it.
        heirs: each server, with one that gets its clients or copies its keys. It passes on no settings and no users.
    """

    restarted: set[Seat] = field(default_factory=set)
    settings: set[tuple[Seat, str]] = field(default_factory=set)
    users: set[tuple[Seat, str]] = field(default_factory=set)
    heirs: set[tuple[Seat, Seat]] = field(default_factory=set)

    def covers(self, other: Effects) -> bool:
        """Whether `other` has no further effect."""
        on_servers = other.restarted <= self.restarted and other.heirs <= self.heirs
        return on_servers and other.settings <= self.settings and other.users <= self.users

    def heirs_of(self, seat: Seat, servers: Mapping[Seat, LiveServer]) -> list[LiveServer | None]:
        """The `heirs` of this server; None for one that does not run yet."""
        return [servers.get(heir) for giver, heir in self.heirs if giver == seat]


def effects_of(steps: Iterable[Step]) -> Effects:
    """The effects of these steps. A takeover has none here, because it names its losses itself."""
    effects = Effects()
    for step in steps:
        match step:
            case Restart(takes_over=False):
                effects.restarted.add(step.node)
            case Configure(temporary=False):
                effects.settings.add((step.node, step.setting))
            case SetUsers() | LimitUsers():
                effects.users.update((step.node, name) for name in step.users)
            case Failover() | Replicate():
                effects.heirs.add((step.primary, step.node))
            case MigrateSlots():
                effects.heirs.add((step.node, step.target))
    return effects


def is_exception(as_declared: Sequence[bool]) -> bool:
    """Whether at least half of the servers are as `cluster.yml` says. After an edit of that file, none would be."""
    return 2 * sum(as_declared) >= len(as_declared)
