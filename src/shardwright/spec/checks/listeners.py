"""Checks the settings that say where servers listen: `bind`, and those of the Unix socket.

`setting_paths` checks the form of the socket's path.
"""

from __future__ import annotations

import re
from ipaddress import IPv6Address, ip_address

from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import ports_of
from shardwright.spec.model import PORT
from shardwright.spec.model.listeners import SOCKET_SETTINGS, Listener, Listeners

MOST_ADDRESSES = 16
"""A server does not start with more."""
LONGEST_SOCKET_PATH = 107
"""In bytes: `sun_path` of unix(7), without its NUL."""
_GROUP = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,31}")


def settle(draft: Draft) -> None:
    """Drops the settings that would have no effect, with a warning. Must run before all checks."""
    if draft.on_kubernetes:
        _drop(draft, "bind", "a pod listens on all its addresses; kubernetes.networkPolicy says who may connect")
        for name in SOCKET_SETTINGS:
            _drop(draft, name, "no application could reach a socket in the pod; clients use its Service")
    elif not _setting(draft, "unixsocket")[1]:
        for name in SOCKET_SETTINGS:
            _drop(draft, name, "there is no socket without a path in unixsocket")


def check(draft: Draft) -> None:
    """Adds every problem with these settings to `draft`."""
    _bind(draft)
    _socket(draft)


def listeners_of(draft: Draft) -> Listeners:
    """The valid addresses of `bind`."""
    words = _setting(draft, "bind")[1].split()
    return Listeners(tuple(Listener.parse(word) for word in words if not _flaw(word)))


def _setting(draft: Draft, name: str) -> tuple[str, str]:
    """The name of a setting as it is written, and its value; both are empty if it is not there."""
    settings: dict[str, str] = draft.sections.get("settings") or {}
    return next(((key, value) for key, value in settings.items() if key.lower() == name), ("", ""))


def _drop(draft: Draft, name: str, reason: str) -> None:
    key, _ = _setting(draft, name)
    if key:
        draft.warn("setting-ignored", ("settings", key), f"{name}, which has no effect", f"no {name}", reason)
        del draft.sections["settings"][key]


def _bind(draft: Draft) -> None:
    key, value = _setting(draft, "bind")
    at = ("settings", key)
    for word in value.split():
        if hint := _flaw(word):
            draft.refuse("setting-value", at, repr(word[:80]), "IP addresses, localhost, * or ::*", hint)
            return
    listeners = listeners_of(draft)
    if not listeners.further or not draft.hosts:
        return
    addresses = [host.address for _, host in draft.hosts]
    count = max(len(listeners.on(address)) for address in addresses)
    if count > MOST_ADDRESSES:
        found = f"{count} addresses, with that of the host"
        draft.refuse("setting-value", at, found, f"at most {MOST_ADDRESSES}", 'write  bind: "*"  for all addresses')
    on_loopback = ip_address(addresses[0]).is_loopback
    if on_loopback and listeners.beyond_loopback and not draft.standalone:
        found = f"{value[:80]}, but clients on other machines will be sent to {addresses[0]}"
        hint = "write the host's address on the network as its address, and 127.0.0.1 under bind"
        draft.warn("address-loopback", at, found, "an address that all clients reach", hint)
    # In redis.conf, this line would keep all other machines out.
    if not on_loopback and not listeners.beyond_loopback and draft.standalone:
        found = f"only loopback, but the server also listens on its host's address, {addresses[0]}"
        hint = (
            f"for loopback alone, give the host  address: 127.0.0.1, connect: {draft.hosts[0][1].connect}  and write  "
            f"transport: ssh;  for both, add {addresses[0]} to bind"
        )
        draft.warn("address-loopback", at, found, "a host whose address is loopback, too", hint)


def _flaw(word: str) -> str:
    """Why a server can't listen on this word of `bind`, as a hint; empty if it can."""
    try:
        ip = Listener.parse(word).ip
    except ValueError:
        return "separate addresses by blanks, without ports or masks; for a name, write what `getent ahosts` says"
    if ip.is_multicast:
        return "no client can connect to a multicast address; remove it"
    if isinstance(ip, IPv6Address) and ip.ipv4_mapped:
        return f"write {ip.ipv4_mapped}"
    if isinstance(ip, IPv6Address) and (ip.scope_id or ip.is_link_local):
        return "to listen on link-local addresses, write ::*"
    return ""


def _socket(draft: Draft) -> None:
    key, path = _setting(draft, "unixsocket")
    port = max((port for _, host in draft.hosts for port in ports_of(draft, host)), default=0)
    length = len(path.replace(PORT, str(port)))
    if length > LONGEST_SOCKET_PATH:
        found, wanted = f"a path of {length} characters", f"at most {LONGEST_SOCKET_PATH}, the limit of Linux"
        draft.refuse("setting-value", ("settings", key), found, wanted, "write one like /run/redis/{port}.sock")
    key, group = _setting(draft, "unixsocketgroup")
    if group and not _GROUP.fullmatch(group):
        hint = "write it as `getent group` shows it, such as www-data; the server takes no number"
        draft.refuse("setting-value", ("settings", key), repr(group[:80]), "the name of a group", hint)
