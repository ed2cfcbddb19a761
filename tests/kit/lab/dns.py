"""`NameServer`: a DNS server on the lab's bridge. Only the commands that it wraps ask it, and they ask no other."""

from __future__ import annotations

import socket
import socketserver
import struct
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from tests.kit.lab.lab import Lab

_HEADER, _TYPE_A = 12, b"\0\1"


class NameServer:
    """Serves `records`, IPv4 addresses by name, while it is open as a context. Other names do not exist."""

    def __init__(self, lab: Lab, directory: Path) -> None:
        self.records: dict[str, list[str]] = {}
        address = lab.hosts[0].machine.network.gateway
        self._resolver = directory / "resolv.conf"
        self._resolver.write_text(f"nameserver {address}\n")
        self._server = socketserver.UDPServer((address, 53), self._answer)

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def command(self, words: Sequence[str]) -> list[str]:
        """The command line that runs `words` with a resolv.conf of its own."""
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        return ["unshare", "--mount", "--propagation", "slave", "sh", "-c", script, str(self._resolver), *words]

    def _answer(self, request: tuple[bytes, socket.socket], client: tuple[str, int], _: object) -> None:
        """RFC 1035, section 4.1."""
        query, stream = request
        labels, at = [], _HEADER
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode().lower())
            at += 1 + length
        known = self.records.get(".".join(labels))
        addresses = known if known and query[at + 1 : at + 3] == _TYPE_A else []
        header = query[:2] + struct.pack("!5H", 0x8580 if known else 0x8583, 1, len(addresses), 0, 0)
        rows = (struct.pack("!3HIH", 0xC000 + _HEADER, 1, 1, 0, 4) + socket.inet_aton(one) for one in addresses)
        stream.sendto(header + query[_HEADER : at + 5] + b"".join(rows), client)
