"""A restore into a running deployment runs twice with the same consents. What clients did in between stays."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import LIBRARY, PASSWORD, Site, backed_up, engine, killed
from tests.kit.backups.one_primary import described
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import lab
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import SHARDWRIGHT

pytestmark = [pytest.mark.engine, pytest.mark.independent]
SAVED = {f"user:{n}".encode(): b"saved" for n in range(30)}
SERVER = " ".join(engine())
OVERWRITE = "--allow overwrites-keys"
FORMS = {
    "whole": "--into running --allow serves-partial-data",
    "whole, overwriting": f"--into running --allow serves-partial-data {OVERWRITE}",
    "shard": "--shard shard-1",
    "shard, overwriting": f"--shard shard-1 {OVERWRITE}",
    "keys": "--keys 'user:*'",
    "keys, overwriting": f"--keys 'user:*' {OVERWRITE}",
}
EACH_FORM = [pytest.param(form, marks=() if form == "keys, overwriting" else pytest.mark.long) for form in FORMS]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("again")
    with lab(directory, 3, password=PASSWORD) as made:
        formed = Site(made, directory, f"again-{made.ports[0]}", replicas=0)
        formed.clients().mset_nonatomic(SAVED)
        for primary in formed.primaries():
            primary.function_load(LIBRARY)
        backed_up(formed, directory / "first")
        yield formed


@pytest.fixture
def clients(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[redis.RedisCluster]:
    """The empty cluster. The working directory has its cluster.yml, and its backup in `sets`."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(site.directory / "cluster.yml", ".")
    shutil.copytree(site.directory / "first", "sets")
    empty(site)
    with site.clients() as opened:
        yield opened


def empty(site: Site) -> None:
    for primary in site.primaries():
        primary.flushall()
        primary.function_flush()


def line(form: str) -> str:
    return f"shardwright restore . --from sets {FORMS[form]} {SERVER}"


def interrupt(form: str, effect: int = 2) -> bool:
    """Kill the restore, by default after the keys of the first shard. Returns whether it has that many effects."""
    words = ("restore", str(Path.cwd()), "--from", str(Path("sets").absolute()), *shlex.split(FORMS[form]))
    done = killed(effect, "after", "tool", *words)
    assert done.returncode in (0, -9), done.stderr
    return done.returncode == -9


def contents(clients: redis.RedisCluster) -> dict[bytes, bytes]:
    names = [name for name in clients.scan_iter() if not name.startswith(b"shardwright:")]
    return dict(zip(names, clients.mget_nonatomic(names), strict=True))


def wanted(clients: redis.RedisCluster, form: str) -> dict[bytes, bytes]:
    return {key: value for key, value in SAVED.items() if "shard" not in form or clients.keyslot(key) <= 5_461}


def work(clients: redis.RedisCluster) -> dict[bytes, bytes]:
    """Delete one key of the first shard, change another, and add one. Returns all keys."""
    deleted, changed, *_ = wanted(clients, "shard")
    clients.delete(deleted)
    clients.mset_nonatomic({changed: "changed", "new": "written"})
    return contents(clients)


@pytest.mark.parametrize("form", EACH_FORM)
def test_a_restore_that_has_ended_writes_nothing_again(clients: redis.RedisCluster, form: str) -> None:
    succeeds(line(form))
    assert contents(clients) == wanted(clients, form)
    left = work(clients)
    assert "would write" not in succeeds(f"{line(form)} --dry")
    printed = succeeds(line(form))
    assert contents(clients) == left
    succeeds(f"{line(form)} {advised('not-restored', printed, '--')}")
    assert contents(clients) == (
        left | wanted(clients, form) if OVERWRITE in line(form) else wanted(clients, form) | left
    )


@pytest.mark.parametrize("form", EACH_FORM)
def test_an_interrupted_restore_does_not_go_on_over_the_work_of_clients(clients: redis.RedisCluster, form: str) -> None:
    assert interrupt(form)
    left = work(clients)
    assert "[restore-unfinished]" in prints(f"{line(form)} --dry")
    printed = prints(line(form))
    assert contents(clients) == left
    succeeds(f"{line(form)} {advised('restore-unfinished', printed, '--')}")
    assert contents(clients).keys() == left.keys() | wanted(clients, form).keys()
    assert not clients.exists("shardwright:restoring")


@pytest.mark.long
@pytest.mark.parametrize("effect", [1, 4, 5, 8], ids=["the marker", "the last keys", "a function", "the end"])
def test_a_kill_at_the_other_stages(clients: redis.RedisCluster, effect: int) -> None:
    assert interrupt("whole, overwriting", effect)
    left = work(clients)
    assert ("[not-restored]" if effect == 8 else "[restore-unfinished]") in prints(line("whole, overwriting"))
    assert contents(clients) == left


@pytest.mark.long
def test_a_proof_in_between_is_not_taken_for_a_client(clients: redis.RedisCluster) -> None:
    assert interrupt("whole, overwriting")
    assert "[restore-unfinished]" in prints("shardwright verify .")
    succeeds(line("whole, overwriting"))
    assert (contents(clients), clients.exists("shardwright:restoring")) == (SAVED, 0)


@pytest.mark.long
def test_writes_stop_only_a_restore_that_overwrites(site: Site, clients: redis.RedisCluster) -> None:
    for form, result in (("keys", SAVED), ("keys, overwriting", wanted(clients, "shard"))):
        empty(site)
        assert interrupt(form)
        clients.set("user:1", "changed")
        prints(line(form))
        assert contents(clients) == result | {b"user:1": b"changed"}


@pytest.mark.long
@pytest.mark.parametrize("doing", ["script", "reset", "function", "no notes"])
def test_other_doings_of_clients_are_noticed(site: Site, clients: redis.RedisCluster, doing: str) -> None:
    assert interrupt("whole")
    key = next(iter(contents(clients)))
    if doing != "function":
        clients.eval("return redis.call('UNLINK', KEYS[1])", 1, key)
    for primary in site.primaries():
        if doing == "reset":
            primary.config_resetstat()
        elif doing == "function":
            primary.function_load(LIBRARY.replace("hello", "newer"))
        elif doing == "no notes":
            primary.function_flush()
    left = contents(clients)
    assert "[restore-unfinished]" in prints(line("whole"))
    assert contents(clients) == left


@pytest.mark.long
def test_the_same_command_does_not_take_a_later_backup(site: Site, clients: redis.RedisCluster) -> None:
    succeeds(line("keys, overwriting"))
    later = backed_up(site, Path("sets"))
    assert "shardwright_restores" not in (later / "manifest.json").read_text()
    succeeds("shardwright verify .")
    left = work(clients)
    printed = prints(line("keys, overwriting"))
    assert (later.name in printed, contents(clients)) == (True, left)
    succeeds(f"{line('keys, overwriting')} {advised('restore-not-empty', printed, '--')}")
    assert contents(clients) == left | SAVED


@pytest.mark.long
def test_data_that_is_lost_again_comes_back(clients: redis.RedisCluster) -> None:
    for _ in range(2):
        clients.flushall()
        succeeds(line("keys"))
        assert contents(clients) == SAVED


@pytest.mark.long
@pytest.mark.parametrize("sentinels", [True, False], ids=["sentinels", "standalone"])
def test_one_primary_and_a_job_that_deploys_first(site: Site, tmp_path: Path, sentinels: bool) -> None:
    """The first restore fails at its keys. The proof of the second deploy is not taken for the work of a client."""
    restore = f"shardwright restore . --from {next((site.directory / 'first').iterdir())} {FORMS['whole, overwriting']}"
    with described(tmp_path, "valkey", bundled_binary(), sentinels=sentinels) as made:
        succeeds("shardwright deploy .", made)
        primary = made.at(made.primary() if sentinels else made.ports[0])
        primary.execute_command("ACL", "SETUSER", "default", "-wait")
        assert "[restore-failed]" in prints(restore, made)
        primary.execute_command("ACL", "SETUSER", "default", "+@all")
        succeeds("shardwright deploy .", made)
        succeeds(restore, made)
        assert primary.dbsize() == len(SAVED)
        primary.delete("user:1")
        primary.set("user:2", "changed")
        succeeds("shardwright stop . --allow stops-servers", made)
        succeeds("shardwright start .", made)
        succeeds(restore, made)
        assert made.at(made.primary() if sentinels else made.ports[0]).mget("user:1", "user:2") == [None, "changed"]


@pytest.mark.long
def test_an_interrupted_restore_is_given_up_by_the_hint(clients: redis.RedisCluster) -> None:
    assert interrupt("keys")
    left = work(clients)
    hint = advised("restore-unfinished", prints(line("keys")), "shardwright cli")
    subprocess.run(
        [SHARDWRIGHT, *shlex.split(hint)[1:]], env=os.environ | {"SHARDWRIGHT_PASSWORD": PASSWORD}, check=True
    )
    succeeds("shardwright verify .")
    assert contents(clients) == left
