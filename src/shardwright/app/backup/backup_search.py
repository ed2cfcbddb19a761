"""`BackupSearch`: the sets in the place of a standing order and in the spec's other places, as if all were in one.

A commit may move the backups and forget the order. Its place then has only old ones.
"""

from __future__ import annotations

import heapq
import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import groupby
from pathlib import Path

from shardwright.backups.control.store import Store, open_store, read_within
from shardwright.backups.retention import ListedSet
from shardwright.errors import ObservationError, PlanError
from shardwright.model.backup_place import Place, time_of
from shardwright.model.report import Finding, Severity

LISTING_SECONDS = 120.0
ORDER_VARIABLE = "SHARDWRIGHT_STANDING_ORDER"
"""Tells the chart's job that its place is that of ``restore.from``, and that nobody has named it for this restore."""


class BackupSearch:
    """A `Listing` of all places that can be read.

    Attributes:
        stores: those of these places.
        unread: why the other places can't be read.
    """

    def __init__(self, ordered: Place, others: Iterable[Place], cluster: str) -> None:
        """Open the places. They must be `reachable`.

        Raises:
            ShardwrightError: ``backups-unreadable``, ``backup-program-missing``: the `ordered` place may exist, but
                can't be read.
        """
        self.stores: dict[Place, Store] = {}
        self.unread: list[str] = []
        self._cluster = cluster
        for place in dict.fromkeys((ordered, *others)):
            store = open_store(place)
            try:
                _in_time(place, partial(next, store.newest_first(cluster), None))
            except (ObservationError, PlanError) as error:
                # Before the first backup, the ordered place may not exist.
                if place != ordered or _in_time(place, store.is_missing):
                    self.unread.append(error.message)
                    continue
                if isinstance(place, Path):
                    hint = f"let this user read {place} (findmnt -T shows its server), and run the same command again"
                    raise error.amended(hint=hint) from None
                raise
            self.stores[place] = store

    def newest_first(self, cluster: str = "") -> Iterator[ListedSet]:
        """See `Listing.newest_first`. Of the copies of one set, it yields the first that can be restored."""
        listings = [_each_in_time(place, store.newest_first(cluster)) for place, store in self.stores.items()]
        for _, copies in groupby(heapq.merge(*listings, key=_time_and_name, reverse=True), _time_and_name):
            yield max(copies, key=lambda one: (one.backup is not None, one.is_unseen, one.has_manifest))

    def place_of(self, listed: ListedSet) -> Place:
        """The place that has this set."""
        return next(place for place in self.stores if place / listed.folder.name == listed.folder)

    def warnings(self) -> Iterator[Finding]:
        """One for each place that can't be read."""
        hint = "if it has a newer backup, add its keys once you can read it:  shardwright explain backup"
        for reason in self.unread:
            text = f"newer backups were not looked for in one place: {reason}"
            yield Finding("backups-unreadable", Severity.WARNING, self._cluster, text, hint)


def _in_time[Result](place: Place, read: Callable[[], Result]) -> Result:
    """Remotes and hosts limit each call. A directory may be on a mount that hangs."""
    return read_within(place, LISTING_SECONDS, lambda _: read()) if isinstance(place, Path) else read()


def _each_in_time(place: Place, sets: Iterator[ListedSet]) -> Iterator[ListedSet]:
    while (listed := _in_time(place, lambda: next(sets, None))) is not None:
        yield listed


def _time_and_name(listed: ListedSet) -> tuple[str, str]:
    """A folder that the user has renamed has its time only in its manifest."""
    made = re.sub("[-:]", "", listed.backup.made) if listed.backup is not None else ""
    return time_of(listed.folder.name) or made, listed.folder.name
