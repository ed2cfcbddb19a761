"""`engine.repository`, fully validated. A short name is already resolved to addresses and fingerprints."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.signing_keys import SigningKeys


@dataclass(frozen=True, slots=True)
class Channel:
    """A repository for one package manager. The addresses and `suite` may have placeholders for the host's system.

    `key` is the URL from which hosts fetch the key, or the keys from a file of the control machine.
    """

    url: str
    key: str | SigningKeys
    fingerprints: tuple[str, ...]
    suite: str = ""
    component: str = ""


@dataclass(frozen=True, slots=True)
class Repository:
    """Where the engine's packages come from. `name` is the short name of a maker, or empty."""

    name: str
    apt: Channel
    dnf: Channel
