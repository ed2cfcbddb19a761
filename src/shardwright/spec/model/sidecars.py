"""Programs that run beside the servers: values of the sections `exporter` and `haproxy`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

EXPORTER = "/usr/bin/prometheus-redis-exporter"
HAPROXY = "/usr/sbin/haproxy"
IDLE_SECONDS = 86_400
PACKAGES = {EXPORTER: "prometheus-redis-exporter", HAPROXY: "haproxy"}
"""The Debian packages of programs."""
IMAGES = {
    "exporter": ("oliver006/redis_exporter:alpine", "/redis_exporter"),
    "haproxy": ("haproxy:lts", "/usr/local/sbin/haproxy"),
}
"""For each program: an official image that includes a shell, and the program's path in it."""


class Listen(StrEnum):
    """Who can reach a program: only its own host (`LOOPBACK`), or all that reach the host's address (`HOST`)."""

    LOOPBACK = "loopback"
    HOST = "host"


@dataclass(frozen=True, slots=True)
class Sidecar:
    """A program that runs beside each server.

    Attributes:
        listen: on which address it listens.
        port_offset: its port minus the client port of its server.
        program: its path on the hosts, or in its image.
        image: its image; empty on hosts.
        timeout: seconds after which a proxy closes an idle connection; 0 for never.
        read_port_offset: like `port_offset`, for a second proxy that leads to replicas; 0 for none.
    """

    listen: Listen
    port_offset: int
    program: str
    image: str = ""
    timeout: int = IDLE_SECONDS
    read_port_offset: int = 0

    def address(self, host: str) -> str:
        """The IP address that it listens on. `host` is the address of its host."""
        return host if self.listen is Listen.HOST else "::1" if ":" in host else "127.0.0.1"
