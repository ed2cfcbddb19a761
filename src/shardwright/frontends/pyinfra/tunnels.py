"""Connects to servers through pyinfra's ssh connections, for networks in which only ssh reaches the hosts.

Needs `AllowTcpForwarding` on the hosts, which is sshd's default. A channel shares the window of its ssh connection and
closes with it. Servers on the control machine itself (``@local``) are reached by plain TCP.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import Any

from pyinfra.api.state import State

from shardwright.app.hosts.hosts_over_ssh import forwarded
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat

Connect = Callable[[Seat, Endpoint, float], socket.socket]


def through_ssh(state: State) -> Connect:
    """Returns the function with which `RespTransport` opens connections.

    That function raises `OSError` if the host or its server can't be reached.
    """

    def connect(seat: Seat, endpoint: Endpoint, timeout: float) -> socket.socket:
        host = next((h for h in state.inventory if h.data.get("shardwright_host") == seat.host), None)
        client: Any = getattr(host.connector, "client", None) if host is not None else None
        if client is None:
            return socket.create_connection((endpoint.host, endpoint.port), timeout)
        transport = client.get_transport()
        if transport is None or not transport.is_active():
            raise ConnectionError(f"the ssh connection to {seat.host} is gone")
        return forwarded(transport, seat.host, endpoint, timeout)

    return connect
