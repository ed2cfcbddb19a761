"""Which of the sets in one place belong to a deployment. Pure. All lists of sets have the newest first.

Sets of version 0.4 and earlier name no owner. They can be restored, but are never deleted to make room.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from shardwright.backups.retention import ListedSet
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import PARTIAL, TIME_FORMAT, time_of

ABANDONED = timedelta(days=7)
"""No backup still runs after this time. It is the limit of a weekly job."""


def without_foreign(sets: Iterable[ListedSet], owner: Owner) -> Iterator[ListedSet]:
    """Yield the sets of `owner`, and those that name no owner.

    Each own set shows which servers the deployment had then. So all hosts can be replaced, a few between two backups.
    """
    earlier = owner
    for listed in sets:
        if listed.owner is None:
            yield listed
        elif owner.matches(listed.owner) or earlier.matches(listed.owner):
            earlier = replace(earlier, servers=listed.owner.servers)
            # Sets of 0.5 name no signer. This one shows which certificates the deployment had before a renewal.
            if owner.shares_signer(listed.owner):
                earlier = replace(earlier, kubernetes=listed.owner.kubernetes)
            yield listed


def likely_own(sets: Iterable[ListedSet], owner: Owner) -> Iterator[ListedSet]:
    """Like `without_foreign`, but a set that names no owner must be from a seat of this one."""
    for listed in without_foreign(sets, owner):
        if listed.owner is not None or _is_from_seats(listed, owner):
            yield listed


def _is_from_seats(listed: ListedSet, owner: Owner) -> bool:
    """Pods have the same names in all deployments of one name, so nothing speaks against those."""
    if listed.backup is None or not owner.servers:
        return True
    return not _nodes(listed).isdisjoint(owner.servers)


def is_named_by(owner: Owner, name: str) -> bool:
    """Whether `owner` has given a set this name."""
    return name.removesuffix(PARTIAL) == owner.set_name(time_of(name))


def may_delete(owner: Owner, listed: ListedSet, now: str) -> bool:
    """Whether `owner` may delete a set of `without_foreign`. `now` is a time as in the name of a set."""
    if listed.has_manifest:
        # If only one of them knows its Kubernetes cluster, their match is a guess.
        return listed.owner is not None and bool(listed.owner.kubernetes) == bool(owner.kubernetes)
    # Another deployment may be writing it: with one spec, both back up at the same time.
    oldest = (datetime.fromisoformat(now) - ABANDONED).strftime(TIME_FORMAT)
    return is_named_by(owner, listed.folder.name) or time_of(listed.folder.name) < oldest


def candidates(sets: Iterable[ListedSet], owner: Owner) -> list[ListedSet]:
    """The whole sets that a restore to `owner` may be meant to take. If there are several, only the user knows.

    That is its own newest one. A deployment without any is new, or has moved: then it is the newest of each other one.
    Reads `sets` no further than it must.
    """
    others: list[ListedSet] = []
    for listed in sets:
        if not listed.is_whole_of(owner.cluster):
            continue
        if listed.owner is not None and owner.matches(listed.owner) and not owner.is_vague:
            # A newer set may be its own, too: made by an older version, or with another inventory.
            doubtful = [other for other in others if other.owner is None or owner.shares_servers(other.owner)]
            return [*doubtful[:1], listed]
        if not _repeats(listed, others):
            others.append(listed)
    if any(listed.owner is not None and owner.matches(listed.owner) for listed in others):
        possible = list(without_foreign(others, owner))
        unowned = [listed for listed in possible[:1] if listed.owner is None]
        return [*unowned, *newest_of_each(possible)]
    owned = newest_of_each(others)
    found = [*owned, *_unowned_candidates(others, owned, owner)]
    return [listed for listed in others if listed in found]


def _repeats(listed: ListedSet, newer: Sequence[ListedSet]) -> bool:
    """Whether one of `newer` stands for this set, so that it need not be kept in memory."""
    for other in reversed(newer):
        if listed.owner is None:
            if other.owner is None and _nodes(other) == _nodes(listed):
                return True
        elif other.owner is not None and other.owner.matches(listed.owner):
            # If the deployment had other servers in between, this set links those to still older ones.
            return other.owner == listed.owner
    return False


def _nodes(listed: ListedSet) -> set[str]:
    return set() if listed.backup is None else {snapshot.node for snapshot in listed.backup.shards}


def newest_of_each(sets: Sequence[ListedSet]) -> list[ListedSet]:
    """The newest set of each deployment that these name as their owner."""
    found = []
    rest = [listed for listed in sets if listed.owner is not None]
    while rest:
        newest = rest.pop(0)
        assert newest.owner is not None
        found.append(newest)
        same = {listed.folder for listed in without_foreign(rest, newest.owner)}
        rest = [listed for listed in rest if listed.folder not in same]
    return found


def _unowned_candidates(sets: Sequence[ListedSet], owned: Sequence[ListedSet], owner: Owner) -> list[ListedSet]:
    """Of the sets that name no owner: the newest that none of `owned` succeeds, and the newest from seats of `owner`."""
    found: list[ListedSet] = []
    successors: list[Owner] = []
    for listed in sets:
        if listed.owner is not None:
            if listed in owned:
                successors.append(listed.owner)
        elif _is_from_seats(listed, owner):
            return [*found, listed]
        elif not found and not any(_is_from_seats(listed, successor) for successor in successors):
            found.append(listed)
    return found
