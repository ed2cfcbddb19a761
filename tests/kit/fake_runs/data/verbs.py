"""The verbs that carry data, in each mode."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum, auto
from pathlib import Path

from tests.kit.fake_runs.data.commands import LIBRARY
from tests.kit.fake_runs.data.source import URL
from tests.kit.fake_runs.edits import Edit
from tests.kit.fake_runs.sentinels.edits import SENTINELS, SINGLE

from shardwright.app.request import Into, Request
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command

KEYS = {b"{%b}%b" % (tag, name): tag + name for tag in (b"a", b"b", b"c") for name in (b"kept", b"deleted")}
"""What the backup or the source has: two keys for each of three shards."""
FUNCTIONS = {LIBRARY + b"shop": b"#!lua name=shop\n"}
FILES = ("1.rdb", "2.rdb")
BY_DEPLOY = "deploy again: it assigns them"
"""What `status` says once a lost shard has all its keys, but not its slots."""
CLIENT_LIMIT = {"settings": {"maxmemory-clients": 100_000_000}}
"""Runs lift it while they write keys."""
SNAPSHOTS_ONLY = {"persistence": {"aof": False, "save": ["3600 1"]}}
MODES = {"cluster": {}, "Sentinels": SENTINELS | CLIENT_LIMIT, "single": SINGLE | CLIENT_LIMIT}


class Start(Enum):
    """What the run finds."""

    ALL_KEYS = auto()
    DELETED_KEYS = auto()
    LOST_SHARD = auto()
    NO_KEYS = auto()
    BARE_HOSTS = auto()


@dataclass(frozen=True)
class DataVerb(Edit):
    """With a `way_out`, no client may see a part of the keys.

    Attributes:
        backup_of: the mode that has made the backup.
        between: runs end only from the first to the last effect of this name.
    """

    start: Start = Start.NO_KEYS
    backup_of: str = ""
    between: str = ""
    reverts: bool = False


_BACKUP = Path("the folder of the backup")
_RESTORE = Request(Command.RESTORE, from_backup=_BACKUP, into=Into.RUNNING)
_REBUILD = DataVerb(request=Request(Command.DEPLOY, from_backup=_BACKUP), start=Start.BARE_HOSTS, way_out="from-backup")
_BY_KEY = replace(_REBUILD, between="note the restore")
"""Its earlier effects are those of a first deploy, and its later ones those of any rebuild."""
_LIVE = Request(Command.IMPORT, sources=(URL,))
CUT_OVER = replace(_LIVE, cut_over=True, allow=(HazardKind.FENCES_SOURCE,))
LIFT_FENCE = replace(_LIVE, lift_fence=True)
_IN_EACH_MODE = {
    "backup": DataVerb(request=Request(Command.BACKUP, keep=1), start=Start.ALL_KEYS),
    "backup drill": DataVerb(request=Request(Command.BACKUP_DRILL, from_backup=_BACKUP), start=Start.ALL_KEYS),
    "restore": DataVerb(request=replace(_RESTORE, allow=(HazardKind.SERVES_PARTIAL_DATA,))),
    "restore of keys": DataVerb(request=replace(_RESTORE, keys="*deleted"), start=Start.DELETED_KEYS),
    "rebuild": _REBUILD,
    "import of files": DataVerb(request=Request(Command.IMPORT, sources=FILES)),
    "import by SCAN": DataVerb(request=replace(_LIVE, writers_stopped=True)),
    # It follows, and is then asked to cut over. With --cut-over, it has the same effects, without those of following.
    "live import": DataVerb(request=_LIVE, reverts=True),
}
DATA_VERBS = {}
for _mode, _fields in MODES.items():
    for _name, _verb in _IN_EACH_MODE.items():
        DATA_VERBS[f"{_mode}: {_name}"] = replace(_verb, before=_fields, backup_of=_mode)
    _other = "single" if _mode == "cluster" else "cluster"
    DATA_VERBS[f"{_mode}: rebuild key by key"] = replace(_BY_KEY, before=_fields, backup_of=_other)
# Saves are effects, too. A single server falls back to the last one.
for _name in ("cluster: restore", "single: rebuild", "single: import of files", "single: live import"):
    _verb = DATA_VERBS[_name]
    DATA_VERBS[f"{_name}, snapshots only"] = replace(_verb, before=_verb.before | SNAPSHOTS_ONLY)
DATA_VERBS["cluster: restore of a lost shard"] = DataVerb(
    CLIENT_LIMIT,
    request=replace(_REBUILD.request, into=Into.LOST_SHARDS, allow=(HazardKind.LOSES_SHARD,)),
    start=Start.LOST_SHARD,
    backup_of="cluster",
    way_out=f"into lost-shards|same restore|{BY_DEPLOY}",
    reverts=True,
)
