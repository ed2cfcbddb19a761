"""`Relay`: a throw-away server on this machine that replicates one primary of the source.

Keys are read from the relay, so the source only serves one more replica. The relay lacks the commands that empty or
swap databases. So it never shows their effect, which an import would copy before it has seen their cause.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path

from shardwright.adapters.resp import RespTransport
from shardwright.adapters.socket_directory import open_socket, socket_directory
from shardwright.backups.control.local_server import local_server
from shardwright.backups.control.snapshot_server import MOST_BYTES, OTHER_SERVER, SEAT
from shardwright.engines.listpack_fault import loading_hint
from shardwright.errors import ApplyError, PlanError, ShardwrightError
from shardwright.imports.control.replication_link import ReplicationLink
from shardwright.imports.control.source import Source
from shardwright.imports.control.source_access import SECONDS, SourceAccess
from shardwright.imports.control.source_shards import SourceShard, source_changed
from shardwright.members.replication.control.read_info import read_info
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module
from shardwright.model.wire import ReplyError, Silence
from shardwright.server.commands import WHOLE_DATABASES
from shardwright.server.error_replies import is_unavailable

_SETTINGS = {
    "port": "0",
    "unixsocketperm": "600",
    "databases": "10000",
    "save": "",
    "appendonly": "no",
    "replica-priority": "0",
    "replica-announced": "no",
    "repl-diskless-load": "on-empty-db",
    "repl-timeout": "2000000",  # the link has its own limit, and the import may not read changes for hours
    "repl-backlog-size": "1000gb",  # until the import reads the changes; only what is used is allocated
    "client-output-buffer-limit": "replica 0 0 0",
    "client-query-buffer-limit": "1000gb",
    "proto-max-bulk-len": "1000gb",
    **{f"rename-command {name}": "" for name in WHOLE_DATABASES},
}


def require_replication(access: SourceAccess, primaries: Sequence[Seat]) -> None:
    """Raise ``source-refuses-replication`` if that can be known without a relay. The question changes nothing."""
    for seat, answer in access.send(primaries, ("REPLCONF",)).items():
        if not isinstance(answer, Silence) and isinstance(answer[0], ReplyError) and is_unavailable(answer[0].message):
            raise _refuses_replication(seat, answer[0].message)


def _refuses_replication(seat: Seat, words: str) -> PlanError:
    """Return the error for a primary that does not allow replication."""
    hint = (
        "give the user the rights +psync +replconf. Or stop all clients that write, and copy by SCAN:  "
        "--writers-stopped"
    )
    return PlanError("source-refuses-replication", f"the source {seat} refuses replication: {words}", hint=hint)


class Relay:
    """The relay of one shard. It runs until `close`, or until this process ends.

    Attributes:
        shard: what it replicates.
        link: its connection to the primary.
        source: reads its keys.
    """

    def __init__(self, access: SourceAccess, shard: SourceShard, program: Path, modules: Sequence[Module]) -> None:
        self.shard, primary = shard, shard.primary
        with ExitStack() as running:
            directory = running.enter_context(socket_directory("socket"))
            self._path = directory / "socket"
            link = ReplicationLink(lambda: access.connect(primary, access.endpoint(primary), SECONDS), access.login)
            self.link = running.enter_context(closing(link))
            settings = {
                **_SETTINGS,
                "unixsocket": str(self._path),
                "dir": str(directory),
                "replicaof": f"127.0.0.1 {link.port}",
                "masterauth": link.token.reveal(),
            }
            self._server = running.enter_context(local_server(program, directory, settings, modules))
            transport = running.enter_context(closing(RespTransport(self, connect=self.connect, most_bytes=MOST_BYTES)))
            self._running = running.pop_all()
        self.source = Source(str(primary), transport, SEAT, shard.slots, changing=True, failed=self.failed)

    def close(self) -> None:
        """Stop the relay, and disconnect from the primary."""
        self._running.close()

    def endpoint(self, _: Seat) -> Endpoint:
        """See `ports.Addresses`. The relay has no address, only a socket, which `connect` opens."""
        return Endpoint("127.0.0.1", 0, 0)

    def connect(self, _: Seat, __: Endpoint, timeout: float) -> socket.socket:
        """Open a stream to the relay."""
        return open_socket(self._path, timeout)

    def loading(self) -> int | None:
        """Return a number that grows while the snapshot arrives and loads; None once it is loaded.

        For errors, see `require_link`.
        """
        self.require_link()
        info = read_info(self.source.transport, [SEAT], "replication", "persistence", timeout=SECONDS).get(SEAT, {})
        if info.get("master_link_status") == "up":
            return None
        return self.link.received + int(info.get("loading_loaded_bytes", "0"))

    def require_link(self) -> None:
        """Raise ``source-refuses-replication``, ``relay-failed`` or ``source-changed`` if it can't follow any more."""
        if self.link.refusal:
            raise _refuses_replication(self.shard.primary, self.link.refusal)
        if self._server.ended:
            raise self.failed(f"the relay of {self.shard.primary} has ended")
        if self.link.fault:
            raise source_changed(f"{self.shard.primary}: {self.link.fault}{self._last_words()}")

    def failed(self, text: str) -> ShardwrightError:
        """Return the error for a relay that does not work."""
        hint = "this machine needs memory for all data of the source, and the source's engine and modules"
        words = self._last_words()
        return ApplyError("relay-failed", f"{text}{words}", hint=loading_hint(words, hint, OTHER_SERVER))

    def _last_words(self) -> str:
        said = self._server.last_words()
        return f"; the relay on this machine says: {said}" if said else ""
