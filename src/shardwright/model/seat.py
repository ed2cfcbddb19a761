"""`Seat`: a place where a server may run. Its name is its identity; `ports.Addresses` knows its address.

Two seats with the same name are equal, whatever their other fields. A seat stays the same when its address changes
during a plan (a restarted pod), or its labels change in `cluster.yml`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cache, total_ordering

_NUMBERS = re.compile(r"([0-9]+)")


@total_ordering
@dataclass(frozen=True, slots=True)
class Seat:
    """A place where a server may run, with its failure domains. Seats are compared and sorted by name only.

    Attributes:
        name: on hosts, host name and client port: ``cache-3:6379``. Numbers in names sort as numbers.
        host: machine that it is on.
        zone: failure domain; empty if none is given.
        rack: failure domain within the zone; empty if none is given.
        leaving: whether its host is to be emptied.
        shard: shard that the platform assigned to it; empty if placement decides.
        cordoned: whether a drain may end its server at any moment. No failover is planned to it.
        redirects: whether it stays in the cluster without slots, to redirect clients that know only its address.
        serverless: whether it has only a Sentinel, and no server.
        in_primary_zone: whether its zone is the `primary_zone` of `cluster.yml`.
    """

    name: str
    host: str
    zone: str = ""
    rack: str = ""
    leaving: bool = False
    shard: str = ""
    cordoned: bool = False
    redirects: bool = False
    serverless: bool = False
    in_primary_zone: bool = False

    @property
    def domains(self) -> tuple[str, str, str]:
        """Zone, rack and host."""
        return self.zone, self.rack, self.host

    @property
    def stays_as_spare(self) -> bool:
        """Whether its server keeps running if no shard needs it. A pod ends with its place in a shard."""
        return not self.leaving and not self.shard

    def __eq__(self, other: object) -> bool:
        return self.name == other.name if isinstance(other, Seat) else NotImplemented

    def __lt__(self, other: Seat) -> bool:
        return _natural(self.name) < _natural(other.name)

    def __hash__(self) -> int:
        return hash(self.name)

    def __str__(self) -> str:
        return self.name


@cache
def _natural(name: str) -> tuple[tuple[str | int, ...], str]:
    """The sort key of a name. Numbers sort as numbers, so ``cache-10`` comes after ``cache-9``."""
    words = (int(word) if n % 2 else word for n, word in enumerate(_NUMBERS.split(name)))
    return tuple(words), name
