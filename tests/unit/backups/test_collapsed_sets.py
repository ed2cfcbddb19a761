"""The newest backup lacks keys that an earlier one has: which one a restore takes, and which ones stay."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.backups.written_sets import write_set

from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.options.parse_request import parse_request
from shardwright.backups.control.store import open_store
from shardwright.backups.retention import Expiry, collapse_finding
from shardwright.errors import PlanError
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import read_place
from shardwright.model.progress import no_progress
from shardwright.model.run import Command

FULL, HOLED, EMPTY = (10, 20, 30), (11, 0, 31), (0, 0, 0)


def write_sets(directory: Path, *sets: tuple[int, int, int]) -> list[Path]:
    return [write_set(directory, day, keys) for day, keys in enumerate(sets, start=1)]


def choose(place: Path, command: Command = Command.RESTORE, **options: object) -> tuple[Path, list[str]]:
    request = parse_request(command, {"from_backup": place, **options})
    with chosen_set(place, Owner("cache"), request, no_progress) as (source, findings):
        return Path(str(source.folder)), [finding.message for finding in findings]


def refusal(place: Path, command: Command = Command.RESTORE, **options: object) -> PlanError:
    with pytest.raises(PlanError) as caught:
        choose(place, command, **options)
    assert caught.value.code == "backup-keys-collapsed"
    return caught.value


@pytest.mark.parametrize(("command", "verb"), [(Command.DEPLOY, "restore"), (Command.BACKUP_DRILL, "backup drill")])
def test_an_empty_set_is_refused_with_the_last_one_that_has_keys(tmp_path: Path, command: Command, verb: str) -> None:
    _, full, _, empty = write_sets(tmp_path, (1, 1, 1), FULL, EMPTY, EMPTY)
    error = refusal(tmp_path, command)
    assert error.message == f"the newest backup, {empty.name}, has 0 keys; the earlier {full.name} has 60"
    assert all(f"shardwright {verb} inventories/NAME --from {folder}" in error.hint for folder in (full, empty))
    assert (choose(full, command), choose(empty, command)) == ((full, []), (empty, []))


def test_an_empty_shard_matters_unless_another_one_is_chosen(tmp_path: Path) -> None:
    full, holed = write_sets(tmp_path, FULL, HOLED)
    wanted = f"has 42 keys, and none in shard-2; the earlier {full.name} has 60, with 20 in those slots"
    assert refusal(tmp_path).message.endswith(wanted)
    assert f"--from {full} --shard shard-2  " in refusal(tmp_path, shard="shard-2").hint
    assert (
        f"--from {full} --into lost-shards --allow loses-shard  "
        in refusal(tmp_path, into="lost-shards", allow="loses-shard").hint
    )
    assert choose(tmp_path, shard="shard-1") == (holed, [])


@pytest.mark.parametrize("sets", [(EMPTY,), (EMPTY, EMPTY), (HOLED, HOLED), (FULL, EMPTY, FULL)])
def test_shards_that_lost_nothing_are_no_reason(tmp_path: Path, sets: tuple[tuple[int, int, int], ...]) -> None:
    write_set(tmp_path, 1, FULL, cluster="other")
    newest = write_sets(tmp_path, *sets)[-1]
    assert choose(tmp_path) == (newest, [])


def test_a_set_with_few_keys_is_taken_with_a_warning(tmp_path: Path) -> None:
    full, _, few = write_sets(tmp_path, FULL, (1, 1, 1), (2, 2, 2))
    assert choose(tmp_path) == (few, [f"{few.name} is used, with 6 keys; the earlier backup {full} has 60"])


@pytest.mark.parametrize("later", [EMPTY, HOLED])
def test_keep_1_spares_the_last_set_with_the_keys(tmp_path: Path, later: tuple[int, int, int]) -> None:
    older, _, between, _ = write_sets(tmp_path, FULL, FULL, later, later)
    newest, *others = open_store(tmp_path).newest_first()
    assert [listed.folder for listed in filter(Expiry(newest.backup, 1).ends, others)] == [between, older]


def test_the_command_that_deletes_a_spared_set_on_the_hosts_names_the_environment(tmp_path: Path) -> None:
    full, _ = write_sets(tmp_path, FULL, EMPTY)
    newest, earlier = (listed.backup for listed in open_store(tmp_path).newest_first())
    assert newest is not None
    assert earlier is not None
    finding = collapse_finding(read_place(f"hosts:/srv/backup/{full.name}"), earlier, newest)
    assert finding.hint.endswith(f"shardwright backup delete hosts:/srv/backup/{full.name} inventories/NAME")
