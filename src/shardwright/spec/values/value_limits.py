"""Limits for single values of `cluster.yml`: a set of words, or a range of numbers. `json_schema` uses them, too."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from shardwright.spec.values.names import nearest, quoted, refuse


@dataclass(frozen=True, slots=True)
class Words[E: StrEnum]:
    """Accepts the values of an enumeration."""

    kind: type[E]

    @property
    def allowed(self) -> tuple[str, ...]:
        """All accepted values."""
        return tuple(member.value for member in self.kind)

    def __call__(self, text: str) -> E:
        """The member with the value `text`; raises a validation error if there is none."""
        if text not in self.allowed:
            raise refuse("unknown-word", quoted(text), "one of " + ", ".join(self.allowed), nearest(text, self.allowed))
        return self.kind(text)


def word[E: StrEnum](kind: type[E]) -> Words[E]:
    """Accepts the values of `kind`."""
    return Words(kind)


@dataclass(frozen=True, slots=True)
class Between:
    """Accepts whole numbers from `low` to `high`."""

    low: int
    high: int
    code: str
    what: str

    @property
    def wanted(self) -> str:
        """The range in words."""
        return f"{self.what} from {self.low:,} to {self.high:,}"

    def __call__(self, number: int) -> int:
        """Returns the number if it is in range, else raises a validation error."""
        if not self.low <= number <= self.high:
            raise refuse(self.code, f"{number:,}", self.wanted)
        return number
