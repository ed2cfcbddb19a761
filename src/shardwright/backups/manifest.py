"""The manifest of a backup set, as JSON. Pure. It is written last, so a folder without a manifest is not a backup.

The reader ignores fields that it does not know, so a later version may add some without a new `FORMAT`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any

from shardwright.model.backup import BackupSet, ShardSnapshot, SnapshotCheck, SnapshotCounts
from shardwright.model.backup_owner import Owner
from shardwright.model.server_modules import ModuleState, SearchIndexes
from shardwright.model.slots import SlotSet

MANIFEST = "manifest.json"
SIGNATURE, USERS, SPEC = f"{MANIFEST}.sig", "users.acl", "cluster.yml"
ENCRYPTED = ".age"
"""The suffix of an encrypted file."""
FORMAT = 1
"""Increased when older versions can no longer read a set."""
PARTIAL_FORMAT = 2
"""Only for a set that lacks shards. Older versions refuse it, and can still read the whole sets of this version."""
MODULES_FORMAT = 3
"""Only for a set of servers with modules, whole or partial. Older versions would restore it without its search indexes."""
GIT_IGNORE = ".gitignore"
_FILES = (
    f".{MANIFEST}",
    SIGNATURE,
    ".*.done",
    GIT_IGNORE,
    *(n + end for n in ("*.rdb", USERS, SPEC) for end in ("", ENCRYPTED)),
)


def is_file_of_set(name: str) -> bool:
    """Return whether shardwright writes files of this name beside a manifest."""
    return any(fnmatchcase(name, pattern) for pattern in _FILES)


def is_torn(backup: BackupSet, sizes: Mapping[str, int]) -> bool:
    """Return whether a file is missing, or a snapshot has the wrong size. `sizes`: the bytes of the files that exist."""
    cut = any(sizes.get(shard.file) != shard.size for shard in backup.shards)
    return cut or not all(file in sizes for file in backup.files)


def to_json(backup: BackupSet) -> str:
    """Return the text of the manifest."""
    fields = {
        "format": MODULES_FORMAT if backup.modules else PARTIAL_FORMAT if backup.partial else FORMAT,
        "name": backup.name,
        "cluster": backup.cluster,
        "made": backup.made,
        "product": backup.product,
        "version": backup.version,
        "tool_version": backup.tool_version,
        "shards": [_fields(shard) for shard in backup.shards],
        "functions": dict(backup.functions),
        "users": list(backup.users),
        "files": dict(backup.files),
    }
    if backup.owner is not None:
        fields["deployment"] = owner_fields(backup.owner)
    if backup.partial:
        fields["missing_shards"] = list(backup.missing_shards)
    if backup.modules:
        fields["modules"] = [{"name": one.name, "version": one.version, "path": one.path} for one in backup.modules]
        fields["search_indexes"] = backup.indexes.count
    if backup.indexes.names:
        fields["search_index_names"] = sorted(backup.indexes.names)
    return json.dumps(fields, indent=2) + "\n"


def from_json(text: str) -> BackupSet:
    """Return the set that a manifest describes.

    Raises:
        ValueError: the text is not a manifest, or the shards of a whole set do not have all slots.
    """
    try:
        fields: dict[str, Any] = json.loads(text)
        if (found := fields["format"]) not in (FORMAT, PARTIAL_FORMAT, MODULES_FORMAT):
            raise ValueError(f"format {found!r}, wanted {FORMAT} to {MODULES_FORMAT}")
        backup = BackupSet(
            name=fields["name"],
            cluster=fields["cluster"],
            made=fields["made"],
            product=fields["product"],
            version=fields["version"],
            tool_version=fields["tool_version"],
            shards=tuple(map(_shard, fields["shards"])),
            functions=fields["functions"],
            users=tuple(map(_user, fields["users"])),
            files=fields.get("files", {}),
            missing_shards=tuple(map(str, fields.get("missing_shards", ()))) if found != FORMAT else (),
            modules=tuple(map(_module, fields.get("modules", ()))),
            indexes=_indexes(fields),
            owner=read_owner(fields["cluster"], fields.get("deployment")),
        )
        for file in backup.files:
            _require_name(file)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{type(error).__name__}: {error}") from error
    if backup.missing_slots and not (backup.partial and backup.shards):
        raise ValueError(f"no shard holds the slots {backup.missing_slots}")
    return backup


def owner_fields(owner: Owner) -> dict[str, Any]:
    """Return the stored form of a deployment. The digest is for `receive_set.sh`, which can't compare the rest."""
    fields = {
        "digest": owner.digest,
        "servers": dict(owner.servers),
        "hosts_file": owner.file,
        "namespace": owner.namespace,
        "kubernetes": owner.kubernetes,
    }
    if owner.signer:
        fields["kubernetes_signer"] = owner.signer
    return fields


def read_owner(cluster: str, fields: Mapping[str, Any] | None) -> Owner | None:
    """Read the result of `owner_fields`. Raises `KeyError`, `TypeError` or `ValueError` for anything else."""
    if fields is None:
        return None
    servers = {str(seat): str(address) for seat, address in dict(fields["servers"]).items()}
    kubernetes, signer = str(fields["kubernetes"]), str(fields.get("kubernetes_signer", ""))
    return Owner(cluster, servers, str(fields["hosts_file"]), str(fields["namespace"]), kubernetes, signer)


def note_to_json(shard: ShardSnapshot, basis: str) -> str:
    """Return the note that one shard of an unfinished set is complete. It holds only as long as `basis` is the same."""
    return json.dumps([_fields(shard), basis])


def note_from_json(text: str) -> tuple[ShardSnapshot, str]:
    """Return the arguments of `note_to_json`.

    Raises:
        ValueError: the text is not a note.
    """
    try:
        fields, basis = json.loads(text)
        return _shard(fields), basis
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{type(error).__name__}: {error}") from error


def _fields(shard: ShardSnapshot) -> dict[str, Any]:
    counts = shard.counts
    fields = {
        "shard": shard.shard,
        "slots": str(shard.slots),
        "node": shard.node,
        "file": shard.file,
        "size": shard.size,
        "sha256": shard.sha256,
        "counts": {"keys": counts.keys, "expiring": counts.expiring, "functions": counts.functions},
        "made": shard.made,
        "epoch": shard.epoch,
        "memory": shard.memory,
        "databases": shard.databases,
        "keys_per_slot": " ".join(map(str, shard.keys_per_slot)),
    }
    return fields if shard.counted else {**fields, "checked": shard.checked.value}


def _shard(fields: dict[str, Any]) -> ShardSnapshot:
    _require_name(fields["file"])
    counts = fields["counts"]
    return ShardSnapshot(
        shard=fields["shard"],
        slots=SlotSet.parse(fields["slots"]),
        node=fields["node"],
        file=fields["file"],
        size=fields["size"],
        sha256=fields["sha256"],
        counts=SnapshotCounts(keys=counts["keys"], expiring=counts["expiring"], functions=counts["functions"]),
        made=fields.get("made", ""),
        epoch=fields.get("epoch", 0),
        memory=fields.get("memory", 0),
        databases=fields.get("databases", 1),
        keys_per_slot=tuple(map(int, fields.get("keys_per_slot", "").split())),
        checked=_check(fields.get("checked", SnapshotCheck.ENGINE)),
    )


def _check(name: str) -> SnapshotCheck:
    """Nothing is assumed about a check that a later version has named."""
    return next((check for check in SnapshotCheck if check == name), SnapshotCheck.TRANSFER)


def _module(fields: dict[str, Any]) -> ModuleState:
    return ModuleState(str(fields["name"]), int(fields["version"]), str(fields["path"]))


def _indexes(fields: dict[str, Any]) -> SearchIndexes:
    names = frozenset(map(str, fields.get("search_index_names", ())))
    return SearchIndexes(int(fields.get("search_indexes", 0)), names)


def _user(text: str) -> str:
    """Return the name of a user. Older sets have whole lines of ACL LIST."""
    return text.removeprefix("user ").partition(" ")[0]


def _require_name(file: str) -> None:
    if "/" in file or file in ("", ".", ".."):
        raise ValueError(f"{file!r} is no name of a file in the set")
