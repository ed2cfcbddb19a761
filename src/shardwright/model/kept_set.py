"""`KeptSet`: the name by which an import finds the files that a member keeps aside."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

_SOURCE = re.compile(r"([^/]+)/aside/(\d{8}T\d{6}Z\+*)/?")


@dataclass(frozen=True, slots=True)
class KeptSet:
    """The directory ``aside/TIME`` in the data directory of a server. Users write ``SERVER/aside/TIME``."""

    server: str
    time: str

    @classmethod
    def parse(cls, source: str) -> KeptSet | None:
        """None if the source of an import has another form."""
        match = _SOURCE.fullmatch(source)
        return cls(match[1], match[2]) if match else None

    def __str__(self) -> str:
        return f"{self.server}/aside/{self.time}"


class Verdict(StrEnum):
    """What a run has found out about a set: that the primary has all its writes, or that it may lack some."""

    OLDER = "older"
    NEWER = "newer"
