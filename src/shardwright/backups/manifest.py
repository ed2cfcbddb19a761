"""The manifest of a backup set, as JSON. Pure. It is written last, so a folder without a manifest is not a backup.

The reader ignores fields that it does not know, so a later version may add some without a new `FORMAT`.
"""

from __future__ import annotations

import json
from typing import Any

from shardwright.model.backup import BackupSet, ShardSnapshot, SnapshotCounts
from shardwright.model.slots import ALL_SLOTS, SlotSet

MANIFEST = "manifest.json"
SIGNATURE, USERS, SPEC = f"{MANIFEST}.sig", "users.acl", "cluster.yml"
ENCRYPTED = ".age"
"""The suffix of an encrypted file."""
FORMAT = 1
"""Increased when older versions can no longer read a set."""


def to_json(backup: BackupSet) -> str:
    """Return the text of the manifest."""
    fields = {
        "format": FORMAT,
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
    return json.dumps(fields, indent=2) + "\n"


def from_json(text: str) -> BackupSet:
    """Return the set that a manifest describes.

    Raises:
        ValueError: the text is not a manifest, or its shards do not have all slots.
    """
    try:
        fields: dict[str, Any] = json.loads(text)
        if (found := fields["format"]) != FORMAT:
            raise ValueError(f"format {found!r}, wanted {FORMAT}")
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
        )
        for file in backup.files:
            _require_name(file)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{type(error).__name__}: {error}") from error
    held = SlotSet()
    for shard in backup.shards:
        held |= shard.slots
    if missing := ALL_SLOTS - held:
        raise ValueError(f"no shard holds the slots {missing}")
    return backup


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
    return {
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
    )


def _user(text: str) -> str:
    """Return the name of a user. Older sets have whole lines of ACL LIST."""
    return text.removeprefix("user ").partition(" ")[0]


def _require_name(file: str) -> None:
    if "/" in file or file in ("", ".", ".."):
        raise ValueError(f"{file!r} is no name of a file in the set")
