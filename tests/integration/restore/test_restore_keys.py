"""Keys that were deleted by mistake come back from a backup, and all others stay as clients left them."""

from __future__ import annotations

import json
import random
import shutil
import tracemalloc
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, killed
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import client, lab

pytestmark = [pytest.mark.engine, pytest.mark.independent]
USERS = {f"user:{n}".encode(): b"saved" for n in range(30)}
OTHERS = dict.fromkeys((*(f"cart:{n}".encode() for n in range(30)), b"user", b"a*; b", b"ax; b"), b"saved")
SERVER = " ".join(engine())
RESTORE = f"shardwright restore . --from sets {SERVER}"


def fill(site: Site) -> None:
    with site.clients() as clients:
        clients.flushall()
        clients.mset_nonatomic(USERS | OTHERS)
        clients.hset(b"user:\xff", mapping={"name": "binary"})
        clients.expire("user:1", 3_600)


@pytest.fixture(scope="module")
def formed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("keys")
    with lab(directory, 3, password=PASSWORD) as made:
        site = Site(made, directory, f"keys-{made.ports[0]}", replicas=0)
        fill(site)
        backed_up(site, directory / "first")
        yield site


@pytest.fixture
def clients(formed: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[redis.RedisCluster]:
    """The cluster as it was backed up. The working directory has its cluster.yml, and that backup in `sets`."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(formed.directory / "cluster.yml", ".")
    shutil.copytree(formed.directory / "first", "sets")
    fill(formed)
    with formed.clients() as opened:
        yield opened


def names(clients: redis.RedisCluster) -> set[bytes]:
    return set(clients.scan_iter())


@pytest.mark.covers("`restore` of chosen keys")
def test_only_the_missing_keys_of_the_pattern_come_back(clients: redis.RedisCluster) -> None:
    clients.delete(*USERS, b"user:\xff", "user", "cart:1")
    clients.set("user:2", "newer")
    before = names(clients)
    preview = succeeds(f"{RESTORE} --keys 'user:*' --dry")
    assert "has 31 keys for the pattern 'user:*'" in preview
    assert "missing now: 30; existing, and to be kept: 1" in preview
    assert names(clients) == before

    assert ": 31 keys; 1 of them existed already" in succeeds(f"{RESTORE} --keys 'user:*'")
    assert names(clients) == before | USERS.keys() | {b"user:\xff"}
    assert dict(zip(USERS, clients.mget_nonatomic([*USERS]), strict=True)) == USERS | {b"user:2": b"newer"}
    assert (clients.hget(b"user:\xff", "name"), 0 < clients.ttl("user:1") <= 3_600) == (b"binary", True)


def test_a_large_value_is_never_held_whole(formed: Site, clients: redis.RedisCluster) -> None:
    value = random.Random(1).randbytes(24_000_000)
    clients.set("large", value, pxat=4_000_000_000_000)
    clients.set("large in memory", bytes(8_000_000))
    backed_up(formed, Path("large"))
    clients.flushall()
    line = f"{RESTORE.replace('sets', 'large')} --keys 'large*'"
    succeeds(f"{line} --dry")  # imports all modules
    tracemalloc.start()
    try:
        succeeds(line)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert clients.get("large") == value
    assert clients.pexpiretime("large") == 4_000_000_000_000
    assert clients.get("large in memory") == bytes(8_000_000)
    assert peak < len(value)


@pytest.mark.long
def test_a_large_key_that_exists_is_replaced_only_with_the_consent(formed: Site, clients: redis.RedisCluster) -> None:
    fields = {b"%d" % n: random.Random(n).randbytes(1_000) for n in range(6_000)}
    clients.hset("large", mapping=fields)
    clients.hpexpireat("large", 4_000_000_000_000, *fields)
    backed_up(formed, Path("large"))
    clients.set("large", "newer")
    line = f"{RESTORE.replace('sets', 'large')} --keys large"
    assert "1 of them existed already" in succeeds(line)
    assert clients.get("large") == b"newer"
    succeeds(f"{line} --start-over --allow overwrites-keys")
    assert clients.hgetall("large") == fields
    assert clients.hpexpiretime("large", "0") == [4_000_000_000_000]
    assert names(clients) == USERS.keys() | OTHERS.keys() | {b"user:\xff", b"large"}


@pytest.mark.parametrize("has_scripts", [True, False])
def test_a_plan_asks_for_many_keys_at_once_if_it_may(formed: Site, clients: redis.RedisCluster, has_scripts) -> None:
    clients.delete("user:1", "user:2")
    for primary in formed.primaries():
        primary.config_resetstat()
        primary.execute_command("ACL", "SETUSER", "default", "+@all" if has_scripts else "-eval_ro")
    try:
        preview = succeeds(f"{RESTORE} --keys 'user:*' --start-over --dry")
    finally:
        for primary in formed.primaries():
            primary.execute_command("ACL", "SETUSER", "default", "+@all")
    assert "missing now: 2; existing, and to be kept: 29" in preview
    scripts = [primary.info("commandstats")["cmdstat_eval_ro"]["calls"] for primary in formed.primaries()]
    assert scripts == [int(has_scripts)] * 3


def test_an_empty_backup_is_chosen_only_by_its_name(formed: Site, clients: redis.RedisCluster) -> None:
    """The nightly backup has run after the mistake, and may keep only one set."""
    (full,) = Path("sets").iterdir()
    clients.flushall()
    empty = backed_up(formed, Path("sets"), "--keep", "1")
    printed = prints(f"{RESTORE} --keys '*'")
    assert f"{empty.name}, has 0 keys; the earlier {full.name} has 64" in printed
    assert names(clients) == set()
    succeeds(advised("backup-keys-collapsed", printed, f"shardwright restore . --from {full}"))
    assert names(clients) == USERS.keys() | OTHERS.keys() | {b"user:\xff"}


@pytest.mark.long
def test_existing_keys_are_replaced_only_with_the_consent(clients: redis.RedisCluster) -> None:
    clients.mset_nonatomic({"user:2": "wrong", "user:22": "newer", "cart:2": "newer"})
    line = f"{RESTORE} --data 'keys=user:[0-9]' --allow overwrites-keys"
    assert "to be replaced: 10" in succeeds(f"{line} --dry")
    succeeds(line)
    assert clients.mget_nonatomic("user:2", "user:22", "cart:2") == [b"saved", b"newer", b"newer"]


@pytest.mark.long
def test_a_shard_narrows_the_pattern(clients: redis.RedisCluster) -> None:
    clients.flushall()
    succeeds(f"{RESTORE} --keys 'cart:*' --shard shard-3")
    assert names(clients) == {key for key in OTHERS if key.startswith(b"cart:") and clients.keyslot(key) > 10_922}


@pytest.mark.long
def test_a_pattern_without_a_match_changes_nothing(clients: redis.RedisCluster) -> None:
    clients.flushall()
    for dry in ("", "--dry"):
        printed = prints(f"{RESTORE} --keys user: {dry}")
        assert "has 64 keys, but none that matches 'user:'" in printed
    assert "64 keys" in succeeds(advised("keys-not-in-backup", printed, "shardwright"))
    assert names(clients) == set()


@pytest.mark.long
def test_a_killed_restore_is_finished_by_its_hint(formed: Site, clients: redis.RedisCluster) -> None:
    """The marker lists restores with a semicolon and a blank between them."""
    clients.flushall()
    words = ("restore", str(formed.directory), "--from", str(Path("sets").absolute()), "--keys", r"a\*; b")
    assert killed(1, "after", "tool", *words).returncode == -9
    printed = prints(f"shardwright backup create . --to later {SERVER}")
    succeeds(advised("restore-unfinished", printed, "shardwright").replace("DIRECTORY", "sets"))
    assert names(clients) == {b"a*; b"}


@pytest.mark.long
def test_only_the_missing_keys_must_fit(formed: Site, clients: redis.RedisCluster) -> None:
    clients.set("{a}large", b"x" * 8_000_000)
    clients.set("{a}small", "saved")
    backed_up(formed, Path("large"))
    clients.delete("{a}large", "{a}small")
    owner = client(clients.get_node_from_key("a").port, PASSWORD)
    owner.config_set("maxmemory", owner.info("memory")["used_memory"] + 4_000_000)
    try:
        line = RESTORE.replace("sets", "large")
        assert "exceeds-memory" in prints(f"{line} --keys '{{a}}*'")
        succeeds(f"{line} --keys '{{a}}s*'")
    finally:
        owner.config_set("maxmemory", 0)
    assert clients.mget("{a}large", "{a}small") == [None, b"saved"]


def test_quick_backups_in_a_row_have_different_times(formed: Site, tmp_path: Path) -> None:
    """Their times say which one is the newest: in a directory that of the manifest, in a remote that of the name."""
    folders = [backed_up(formed, tmp_path) for _ in range(4)]
    named = [folder.name.split("-")[-2] for folder in folders]
    made = [json.loads((folder / "manifest.json").read_text())["made"] for folder in folders]
    assert (named, made) == (sorted({*named}), sorted({*made}))
