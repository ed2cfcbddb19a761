"""The package repositories of the engines' makers: where they are, and which keys sign them.

Sources: Redis's installation pages for APT and RPM (redis/docs), Valkey's publishing scripts
(valkey-io/valkey-release-automation), and for Valkey's fingerprint Dockerfile-pkg.template of valkey-io/valkey-container.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType


@dataclass(frozen=True, slots=True)
class Layout:
    """The part of a maker's site for one package manager. `path` and `key` are relative to the site."""

    path: str
    key: str
    fingerprints: tuple[str, ...]
    suite: str = ""


@dataclass(frozen=True, slots=True)
class Maker:
    """The site of a maker."""

    site: str
    apt: Layout
    dnf: Layout


_VALKEY_KEYS = ("8A7E329444EBA7A083C8B884568774152429690D",)
MAKERS: Mapping[str, Maker] = MappingProxyType(
    {
        "redis": Maker(
            site="https://packages.redis.io",
            apt=Layout("deb", "keys/deb", ("7D18B3118601AE8E7164060C1DAFBC586C45B649",)),
            dnf=Layout("rpm/rockylinux{major}", "keys/rpm", ("5DAA5A7FCE7450B903D32E3729433865E9392AB4",)),
        ),
        "valkey": Maker(
            site="https://download.valkey.io/packaging",
            apt=Layout("valkey-{series}/deb/{system}", "GPG-KEY-valkey.asc", _VALKEY_KEYS, suite="$(ARCH)/"),
            dnf=Layout("valkey-{series}/rpm/{system}/$basearch", "GPG-KEY-valkey.asc", _VALKEY_KEYS),
        ),
    }
)
REVOKED = frozenset({"54318FA4052D1E61A6B6F7BB5F4349D6BF53AA0C"})
"""Redis says that its former key is compromised. Many guides still name it."""

COMPANIONS: Mapping[str, tuple[str, ...]] = MappingProxyType(
    {
        "redis": ("redis", "redis-sentinel"),
        "valkey": ("valkey-sentinel", "valkey-dev", "valkey-compat-redis", "valkey-compat-redis-dev"),
    }
)
"""Debian packages that a deploy doesn't need. If a host has them, they must have the version of the server."""


_VALKEY_LACKS = frozenset({("ubuntu", "26.04")})
"""Systems that are not in .github/package-platforms.json of Valkey's publishing scripts, as of May 2026."""


def is_doubtful(maker: str, os_id: str, os_version: str) -> bool:
    """Whether the maker's repository may lack this release of a system. A deploy tries it, but no hint advises it."""
    return maker == "valkey" and (os_id, os_version) in _VALKEY_LACKS


def oldest_series(maker: str, family: str, os_id: str) -> tuple[int, int] | None:
    """The oldest supported series that a maker publishes for a system; None if it has no repository for it."""
    if family not in ("debian", "redhat") or (maker == "redis" and os_id in ("amzn", "fedora")):
        return None
    if maker == "valkey":
        return 7, 2
    return (7, 0) if family == "debian" else (8, 0)
