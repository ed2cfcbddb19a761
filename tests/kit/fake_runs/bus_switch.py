"""What a host does by itself while the cluster bus turns TLS on or off: `follow_bus.sh` and `renew_bus.sh`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from tests.kit.fake_cluster.commands import execute, words
from tests.kit.fake_cluster.session import Session
from tests.kit.fake_runs.hosts import Hosts

from shardwright.model.seat import Seat
from shardwright.server.pending_settings import BUS_WATCH_SECONDS, BusSwitch

LIMIT = "cluster-link-sendbuf-limit"


def follow_bus(hosts: Hosts, host: str, switch: BusSwitch, write_files: Callable[[], object]) -> None:
    """Once any server has switched, switch those of this host, and write its files."""
    servers = [hosts.processes[seat] for seat in switch.commands]
    own = [server for server in servers if server.seat.host == host]

    def stamp() -> object:
        return hosts.boots[host], [hosts.files.get(server.seat) for server in own]

    armed, deadline = stamp(), hosts.clock.now() + BUS_WATCH_SECONDS

    def goes_on() -> bool:
        if stamp() != armed or hosts.clock.now() > deadline:
            return False
        if not any(server.running and server.settings["tls-cluster"] == switch.value for server in servers):
            return True
        for server in own:
            if server.running and server.settings["tls-cluster"] != switch.value:
                for command in switch.commands[server.seat]:
                    execute(server, Session(logged_in=True), [*words(command)])
        write_files()
        return False

    hosts.clock.every(0.5, goes_on)


def renew_bus(hosts: Hosts, host: str, limits: Mapping[Seat, str]) -> None:
    for server in hosts.processes_on(host):
        if server.seat in limits:
            server.settings[LIMIT] = "1"
            hosts.clock.after(0.25, partial(server.settings.update, {LIMIT: limits[server.seat]}))
    hosts.clock.sleep(0.25)
