"""Consents for a deploy that nobody watches. Pure.

A consent in Git stays until somebody removes it, and would allow the same hazard a year later. So it is written as
``HAZARD@TOKEN``. The token stands for one version of the spec, in one installation, until one deploy has used it.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass

from shardwright.app.options.run_options import read_consents
from shardwright.errors import Problem, SpecError
from shardwright.model.option_words import STANDING


@dataclass(frozen=True, slots=True)
class Consents:
    """The hazards that one deploy may take. `bound` are those that end with it; `expired` are given, but have ended."""

    allowed: tuple[str, ...] = ()
    bound: tuple[str, ...] = ()
    expired: tuple[str, ...] = ()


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
    if unbound := [name for name, its in given if not its and name not in STANDING]:
        hint = "remove it; if a deploy needs it, the status names the token"
        raise SpecError([Problem("consent-unbound", "", name, f"{name}@TOKEN", hint) for name in unbound], file="allow")
    standing = tuple(name for name, its in given if not its)
    bound = tuple(name for name, its in given if its == token)
    expired = tuple(f"{name}@{its}" for name, its in given if its not in ("", token))
    return Consents((*standing, *bound), bound, expired)
