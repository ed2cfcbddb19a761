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
from shardwright.model.input_limits import DIGITS, FILE_NAME_BYTES
from shardwright.model.server_modules import ModuleState, SearchIndexes
from shardwright.model.stored_json import Stored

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
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789", b"000000000")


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
    if backup.data_mounts:
        fields["data_mounts"] = dict(backup.data_mounts)
    if backup.partial:
        fields["missing_shards"] = list(backup.missing_shards)
    if backup.modules:
        fields["modules"] = [{"name": one.name, "version": one.version, "path": one.path} for one in backup.modules]
        fields["search_indexes"] = backup.indexes.count
    if backup.indexes.names:
        fields["search_index_names"] = sorted(backup.indexes.names)
    return json.dumps(fields, indent=2) + "\n"


def from_json(text: str | bytes) -> BackupSet:
    """Return the set that a manifest describes.

    Raises:
        ValueError: the text is not a manifest, or the shards of a whole set do not have all slots.
    """
    fields = Stored.parse(text, FORMAT, PARTIAL_FORMAT, MODULES_FORMAT)
    may_lack_shards = fields["format"].integer != FORMAT
    index_names = frozenset(fields.get("search_index_names", []).texts)
    backup = BackupSet(
        name=fields["name"].text,
        cluster=fields["cluster"].text,
        made=fields["made"].time,
        product=fields["product"].text,
        version=fields["version"].text,
        tool_version=fields["tool_version"].text,
        shards=tuple(map(_shard, fields["shards"])),
        functions=fields["functions"].texts_by_name,
        users=tuple(map(_user, fields["users"].texts)),
        files={_file_name(name): digest for name, digest in fields.get("files", {}).texts_by_name.items()},
        missing_shards=fields.get("missing_shards", []).texts if may_lack_shards else (),
        modules=tuple(map(_module, fields.get("modules", []))),
        indexes=SearchIndexes(fields.get("search_indexes", 0).count, index_names),
        owner=read_owner(fields["cluster"].text, fields.get("deployment", None)),
        data_mounts=fields.get("data_mounts", {}).texts_by_name,
    )
    if not backup.name:
        raise fields["name"].wrong("the name of a set")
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


def read_owner(cluster: str, fields: Stored) -> Owner | None:
    """Read the result of `owner_fields`; None for null. Raises `ValueError` for anything else."""
    if fields.value is None:
        return None
    return Owner(
        cluster=cluster,
        servers=fields["servers"].texts_by_name,
        file=fields["hosts_file"].text,
        namespace=fields["namespace"].text,
        kubernetes=fields["kubernetes"].text,
        signer=fields.get("kubernetes_signer", "").text,
    )


def note_to_json(shard: ShardSnapshot, basis: str) -> str:
    """Return the note that one shard of an unfinished set is complete. It holds only as long as `basis` is the same."""
    return json.dumps([_fields(shard), basis])


def note_from_json(text: str | bytes) -> tuple[ShardSnapshot, str]:
    """Return the arguments of `note_to_json`.

    Raises:
        ValueError: the text is not a note.
    """
    fields, basis = Stored.parse(text)
    return _shard(fields), basis.text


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
        "keys_per_slot": shard.slot_counts,
    }
    return fields if shard.counted else {**fields, "checked": shard.checked.value}


def _shard(fields: Stored) -> ShardSnapshot:
    counts, made = fields["counts"], fields.get("made", "")
    return ShardSnapshot(
        shard=fields["shard"].text,
        slots=fields["slots"].slots,
        node=fields["node"].text,
        file=_file_name(fields["file"].text),
        size=fields["size"].count,
        sha256=fields["sha256"].text,
        counts=SnapshotCounts(counts["keys"].count, counts["expiring"].count, counts["functions"].count),
        made=made.time if made.text else "",
        epoch=fields.get("epoch", 0).count,
        memory=fields.get("memory", 0).count,
        databases=fields.get("databases", 1).count,
        slot_counts=_slot_counts(fields.get("keys_per_slot", "")),
        checked=_check(fields.get("checked", SnapshotCheck.ENGINE.value).text),
    )


def _slot_counts(field: Stored) -> str:
    """Check the numbers without converting them, which would take most of the time of a listing."""
    shape = field.text.encode("ascii", "replace").translate(_DIGITS_AS_ZEROS)
    if shape.translate(None, b"0 ") or b"0" * (DIGITS + 1) in shape:
        raise field.wrong("numbers with blanks between them")
    return field.text.strip()


def _check(name: str) -> SnapshotCheck:
    """Nothing is assumed about a check that a later version has named."""
    return next((check for check in SnapshotCheck if check == name), SnapshotCheck.TRANSFER)


def _module(fields: Stored) -> ModuleState:
    return ModuleState(fields["name"].text, fields["version"].integer, fields["path"].text)


def _user(text: str) -> str:
    """Return the name of a user. Older sets have whole lines of ACL LIST."""
    return text.removeprefix("user ").partition(" ")[0]


def _file_name(file: str) -> str:
    if "/" in file or file in ("", ".", "..") or not file.isprintable() or len(file) > FILE_NAME_BYTES:
        raise ValueError(f"{file[:60]!r} is no name of a file in the set")
    return file
