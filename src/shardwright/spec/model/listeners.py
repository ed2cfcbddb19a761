"""`Listeners`: the addresses of the setting `bind`, and what they mean for one host.

A server always listens on its host's address, so one list serves all hosts. The list can't be passed on as it is: a
server does not start if two of its addresses overlap.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address

SOCKET_SETTINGS = ("unixsocket", "unixsocketperm", "unixsocketgroup")
_NAMES = {"*": "0.0.0.0", "::*": "::", "localhost": "127.0.0.1"}  # noqa: S104 - only if the user writes it


@dataclass(frozen=True, slots=True)
class Listener:
    """One address. If it is `optional`, a server also starts on a host that lacks it."""

    ip: IPv4Address | IPv6Address
    optional: bool = False

    @classmethod
    def parse(cls, word: str) -> Listener:
        """One word of `bind`, such as ``10.0.0.1``, ``*`` or ``-::1``.

        Raises:
            ValueError: it is no address.
        """
        name = word.removeprefix("-")
        return cls(ip_address(_NAMES.get(name.lower(), name)), optional=name != word)

    @property
    def may_come_late(self) -> bool:
        """Whether a host may get it after its servers have started, as with the bridge of Docker."""
        return self.optional and not self.ip.is_loopback and not self.ip.is_unspecified

    def __str__(self) -> str:
        return f"-{self.ip}" if self.optional else str(self.ip)


@dataclass(frozen=True, slots=True)
class Listeners:
    """The addresses on which servers and Sentinels listen beside that of their host."""

    further: tuple[Listener, ...] = ()

    @classmethod
    def parse(cls, text: str) -> Listeners:
        """The value of `bind`.

        Raises:
            ValueError: a word is no address.
        """
        return cls(tuple(map(Listener.parse, text.split())))

    @property
    def beyond_loopback(self) -> bool:
        """Whether other machines may reach one of them."""
        return any(not one.ip.is_loopback for one in self.further)

    def on(self, address: str) -> tuple[Listener, ...]:
        """All listeners of the host with this IP address. The first one is that address, or its wildcard."""
        wildcards = {one.ip.version: one.ip for one in self.further if one.ip.is_unspecified}
        optional: dict[IPv4Address | IPv6Address, bool] = {}
        # Sorted, so that another order in cluster.yml restarts nothing.
        for one in (Listener(ip_address(address)), *sorted(self.further, key=lambda one: str(one.ip))):
            ip = wildcards.get(one.ip.version, one.ip)
            optional[ip] = optional.get(ip, True) and one.optional
        return tuple(Listener(ip, is_optional) for ip, is_optional in optional.items())

    def words(self, address: str) -> tuple[str, ...]:
        """The arguments of `bind` in a configuration file. Without further addresses, `address` may be a name."""
        return tuple(map(str, self.on(address))) if self.further else (address,)

    @property
    def destinations(self) -> tuple[str, ...]:
        """The addresses to which clients may connect. Of a wildcard, only its loopback address is known."""
        addresses = []
        for one in self.further:
            loopback = "127.0.0.1" if one.ip.version == 4 else "::1"
            addresses.append(loopback if one.ip.is_unspecified else str(one.ip))
        return tuple(dict.fromkeys(addresses))


def covers(listeners: Iterable[Listener], address: str) -> bool:
    """Whether clients of this IP address reach one of the listeners."""
    ip = ip_address(address)
    return any(one.ip == ip or (one.ip.is_unspecified and one.ip.version == ip.version) for one in listeners)
