"""Completes the spec of a layout with users, modules and TLS, and refuses whatever would be lost on the way."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import ip_address

from shardwright.app.adopt.adopted_spec import AdoptedSpec, gravest_first, open_finding
from shardwright.app.adopt.details import Details
from shardwright.app.adopt.host_settings import with_host_settings, without_host_settings
from shardwright.app.adopt.look import Found
from shardwright.app.adopt.losses import reserved_settings, settle, unknown_settings
from shardwright.app.adopt.modules import adopted_modules
from shardwright.app.adopt.tls import AdoptedTls, TlsClient, adopted_tls, without_tls
from shardwright.app.adopt.users import Access, AdoptedUsers, adopted_users
from shardwright.model.auth_state import DEFAULT
from shardwright.model.loss import Loss
from shardwright.model.report import Finding
from shardwright.model.secret import Secret
from shardwright.spec.model import ClusterSpec, Mode


@dataclass(frozen=True, slots=True)
class WholeSpec:
    """All that `adopt` writes.

    Attributes:
        adoption: the spec without its users, and all findings.
        users: the users, as fields of cluster.yml.
        files: the content of the files that cluster.yml names, by their paths from its directory.
        keys: the private keys that the user must copy, as (from, to).
        system: whether the servers have their configuration in /etc.
    """

    adoption: AdoptedSpec
    users: AdoptedUsers
    files: Mapping[str, Secret] = field(repr=False)
    keys: tuple[tuple[str, str], ...] = ()
    system: bool = False


def on_hosts(
    found: Found,
    access: Access,
    client: TlsClient | None,
    drop: Collection[str],
    owners: Collection[str] = (),
    socket_modes: Collection[str] = (),
) -> WholeSpec:
    """Complete the spec for servers that stay on their hosts.

    `drop` names the losses that the user accepts. For `owners` and `socket_modes`, see `with_host_settings`.

    Raises:
        PlanError: ``adopt-would-drop``, or the errors of `adopted_users` and `adopted_tls`.
    """
    details = found.details
    spec = _behind_nat(found.adoption.spec, details)
    tls = adopted_tls(spec, details, client) if client else AdoptedTls(spec, (*without_tls(details),))
    spec, notes = with_host_settings(tls.spec, details, owners, socket_modes)
    users = _users(found, access)
    # We came by loopback, but other machines reach the servers, too.
    if users.open and not spec.security.open and spec.listeners.beyond_loopback:
        spec = replace(spec, security=replace(spec.security, open=True))
        notes.append(open_finding(spec))
    whole = _whole(found, spec, users, (*tls.notes, *notes), drop)
    return replace(
        whole,
        files={**whole.files, **{path: Secret(text) for path, text in tls.files.items()}},
        keys=tls.keys,
        system=all(server.config_file.startswith("/etc/") for server in details.values()),
    )


def in_pods(found: Found, access: Access, drop: Collection[str]) -> WholeSpec:
    """Like `on_hosts`, for a cluster whose data moves to new pods."""
    users = _users(found, access)
    if users.open and users.entries and access.login is None:
        users = AdoptedUsers(notes=[*_beside_open_default(users)], open=True)
    spec, losses = without_host_settings(found.adoption.spec, found.details)
    return _whole(found, spec, users, (*without_tls(found.details), *losses), drop)


def _users(found: Found, access: Access) -> AdoptedUsers:
    spec = found.adoption.spec
    product, with_sentinels = spec.engine.product.value, spec.mode is Mode.SENTINEL
    return adopted_users(found.details, found.sentinel_users, access, product, with_sentinels=with_sentinels)


def _beside_open_default(users: AdoptedUsers) -> Iterator[Loss]:
    """Pods can have users and rules only if `default` has a password."""
    yield from (note for note in users.notes if isinstance(note, Loss))
    remedy = "give the user default a password; pods need one for that"
    for name, entry in users.entries.items():
        if name == DEFAULT:
            yield Loss(f"user:{name}", "commands that are renamed, or denied to the user default", remedy)
        elif "hashes" in entry:
            yield Loss(f"user:{name}", f"the user {name}", remedy)


def _whole(
    found: Found, spec: ClusterSpec, users: AdoptedUsers, earlier: Iterable[Loss | Finding], drop: Collection[str]
) -> WholeSpec:
    views, details = found.views, found.details
    modules = adopted_modules(views, details)
    notes = [
        *users.notes,
        *modules.losses,
        *found.adoption.losses,
        *earlier,
        *reserved_settings(views, details),
        *unknown_settings(views, details, modules.settings),
        *found.adoption.findings,
    ]
    dropped = settle([note for note in notes if isinstance(note, Loss)], drop)
    findings = gravest_first((*dropped, *(note for note in notes if isinstance(note, Finding))))
    is_open = users.open and (spec.security.open or bool(users.entries))
    spec = replace(spec, modules=modules.modules, security=replace(spec.security, open=is_open))
    return WholeSpec(AdoptedSpec(spec, findings), users, users.files)


def _behind_nat(spec: ClusterSpec, details: Details) -> ClusterSpec:
    """Give hosts the address that they have themselves, and announce the one that we dialled.

    Containers of several hosts often have the same address. Then it is not that of the host, and nothing changes.
    """
    own = {seat.host: server.own_address for seat, server in details.items()}
    if len({*own.values()}) < len(own) or len(own) < len({(s.host, one.own_address) for s, one in details.items()}):
        return spec
    hosts = []
    for host in spec.hosts:
        address = own.get(host.address) or host.address
        is_local = ip_address(host.address).is_loopback or ip_address(address).is_loopback
        is_translated = address != host.address and not is_local
        hosts.append(replace(host, address=address, announce=host.address) if is_translated else host)
    return replace(spec, hosts=tuple(hosts))
