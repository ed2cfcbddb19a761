"""Names of remote sets, the manifest of a partial set, and which sets `--keep` deletes."""

from __future__ import annotations

import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from shardwright.backups.manifest import from_json, to_json
from shardwright.backups.retention import Expiry, ListedSet
from shardwright.model.backup import SnapshotCheck, SnapshotCounts
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import read_place
from shardwright.model.server_modules import SearchIndexes
from shardwright.platforms.hosts.state.host_questions import script_text

PARTIAL = Path(__file__).with_name("manifest-format-2.json").read_text()
NAME = "cache-20260101T000000Z-0000"


@pytest.mark.parametrize(
    ("place", "one_set"),
    [
        ("restic:", f"restic:{NAME}"),
        ("restic:s3:https://s3.example.com/bucket", f"restic:s3:https://s3.example.com/bucket/{NAME}"),
        ("rclone:vault:", f"rclone:vault:{NAME}"),
        ("rclone:vault:/", f"rclone:vault:/{NAME}"),
        ("rclone:/srv/sets", f"rclone:/srv/sets/{NAME}"),
    ],
)
def test_a_remote_set_is_named_below_its_place(place: str, one_set: str) -> None:
    assert str(read_place(place) / NAME) == one_set
    assert (read_place(one_set).parent, read_place(one_set).name) == (read_place(place), NAME)


@pytest.mark.parametrize(
    ("place", "shown"),
    [
        ("restic:rest:https://me:hunter2@example.com:8000/a", "restic:rest:https://me:***@example.com:8000/a"),
        ("rclone::s3,endpoint='http://a:1',secret_access_key=hunter2:bucket", "rclone::s3,***:bucket"),
    ],
)
def test_the_text_of_a_remote_has_no_password(place: str, shown: str) -> None:
    assert f"{read_place(place)}" == repr(read_place(place)) == shown


def test_a_partial_manifest_keeps_its_bytes() -> None:
    backup = from_json(PARTIAL)
    assert (backup.missing_shards, str(backup.missing_slots)) == (("shard-2",), "5462-10922")
    assert to_json(backup) == PARTIAL


def test_a_manifest_has_the_mounts_of_the_data_or_leaves_them_unknown() -> None:
    noted = json.loads(PARTIAL) | {"data_mounts": {"a:6379": "/data", "b:6379": "/"}}
    assert from_json(json.dumps(noted)).data_mounts == {"a:6379": "/data", "b:6379": "/"}
    assert json.loads(to_json(from_json(json.dumps(noted)))) == noted
    assert from_json(PARTIAL).data_mounts == {}


def test_a_manifest_with_modules_has_its_own_format_whole_or_partial() -> None:
    text = Path(__file__).with_name("manifest-format-3.json").read_text()
    backup = from_json(text)
    assert [(module.name, module.path) for module in backup.modules] == [("tally", "/opt/modules/tally.so")]
    assert to_json(backup) == text
    partial = replace(from_json(PARTIAL), modules=backup.modules, indexes=SearchIndexes(2))
    assert (json.loads(to_json(partial))["format"], from_json(to_json(partial))) == (3, partial)


def test_a_manifest_has_the_names_of_search_indexes_or_only_their_number() -> None:
    older = json.loads(Path(__file__).with_name("manifest-format-3.json").read_text()) | {"search_indexes": 2}
    assert from_json(json.dumps(older)).indexes == SearchIndexes(2)
    named = older | {"search_index_names": ["books", "films"]}
    backup = from_json(json.dumps(named))
    assert backup.indexes == SearchIndexes(2, frozenset({"books", "films"}))
    assert json.loads(to_json(backup)) == named


@pytest.mark.parametrize("change", [{"format": 1}, {"missing_shards": []}, {"shards": []}])
def test_only_a_set_that_says_so_may_lack_slots(change: dict[str, object]) -> None:
    with pytest.raises(ValueError, match="no shard holds the slots"):
        from_json(json.dumps(json.loads(PARTIAL) | change))


def listed(day: int, kind: str) -> ListedSet:
    """A set that is whole (w), partial (p), refused (r), torn (t) or interrupted (i). A capital has three times the keys."""
    backup, name = from_json(PARTIAL), f"cache-202601{day + 10}T000000Z-0000"
    shard = replace(backup.shards[0], counts=SnapshotCounts(30 if kind.isupper() else 10, 0, 0))
    shard = replace(shard, checked=SnapshotCheck.REFUSED) if kind == "r" else shard
    lacks = backup.missing_shards if kind in "pP" else ()
    backup = replace(backup, name=name, cluster="cache", shards=(shard,), missing_shards=lacks)
    return ListedSet(Path(name), None if kind in "ti" else backup, has_manifest=kind != "i")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("wwppw", ".wppw"),  # partial sets take no place of a whole one
        ("pwtiw", ".wt.w"),
        ("WPww", "WPww"),  # nor do they stand in for one with many keys
        ("WWww", ".Www"),
        ("wwwrrr", "www.rr"),  # a set that an engine has refused replaces only its own kind
        ("wwrrw", ".w.rw"),
        ("rww", ".ww"),
    ],
)
def test_what_keep_2_leaves(before: str, after: str) -> None:
    *others, newest = (listed(day, kind) for day, kind in enumerate(before))
    expired = list(filter(Expiry(newest.backup, 2).ends, others[::-1]))
    assert "".join("." if listed(day, kind) in expired else kind for day, kind in enumerate(before)) == after


@pytest.mark.parametrize(("before", "after"), [("www", ".ww"), ("wwwrrr", "www.rr"), ("wwrrw", ".w.rw")])
def test_what_keep_2_leaves_of_the_copies_on_a_host(before: str, after: str, tmp_path: Path) -> None:
    owner, folders = Owner("cache", {}, "", "", ""), []
    for day, kind in enumerate(before):
        backup = replace(listed(day, kind).backup, owner=owner)
        folders.append(folder := tmp_path / backup.name)
        folder.mkdir()
        (folder / "manifest.json").write_text(to_json(backup))
        (folder / backup.shards[0].file).write_text("data")
    functions = script_text("receive_set.sh").partition("\nset -e\n")[0]
    values = f"SW_CLUSTER=cache SW_NAME={folders[-1].name} SW_KEEP=2 SW_SPARED= SW_OWNERS={owner.digest}"
    script = f"{script_text('other_users.sh')}\n{functions}\n{values}\nset -e\ndelete_old_sets"
    subprocess.run(["sh", "-c", script], cwd=tmp_path, check=True)
    assert "".join(kind if folder.exists() else "." for folder, kind in zip(folders, before, strict=True)) == after


def test_a_slow_backup_does_not_delete_one_that_began_later() -> None:
    assert not any(map(Expiry(listed(0, "w").backup, 1).ends, [listed(2, "i"), listed(1, "w")]))
