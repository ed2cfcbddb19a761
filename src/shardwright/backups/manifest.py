"""The manifest of a backup set, as JSON. Pure. It is written last, so a folder without a manifest is not a backup."""

from __future__ import annotations

import json
from dataclasses import asdict, replace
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
    shards = [_fields(shard) for shard in backup.shards]
    return json.dumps({"format": FORMAT, **asdict(replace(backup, shards=())), "shards": shards}, indent=2) + "\n"


def from_json(text: str) -> BackupSet:
    """Return the set that a manifest describes.

    Raises:
        ValueError: the text is not a manifest, or its shards do not have all slots.
    """
    try:
        fields: dict[str, Any] = json.loads(text)
        if (found := fields.pop("format")) != FORMAT:
            raise ValueError(f"format {found!r}, wanted {FORMAT}")
        shards, users = tuple(map(_shard, fields.pop("shards"))), tuple(map(_user, fields.pop("users")))
        backup = BackupSet(**fields, shards=shards, users=users)
        for file in backup.files:
            _require_name(file)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{type(error).__name__}: {error}") from error
    held = SlotSet()
    for shard in shards:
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
    texts = {"slots": str(shard.slots), "keys_per_slot": " ".join(map(str, shard.keys_per_slot))}
    return asdict(replace(shard, keys_per_slot=())) | texts


def _shard(fields: dict[str, Any]) -> ShardSnapshot:
    _require_name(fields["file"])
    counts, slots = SnapshotCounts(**fields.pop("counts")), SlotSet.parse(fields.pop("slots"))
    per_slot = tuple(map(int, fields.pop("keys_per_slot", "").split()))
    return ShardSnapshot(**fields, slots=slots, counts=counts, keys_per_slot=per_slot)


def _user(text: str) -> str:
    """Return the name of a user. Older sets have whole lines of ACL LIST."""
    return text.removeprefix("user ").partition(" ")[0]


def _require_name(file: str) -> None:
    if "/" in file or file in ("", ".", ".."):
        raise ValueError(f"{file!r} is no name of a file in the set")
