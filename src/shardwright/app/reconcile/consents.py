"""Consents for a deploy that nobody watches. Pure.

A consent in Git stays until somebody removes it, and would allow the same hazard a year later. So it is written as
``HAZARD@TOKEN``. The token stands for one version of the spec, in one installation, until one deploy has used it.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, replace

from shardwright.app.options.run_options import read_consents
from shardwright.errors import Problem, SpecError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import STANDING
from shardwright.spec.model import ClusterSpec, Mode

RESTART = HazardKind.RESTARTS_WITHOUT_REPLICA


@dataclass(frozen=True, slots=True)
class Consents:
    """The hazards that one deploy may take. `bound` are those that end with it; `expired` are given, but have ended.

    `restarts` says that `RESTART` is given without a token. That counts only where `restart_may_stand`.
    """

    allowed: tuple[str, ...] = ()
    bound: tuple[str, ...] = ()
    expired: tuple[str, ...] = ()
    restarts: bool = False

    def with_restart(self) -> Consents:
        """These consents, and `RESTART`."""
        return replace(self, allowed=(*self.allowed, RESTART))


def restart_may_stand(spec: ClusterSpec) -> bool:
    """Whether `RESTART` needs no token: each upgrade restarts a standalone server, and this one keeps its keys.

    Elsewhere, the hazard means that a replica is down, or that clients have to change to Sentinels.
    """
    return spec.mode is Mode.STANDALONE and spec.persistence.uses_disk


def token_of(spec: str, installation: str, used: int) -> str:
    """The token for this version of the spec, after `used` earlier tokens. `installation` is the ID of the status."""
    return hashlib.sha256(f"{spec} {installation} {used}".encode()).hexdigest()[:12]


def read_bound_consents(words: Iterable[str], token: str) -> Consents:
    """Sort the given consents by whether they hold now.

    Raises:
        SpecError: ``consent-unknown``, ``consent-unbound``.
    """
    given = [part.strip().partition("@")[::2] for word in words for part in word.split(",") if part.strip()]
    read_consents(name or "@" for name, _ in given)
    if unbound := [name for name, its in given if not its and name not in (*STANDING, RESTART)]:
        hint = "remove it; if a deploy needs it, the status names the token"
        raise SpecError([Problem("consent-unbound", "", name, f"{name}@TOKEN", hint) for name in unbound], file="allow")
    standing = tuple(name for name, its in given if not its and name in STANDING)
    bound = tuple(name for name, its in given if its == token)
    expired = tuple(f"{name}@{its}" for name, its in given if its not in ("", token))
    return Consents((*standing, *bound), bound, expired, restarts=(RESTART, "") in given)
