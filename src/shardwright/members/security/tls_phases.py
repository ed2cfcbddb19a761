"""Plans a live change of ports and TLS: compares what running servers use with their configuration files. Pure.

It needs no restart. A link between two servers stays as it is until it is closed. So all servers start to encrypt new
links at the same moment, and close the old links after that.

A new port opens before anything else changes, and an old port closes last. So clients always find an open port.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from shardwright.errors import PlanError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.security_steps import ChangeTls
from shardwright.model.wording import count
from shardwright.server.temporary_settings import CLOSING_LINKS

LIMIT = 30.0
LINKS_LIMIT = 120.0
"""Redis 7.0 learns a peer's new port within half of cluster-node-timeout."""
AUTH, TRUSTED = "tls-auth-clients", "tls-ca-cert-file"
LINKS, CLOSING = CLOSING_LINKS.pair
"""With this limit, a server closes all its cluster bus links ten times a second. It is set only for a moment."""
OPTIONS = {"tls-auth-clients-user": "off", "tls-expected-peer-name": "", "tls-auto-reload-interval": "0"}
"""Settings that only some versions know, with their values if the file has none. Each server is asked which it knows.
Servers must not reload certificates by themselves: that could undo a newer ``CONFIG SET``."""
BUS_PROTECTED = "cluster-bus-port-protected-mode"
"""Newer versions of Redis refuse a cluster bus without TLS while this is on."""
FILES = (TRUSTED, "tls-cert-file", "tls-key-file")
SET_LIVE = ("port", "tls-port", "tls-cluster", "tls-replication", *FILES, AUTH, *OPTIONS, BUS_PROTECTED)
"""Settings for ports and encryption. They are changed live and never need a restart."""

RENEW = "renew the links of the cluster bus"
ANNOUNCED = "cluster-announce-port"

Settings = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Change:
    """One server whose ports or links may have to change.

    Attributes:
        seat: the server.
        runs: the settings that it has now.
        wants: the settings in its configuration file.
        bus_port: its cluster bus port; 0 if it has none.
        copies: the port of its primary that it replicates from; 0 for a primary.
    """

    seat: Seat
    runs: Settings
    wants: Settings
    bus_port: int
    copies: int = 0

    def opens(self, port: str) -> bool:
        """Whether the server has to open `port`, which is "port" or "tls-port"."""
        return _number(self.runs, port) == 0 != _number(self.wants, port)

    def closes(self, port: str) -> bool:
        """Whether the server has to close `port`, which is "port" or "tls-port"."""
        return _number(self.runs, port) != 0 == _number(self.wants, port)

    @property
    def encrypts(self) -> bool:
        """Whether the server has to start encrypting its links."""
        return any(self.wants.get(name) == "yes" != self.runs.get(name) for name in ("tls-replication", "tls-cluster"))

    @property
    def decrypts(self) -> bool:
        """Whether the server has to stop encrypting its links, or to close a port that an interrupted run has opened."""
        return (_encrypted(self.runs) and not _encrypted(self.wants)) or self.closes("tls-port")

    @property
    def asks(self) -> bool:
        """Whether `tls-auth-clients` has to change: which clients must present a certificate."""
        both = _number(self.runs, "tls-port") and _number(self.wants, "tls-port")
        return bool(both) and self.runs.get(AUTH) != self.wants.get(AUTH)

    @property
    def trusts(self) -> bool:
        """Whether the server has to trust other CAs than now."""
        both = _number(self.runs, "tls-port") and _number(self.wants, "tls-port")
        return bool(both) and self.runs.get(TRUSTED) != self.wants.get(TRUSTED)

    @property
    def options(self) -> Settings:
        """The `OPTIONS` that the server knows and has to change."""
        wanted = {name: self.wants.get(name, unset) for name, unset in OPTIONS.items()}
        return {name: value for name, value in wanted.items() if self.runs.get(name, value) != value}

    @property
    def unknown(self) -> tuple[str, ...]:
        """The settings in its file that the server does not know. It would not start with that file."""
        return tuple(name for name in ("tls-port", *OPTIONS) if name in self.wants and name not in self.runs)

    @property
    def renews(self) -> bool:
        """Whether an interrupted run left the server in the state in which it keeps closing its links."""
        return self.runs.get(LINKS) == CLOSING != self.wants.get(LINKS)


def tls_phases(changes: Sequence[Change]) -> tuple[Phase, ...]:
    """The phases that bring the servers to the settings in their files. Skips what an interrupted run already did."""
    known = (
        *_together("keep the links of the cluster bus", changes, lambda c: c.renews, _keep_links),
        *_one_first("trust the CAs of cluster.yml", Until.CONFIGURED, changes, lambda c: c.trusts, _trust),
        *_one_first("change who must show a certificate", Until.CONFIGURED, changes, lambda c: c.asks, _ask_clients),
        *_one_first("change the options of TLS", Until.CONFIGURED, changes, lambda c: bool(c.options), _options),
    )
    ports = (
        *_one_first("open the port for TLS", Until.SERVED, changes, lambda c: c.opens("tls-port"), _open_tls),
        *_one_first("open the client port", Until.CONFIGURED, changes, lambda c: c.opens("port"), _open_plain),
        *_together("encrypt the links between servers", changes, lambda c: c.encrypts, _encrypt),
        *_together("stop encrypting, and close the port for TLS", changes, lambda c: c.decrypts, _decrypt),
        *_one_first("close the client port", Until.CONFIGURED, changes, lambda c: c.closes("port"), _close_plain),
    )
    return (*known, *ports, *(_renewing(changes) if ports or _has_old_links(changes) else ()))


def from_old_file(change: Change) -> tuple[Settings, ...]:
    """The settings that switch the bus of this server, in their order, even if it has restarted since the plan."""
    return (_open_tls(change), _encrypt(change)) if change.encrypts else (_decrypt(change),)


def _has_old_links(changes: Iterable[Change]) -> bool:
    """Whether a replica still replicates from a port that its primary no longer uses for that."""
    ports = {_number(c.wants, "tls-port" if _encrypted(c.wants) else "port") for c in changes}
    return any(c.copies and c.copies not in ports for c in changes)


def refuse_unknown_settings(changes: Iterable[Change]) -> None:
    """Reject a configuration that running servers could not start with.

    Raises:
        PlanError: ``tls-unsupported``.
    """
    if lacking := [change for change in changes if change.unknown]:
        names = sorted({name for change in lacking for name in change.unknown})
        more = f" and {count(len(lacking) - 1, 'more server')}" if lacking[1:] else ""
        text = f"tls in cluster.yml needs {' and '.join(names)}, which is unknown to {lacking[0].seat}{more}"
        hint = "undo the change to tls, and deploy an engine that has this setting first"
        raise PlanError("tls-unsupported", text, hint=hint)


def port_hazards(changes: Iterable[Change], clients: Mapping[Seat, int]) -> tuple[Hazard, ...]:
    """The hazard of closing ports that clients still use.

    Args:
        changes: the changes of all servers.
        clients: how many clients are connected to the port that would close, by server.
    """
    using = {c.seat: n for c in changes if (c.closes("port") or c.closes("tls-port")) and (n := clients.get(c.seat, 0))}
    if not using:
        return ()
    kind = "without TLS" if any(c.closes("port") for c in changes) else "with TLS"
    text = (
        f"{count(sum(using.values()), 'client')} of {count(len(using), 'server')} still use the port {kind}, which would be "
        "closed: they can't connect again"
    )
    return (Hazard(HazardKind.CLOSES_USED_PORT, str(min(using)), text),)


def _one_first(
    name: str,
    until: Until,
    changes: Sequence[Change],
    wanted: Callable[[Change], bool],
    settings: Callable[[Change], Settings],
) -> Iterator[Phase]:
    """The change `name`, first on one server and then on the others."""
    steps = [ChangeTls(c.seat, name, tuple(settings(c).items())) for c in changes if wanted(c)]
    for part, where in ((steps[:1], " on one server"), (steps[1:], "")):
        if part:
            yield Phase(f"{name}{where}", tuple(part), until, LIMIT)


def _renewing(changes: Sequence[Change]) -> Iterator[Phase]:
    """Close all cluster bus links. The servers reconnect at once and learn each other's new ports that way."""
    if steps := tuple(ChangeTls(c.seat, RENEW, ((LINKS, CLOSING),), temporary=True) for c in changes if c.bus_port):
        yield Phase(RENEW, steps, Until.LINKED, LINKS_LIMIT)


def _together(
    name: str, changes: Sequence[Change], wanted: Callable[[Change], bool], settings: Callable[[Change], Settings]
) -> Iterator[Phase]:
    """The change `name`, on all servers at once."""
    if steps := tuple(ChangeTls(c.seat, name, tuple(settings(c).items())) for c in changes if wanted(c)):
        yield Phase(name, steps, Until.CONFIGURED, LIMIT)


def _open_tls(change: Change) -> Settings:
    """Open the TLS port, but don't announce it yet.

    Peers learn it when links get encrypted, and that makes them reconnect.
    """
    # Once servers encrypt their links, they derive the bus port from another client port.
    hidden = {"cluster-announce-tls-port": change.runs["port"], "cluster-announce-bus-port": str(change.bus_port)}
    files = {name: change.wants[name] for name in (*FILES, AUTH)}
    return {**files, **(hidden if change.bus_port else {}), "tls-port": change.wants["tls-port"]}


def _encrypt(change: Change) -> Settings:
    bus = (
        {"tls-cluster": "yes", "cluster-announce-tls-port": "0", **_protection(change, "yes")}
        if change.bus_port
        else {}
    )
    return {"tls-replication": "yes", **bus, **_told(change)}


def _decrypt(change: Change) -> Settings:
    announced = {"cluster-announce-bus-port": "0", "cluster-announce-tls-port": "0"}
    bus = {"tls-cluster": "no", **announced, **_protection(change, "no")} if change.bus_port else {}
    return {"tls-replication": "no", **bus, "tls-port": "0", **_told(change)}


def _protection(change: Change, value: str) -> Settings:
    return {BUS_PROTECTED: value} if BUS_PROTECTED in change.runs else {}


def _options(change: Change) -> Settings:
    return change.options


def _told(change: Change) -> Settings:
    """A cluster member announces its current ports only after a change of this setting.

    The change is undone at once.
    """
    return (
        {ANNOUNCED: change.runs["port"] if change.closes("port") else change.wants["port"]} if change.bus_port else {}
    )


def _keep_links(change: Change) -> Settings:
    return {LINKS: change.wants.get(LINKS, "0")}


def _trust(change: Change) -> Settings:
    return {TRUSTED: change.wants[TRUSTED]}


def _ask_clients(change: Change) -> Settings:
    return {AUTH: change.wants[AUTH]}


def _open_plain(change: Change) -> Settings:
    return {"port": change.wants["port"], **_told(change)}


def _close_plain(change: Change) -> Settings:
    return {"port": "0", **_told(change)}


def _number(settings: Settings, name: str) -> int:
    return int(settings.get(name) or "0")


def _encrypted(settings: Settings) -> bool:
    return settings.get("tls-replication", "no") == "yes"
