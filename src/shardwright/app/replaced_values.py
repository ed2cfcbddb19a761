"""`ReplacedValues`: warns of the live settings and rights that a plan would end, and that `cluster.yml` lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from shardwright.errors import ShardwrightError
from shardwright.members.clients.control.read_usage import read_usage
from shardwright.members.replaced.changed_defaults import ended_defaults
from shardwright.members.replaced.control.read_live_servers import read_live_servers
from shardwright.members.replaced.live_servers import Effects, LiveServer, effects_of
from shardwright.members.replaced.replaced_rights import replaced_rights
from shardwright.members.replaced.replaced_settings import replaced_settings
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Step
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.model.servers import Servers
from shardwright.platforms.platform import Platform
from shardwright.server.deployed_file import DeployedFile
from shardwright.server.replies import printable


@dataclass
class ReplacedValues:
    """Compares the servers as the run has found them, because its own steps change them.

    Attributes:
        files: their files before the run; None until they are read.
        rewritten: the servers whose files an earlier part of this run may have given new users.
        servers: their settings and users before the run; None until a plan has changed any.
    """

    files: Mapping[Seat, DeployedFile] | None = None
    rewritten: Collection[Seat] = ()
    servers: Mapping[Seat, LiveServer] | None = None
    _judged: Effects = field(default_factory=Effects)

    def read_files(self, topology: Servers, platform: Platform) -> Mapping[Seat, DeployedFile]:
        """Read `files`, once. Call it before they are rewritten. No run fails for want of them."""
        if self.files is None:
            try:
                texts = platform.server_files((*topology.nodes, *topology.spares))
            except ShardwrightError:
                texts = {}
            files = {seat: DeployedFile.of(text) for seat, text in texts.items() if text}
            self.files = files | {seat: replace(files[seat], users=None) for seat in self.rewritten if seat in files}
        return self.files

    def warnings(
        self, steps: Iterable[Step], topology: Servers, platform: Platform, context: RunContext
    ) -> list[Finding]:
        """The warnings for these steps; none if they are only the rest of a plan that was judged before."""
        effects = effects_of(steps)
        if context.rotation is None or self._judged.covers(effects):
            return []
        self._judged = effects
        if self.servers is None:
            seats = [seat for seat in (*topology.nodes, *topology.spares) if seat not in context.down]
            self.servers = read_live_servers(seats, context.rotation, self.read_files(topology, platform))
        settings = replaced_settings(topology, self.servers, effects)
        settings += ended_defaults(topology, self.servers, effects)
        return [*settings, *replaced_rights(context.security, self.servers, effects)]

    def losses(
        self, roll: Iterable[Step], asked: Iterable[Step], topology: Servers, platform: Platform, context: RunContext
    ) -> dict[str, str] | None:
        """See `RunFacts.losses`; None if a server does not answer. It reads the servers as they are now.

        What the steps that somebody has `asked` for end anyway is no loss of the `roll`.
        """
        if context.rotation is None:
            return {}
        anyway = effects_of(asked)
        restarted = effects_of(roll).restarted.intersection((*topology.nodes, *topology.spares)) - anyway.restarted
        seats = restarted.union(topology.nodes)
        servers = read_live_servers(seats, context.rotation, self.read_files(topology, platform))
        if not restarted <= servers.keys():
            return None
        effects = Effects(restarted)
        losses: dict[str, str] = {}
        overwritten = {name for _, name in anyway.settings}
        for finding in replaced_settings(topology, servers, effects):
            if finding.subject not in overwritten:
                losses.setdefault(f"the setting {finding.subject}", finding.hint)
        reset = {name for _, name in anyway.users}
        users = [one for one in replaced_rights(context.security, servers, effects) if one.subject not in reset]
        connected = _connected_users(servers, context) if users else None
        for finding in users:
            # If a server does not list its clients, any user may have some.
            if connected is None or finding.subject in connected:
                losses.setdefault(f"the user {finding.subject}", finding.hint)
        return losses


def _connected_users(seats: Collection[Seat], context: RunContext) -> set[str] | None:
    """The users with a connection to any of these servers; None if that is unknown."""
    usages = read_usage(seats, context.transport)
    names: set[str] = set()
    for seat in seats:
        users = usages[seat].users if seat in usages else None
        if users is None:
            return None
        names.update(map(printable, users))
    return names
