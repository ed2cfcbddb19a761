"""Which backups matter beside the newest good one: the last before a loss of keys, and newer ones that are torn. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from shardwright.model.backup import BackupSet
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count


def before_collapse(sets: Sequence[BackupSet]) -> list[BackupSet]:
    """The sets that have more than twice the keys of every later one. `sets` are of one cluster, the oldest first.

    They may hold the only copy of data that was deleted by mistake.
    """
    return [one for n, one in enumerate(sets[:-1]) if one.keys > 2 * max(later.keys for later in sets[n + 1 :])]


def collapse_finding(folder: Path, earlier: BackupSet, newest: BackupSet) -> Finding:
    """The warning about a set of `before_collapse`, which is in `folder`."""
    text = f"this backup has {count(newest.keys, 'key')}, but that of {earlier.made} has {earlier.keys:,}, so it stays"
    hint = f"if the keys are gone on purpose: shardwright backup delete {folder}"
    return Finding("backup-keys-collapsed", Severity.WARNING, newest.cluster, text, hint)


def torn_finding(torn: Path, used: BackupSet) -> Finding:
    """The error of a drill, and the warning of a restore, that passes over the newer set in `torn`."""
    text = f"the newest backup, {torn.name}, is not whole; the older one of {used.made} is used"
    hint = f"copy it again from where it came; or: shardwright backup create {ENVIRONMENT} --to {torn.parent}"
    return Finding("backup-torn", Severity.ERROR, used.cluster, text, hint)
