"""`Process`: a program that a platform runs on a seat, such as a server or a Sentinel. A seat may have several.

The mode defines the files, ports, readiness and stop time of a process. The platform decides where its files are, and
makes a systemd unit or a container of it. Files contain paths that only the platform knows, so the mode renders them
last: `ProcessFile.render` gets the `Home` of the process.

A platform never asks which mode it runs. What differs between modes, the server's process states in its `Needs`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from shardwright.model.seat import Seat

SERVER = "server"
"""Name of the process that holds the data. Modes address and restart it by the name of its seat."""


@dataclass(frozen=True, slots=True)
class Home:
    """The paths, ports and addresses that a platform gives to one process, for use in its files.

    Attributes:
        seat: name of the seat.
        address: IP address or host name to listen on.
        announce: the IP address that a NAT translates to `address`; empty without NAT.
        ports: purpose to TCP port.
        data: persistent directory that belongs to the process.
        pidfile: path of the pidfile that it writes.
        log: path of its log file; empty if the platform collects its output.
        notify: whether it tells systemd when it is ready.
        hostname: host name that it announces to clients; empty for none.
        ca: path of the CA certificates that it trusts; empty without TLS.
        certificate: path of its certificate; empty without TLS.
        certificate_digest: changes with that certificate; empty if the platform restarts processes for a new one.
        key: path of the certificate's key; empty if it is in the same file.
        dns_only: whether its certificate lacks `address`.
        peers: host and client port of the server on each seat, by the name of the seat.
        zone: the zone of its host; empty if there is none, or if it can change.
        version: the version of the engine that reads its files; empty if it is unknown.
        lacked_rules: ACL rules that must stay out of its files, whatever that version knows.
        host: the name of its host; empty in a pod.
    """

    seat: str
    address: str
    ports: Mapping[str, int]
    data: str
    pidfile: str
    log: str
    notify: bool
    hostname: str = ""
    ca: str = ""
    certificate: str = ""
    key: str = ""
    dns_only: bool = False
    peers: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    announce: str = ""
    certificate_digest: str = ""
    zone: str = ""
    version: str = ""
    lacked_rules: frozenset[str] = frozenset()
    host: str = ""

    def route(self, host: str) -> str:
        """The address to connect to for a server that announces `host`. A NAT may not lead back to its own host."""
        return self.address if host == self.announce else host


@dataclass(frozen=True, slots=True)
class ProcessFile:
    """A file that a process can read but not write.

    Attributes:
        name: extension of the file's name, without a dot; ``conf`` is the configuration.
        render: returns the text of the file.
        secret: whether it contains a password; it is then kept out of diffs and logs.
    """

    name: str
    render: Callable[[Home], str]
    secret: bool = False


@dataclass(frozen=True, slots=True)
class Reloads:
    """How a sidecar takes a new script without a restart: the platform runs it with the argument ``reload``.

    Attributes:
        restart_key: stands for all that only a restart can change. The script notes it after its own hash and a colon.
        earlier_script: the hash of an earlier release's script that is as good as the current one; empty if none is.
    """

    restart_key: str
    earlier_script: str = ""


@dataclass(frozen=True, slots=True)
class Watchers:
    """The processes beside the servers that elect their primary: Sentinels.

    A server's guard asks them before it starts and before it stops. They read their certificate only at their start.

    Attributes:
        primary_name: the name under which they know the primary.
        port_offset: port of a watcher minus the client port of its seat.
    """

    primary_name: str
    port_offset: int


@dataclass(frozen=True, slots=True)
class Needs:
    """What the servers need from a platform, beside their files and ports. It is the same on all seats.

    Attributes:
        watchers: their watchers; None if they have none.
        alone: whether there is only one server, so that its guard has nobody to ask.
        address_per_server: whether servers redirect clients to each other. Then each needs an address that clients
            reach, and announces it. Otherwise, one address may lead all clients to the primary.
        stable_names: whether servers must know each other by names, if the platform may give them new addresses.
        surplus_marked: whether the platform must mark a seat as leaving if it still runs, but is no longer declared.
        has_spares: whether there are more servers than are needed. Then a platform starts one that has neither peers nor
            slots in its files only on request.
    """

    watchers: Watchers | None = None
    alone: bool = False
    address_per_server: bool = False
    stable_names: bool = False
    surplus_marked: bool = False
    has_spares: bool = False


@dataclass(frozen=True, slots=True)
class Process:
    """One process of a seat.

    Attributes:
        name: its name, unique on the seat.
        program: ``server``, ``sentinel`` or another role; the platform finds the binary.
        ports: purpose to offset from the seat's client port: ``{"client": 0, "bus": 10_000}``.
        files: its files; the program is started with the first one.
        arguments: command line arguments after that file.
        ready: purpose of the port that it listens on when it is ready; unique among the processes of a machine.
        stop: seconds that it may take to stop after SIGTERM.
        keeps: directives that the process itself writes to its configuration. It runs on a copy of its first file, and
            each start adds these lines of the previous copy. So a later deploy neither undoes them nor reports them as
            drift.
        sidecar: whether it only accompanies the servers, as an exporter does. It has no data, and a deploy restarts it
            whenever its files differ. Its first file is a shell script that execs the program.
        reloads: for a sidecar that can keep its clients while it takes a new script.
        needs: what else it needs from the platform. Only a server has any.
    """

    name: str
    program: str
    ports: Mapping[str, int]
    files: tuple[ProcessFile, ...]
    arguments: tuple[str, ...] = ()
    ready: str = "client"
    stop: float = 30.0
    keeps: tuple[str, ...] = ()
    sidecar: bool = False
    needs: Needs = Needs()
    reloads: Callable[[Home], Reloads] | None = None

    @property
    def has_bus(self) -> bool:
        """Whether its peers connect to a bus port. If not, they use its client port."""
        return "bus" in self.ports


def server_of(processes: Mapping[Seat, Sequence[Process]]) -> Process:
    """The process of the servers, which is the same on all seats that have one."""
    return next(process for of_seat in processes.values() for process in of_seat if process.name == SERVER)


def seat_name(process: Seat) -> str:
    """The name of the seat that a process runs on; the reverse of `beside`."""
    return process.name.partition("/")[0]


def beside(seat: Seat, process: str) -> Seat:
    """The name of a process that is not the server of its seat: ``cache-1:6379/sentinel``."""
    return replace(seat, name=f"{seat.name}/{process}")
