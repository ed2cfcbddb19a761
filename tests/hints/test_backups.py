"""A backup or a restore of real servers goes wrong, and its hint leads to one that works."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, backed_up, program
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import lab
from tests.kit.repeating import repeating

pytestmark = pytest.mark.engine
KEYS = {f"k{n}": b"saved" for n in range(12)}
BACKUP, VERIFY = "shardwright backup create . --to sets", "shardwright verify ."
RESTORE = "shardwright restore . --from sets --into running --allow serves-partial-data"


@pytest.fixture(scope="module")
def formed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("backups")
    with lab(directory, 3, password=PASSWORD) as made:
        site = Site(made, directory, f"backups-{made.ports[0]}", replicas=0)
        site.clients().mset_nonatomic(KEYS)
        backed_up(site, directory / "first")
        yield site


@pytest.fixture
def site(formed: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    """The cluster with its keys. The working directory has its cluster.yml, and one good backup in `sets`."""
    monkeypatch.chdir(tmp_path)
    Path("cluster.yml").write_text((formed.directory / "cluster.yml").read_text() + "backup: {to: sets}\n")
    shutil.copytree(formed.directory / "first", "sets")
    formed.clients().flushall()
    formed.clients().mset_nonatomic(KEYS)
    return formed


def sets() -> list[Path]:
    return sorted(manifest.parent for manifest in Path("sets").glob("*/manifest.json"))


def damage(folder: Path) -> None:
    snapshot = folder / "shard-2.rdb"
    snapshot.write_bytes(snapshot.read_bytes()[::-1])


def chosen(listing: str, but: Path) -> str:
    """The command that checks the newest complete backup of a list, leaving one out."""
    complete = re.findall(r"(?m)^(\S+) .* keys", succeeds(listing))
    return f"shardwright backup check {[folder for folder in complete if Path(folder).name != but.name][-1]}"


@contextmanager
def forbidden(command: str, server: redis.Redis) -> Iterator[None]:
    server.execute_command("ACL", "SETUSER", "default", f"-{command}")
    try:
        yield
    finally:
        server.execute_command("ACL", "SETUSER", "default", "+@all")


@pytest.mark.long
@pytest.mark.usefixtures("site")
def test_a_damaged_backup() -> None:
    bad = Path(shutil.copytree(sets()[0], "sets/bad"))
    damage(bad)
    listing = advised("backup-damaged", prints(f"shardwright backup check {bad}"), "shardwright")
    assert "12 keys" in succeeds(chosen(listing, bad))


@pytest.mark.long
@pytest.mark.usefixtures("site")
@pytest.mark.parametrize("given", ["sets/half", "sets"])
def test_a_folder_that_is_no_backup(given: str) -> None:
    Path("sets/half").mkdir()
    listing = advised("backup-incomplete", prints(f"shardwright backup check {given}"), "shardwright")
    assert "12 keys" in succeeds(chosen(listing, Path(given)))
    assert sets()[0].name in succeeds(
        advised("backup-not-deleted", prints(f"shardwright backup delete {given}"), "shardwright")
    )


@pytest.mark.usefixtures("site")
def test_a_directory_without_backups() -> None:
    shutil.rmtree(sets()[0])
    assert "sets has no backups" in succeeds(advised("backup-incomplete", prints(RESTORE), "shardwright"))


@pytest.mark.usefixtures("site")
def test_a_backup_with_a_file_of_somebody_else() -> None:
    old = Path(shutil.copytree(sets()[0], "sets/a-20200101T000000Z-0000"))
    (old / "notes").touch()
    listing = advised("backup-not-deleted", prints(f"shardwright backup delete {old}"), "ls")
    assert b"notes" in program(*listing.split())
    (old / "notes").unlink()
    succeeds(f"shardwright backup delete {old}")
    assert not old.exists()


@pytest.mark.long
@pytest.mark.usefixtures("site")
def test_a_backup_without_a_signature() -> None:
    (unsigned,) = sets()
    program("ssh-keygen", "-t", "ed25519", "-N", "", "-f", "key")
    Path("signers").write_text(f"backup {Path('key.pub').read_text()}")
    succeeds(f"{BACKUP} --signing-key key")
    listing = advised(
        "backup-unsigned", prints(f"shardwright backup check {unsigned} --signers signers"), "shardwright"
    )
    assert "12 keys" in succeeds(f"{chosen(listing, unsigned)} --signers signers")


@pytest.mark.long
def test_a_server_that_refuses_what_a_backup_needs(site: Site) -> None:
    with forbidden("sync", site.primaries()[0]):
        printed = prints(BACKUP)
        assert "NOPERM" in printed
        status = prints(advised("snapshot-not-sent", printed, "shardwright"))
        assert ("[users-differ]" in status, "unreachable" in status) == (True, False), status
    with forbidden("function|list", site.primaries()[0]):
        printed = prints(BACKUP)
        assert "NOPERM" in printed
        assert f"here:{site.made.ports[0]}" in prints(advised("command-unanswered", printed, "shardwright"))
    succeeds(BACKUP)
    assert len(sets()) == 2


@pytest.mark.long
def test_a_cluster_that_changes_during_backups(site: Site) -> None:
    servers = site.primaries()
    site.delay_snapshots(1)
    with repeating(lambda: [one.execute_command("CLUSTER", "BUMPEPOCH") for one in servers], pause=0.2, limit=30):
        printed = prints(BACKUP)
    site.delay_snapshots(0)
    assert succeeds(advised("backup-slots-moved", printed, "shardwright")).count(" primary ") == 3
    succeeds(BACKUP)
    assert len(sets()) == 2


@pytest.mark.long
@pytest.mark.usefixtures("site")
def test_an_old_backup() -> None:
    (folder,) = sets()
    manifest = folder / "manifest.json"
    manifest.write_text(re.sub(r"\d{4}(-?\d\d-?\d\dT)", r"2020\1", manifest.read_text()))
    succeeds(advised("backup-too-old", prints(VERIFY), "shardwright"))
    assert len(sets()) == 2
    succeeds(VERIFY)


@pytest.mark.long
@pytest.mark.usefixtures("site")
def test_a_drill_that_failed_and_one_that_is_old() -> None:
    damage(sets()[0])
    assert "[backup-damaged]" in prints("shardwright backup drill .")
    printed = prints(VERIFY)
    succeeds(advised("backup-drill-failed", printed, "shardwright backup create"))
    succeeds(advised("backup-drill-failed", printed, "shardwright backup drill"))
    assert "restored 12 keys" in succeeds(VERIFY)

    (record,) = Path("sets").glob("*.drill.json")
    record.write_text(json.dumps(json.loads(record.read_text()) | {"ended": 1_600_000_000}))
    succeeds(advised("backup-drill-too-old", prints(VERIFY), "shardwright"))
    succeeds(VERIFY)


def broken_off(site: Site, line: str = RESTORE) -> str:
    """What a restore into the emptied cluster prints, whose last primary refuses keys."""
    site.clients().flushall()
    last = site.clients().nodes_manager.slots_cache[16_383][0].redis_connection
    with forbidden("restore", last):
        return prints(line)


@pytest.mark.long
def test_a_restore_that_failed_is_finished_before_the_next_backup(site: Site) -> None:
    status = prints(advised("restore-failed", broken_off(site), "shardwright"))
    assert (status.count(" primary "), "[restore-unfinished]" in status) == (3, True), status
    assert None in site.clients().mget_nonatomic([*KEYS])
    succeeds(advised("restore-unfinished", prints(BACKUP), "shardwright").replace("DIRECTORY", "sets"))
    assert site.clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]
    assert "backed up 12 keys" in succeeds(BACKUP)


@pytest.mark.long
def test_a_restore_that_failed_is_not_mixed_with_another_backup(site: Site) -> None:
    succeeds("shardwright backup create . --to others")
    broken_off(site)
    printed = prints(RESTORE.replace("sets", "others"))
    succeeds(advised("restore-unfinished", printed, "shardwright restore").replace("DIRECTORY", "sets"))
    assert site.clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.mark.long
def test_a_restore_of_one_shard_that_failed(site: Site) -> None:
    broken_off(site, "shardwright restore . --from sets --shard shard-3")
    succeeds(advised("restore-unfinished", prints(BACKUP), "shardwright").replace("DIRECTORY", "sets"))
    assert 0 < sum(primary.dbsize() for primary in site.primaries()) < len(KEYS)
    succeeds(BACKUP)


@pytest.mark.long
def test_a_client_that_deletes_keys_during_a_restore(site: Site) -> None:
    clients = site.clients()
    clients.flushall()
    with repeating(lambda: clients.delete(*KEYS), pause=0.01, limit=30):
        printed = prints(RESTORE)
    succeeds(f"{RESTORE} {advised('restore-incomplete', printed, '--')}")
    assert site.clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]
