"""`Output`: what a script printed on a host."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Output:
    """The lines that a script printed, without control characters. `ok` if it ended with exit code 0."""

    ok: bool
    lines: tuple[str, ...]
    errors: tuple[str, ...]
