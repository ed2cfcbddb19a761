"""After a boot from an older disk, or with an emptied directory, one line from the hint ends it. redis-py reads the keys."""

from __future__ import annotations

import os
import re
import shutil
import time

import pytest
from tests.integration.data_safety.copies import SNAPSHOTS, start_alone
from tests.integration.data_safety.outages import watched
from tests.kit.failures.bad_disks import data_of, put_snapshot_back, take_snapshot
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.projects.local_sentinels import LIMIT, Deployment
from tests.kit.waiting import wait_for

__all__ = ["watched"]
pytestmark = pytest.mark.engine

DEPLOY, STOP = "shardwright deploy .", "shardwright stop . --allow stops-servers"
KEYS = {f"k{n}": "old" for n in range(100)}


def deploy_with_keys(watched: Deployment, more: str = "", down_after: int = 30) -> int:
    """Returns the primary. By default, no delay of this machine makes the Sentinels replace it."""
    watched.write(watched.spec(more, down_after))
    succeeds(DEPLOY, watched)
    watched.at(watched.primary()).mset(KEYS)
    await_keys(watched, len(KEYS))
    return watched.primary()


def await_keys(watched: Deployment, keys: int) -> None:
    def have_them() -> bool:
        infos = [watched.at(port).info() for port in watched.ports]
        return all(info.get("db0", {}).get("keys") == keys and not info.get("aof_buffer_length") for info in infos)

    wait_for(have_them, f"all servers have {keys} keys", limit=LIMIT)


def let_days_pass(watched: Deployment) -> None:
    """All sets grow old, and the servers restart. Then nothing shows any more with which data the primary had started."""
    for port in watched.ports:
        for file in data_of(watched, port).glob("aside/*/*"):
            if file.name in ("facts", "reported"):
                os.utime(file, (0, 0))
    succeeds("shardwright restart .", watched)
    time.sleep(5)  # after a start, the guard looks at the sets every 2 s


@pytest.mark.parametrize("more", ["", pytest.param(SNAPSHOTS, marks=pytest.mark.long)], ids=["aof", "rdb"])
@pytest.mark.covers("`import` of files aside")
def test_the_hint_imports_the_files_aside_and_undoes_nothing(watched: Deployment, more: str) -> None:
    port = deploy_with_keys(watched, more)
    if more == SNAPSHOTS:
        watched.at(port).save()
    take_snapshot(watched, port)
    time.sleep(3)  # closer times count as the same writes
    large = os.urandom(3 << 20).hex()  # it takes two pieces
    watched.at(port).mset({"k0": "lost", "large": large, "rewritten": "lost", "deleted": "lost"})
    watched.at(port).set("expires", "lost", ex=3600)
    succeeds(STOP, watched)
    put_snapshot_back(watched, port)
    (data_of(watched, port) / ".shardwright-running").unlink()  # as after a clean stop: it waits for nobody
    start_alone(watched, port, *({*watched.ports} - {port}))
    await_keys(watched, len(KEYS))

    line = advised("newer-files-aside", prints(DEPLOY, watched), "shardwright import")
    if more == SNAPSHOTS:
        let_days_pass(watched)
        assert advised("newer-files-aside", prints(DEPLOY, watched), "shardwright import") == line
    client = watched.at(watched.primary())
    client.mset({"k0": "since", "rewritten": "since"})
    assert "would add 3 missing keys" in prints(f"{line} --dry", watched)
    assert not client.exists("large")

    assert "other values: 2 keys" in succeeds(line, watched)
    assert client.mget("k0", "rewritten", "deleted") == ["since", "since", "lost"]
    assert client.get("large") == large
    assert client.ttl("expires") > 0
    assert "newer-files-aside" not in prints("shardwright verify .", watched)

    client.delete("deleted")
    succeeds(line, watched)
    assert not client.exists("deleted")


@pytest.mark.covers("`deploy` with an emptied directory")
def test_the_hint_starts_a_primary_whose_directory_was_emptied(watched: Deployment) -> None:
    port = deploy_with_keys(watched, down_after=3)
    succeeds(STOP, watched)
    shutil.rmtree(data_of(watched, port))
    shutil.rmtree(data_of(watched, port + 20_000))

    consent = advised("data-dir-unmarked", prints(f"{DEPLOY} --dry", watched), "--")
    preview = prints(f"{DEPLOY} {consent} --dry", watched)
    assert re.findall(r"give up the data of here:(\d+)", preview) == [str(port), str(port + 20_000)]
    succeeds(f"{DEPLOY} {consent}", watched)
    await_keys(watched, len(KEYS))
    assert (watched.base / f"config/{watched.name}/{port}.expected").exists()


@pytest.mark.long
def test_data_without_its_mark_needs_a_second_consent(watched: Deployment) -> None:
    port = deploy_with_keys(watched)
    succeeds(STOP, watched)
    (data_of(watched, port) / ".shardwright-node").unlink()

    line = f"{DEPLOY} --allow starts-empty"
    consent = advised("hazard-not-allowed", prints(line, watched), "--")
    assert "opens-foreign-data" in consent
    succeeds(f"{line} {consent}", watched)
    await_keys(watched, len(KEYS))


@pytest.mark.long
def test_a_missing_directory_is_not_made_and_keeps_no_other_server_down(watched: Deployment) -> None:
    primary = deploy_with_keys(watched)
    missing, other = (port for port in watched.ports if port != primary)
    watched.kill(missing)
    data = data_of(watched, missing)
    data.rename(watched.base / "unmounted")
    # A run that goes on would write these files.
    watched.write(watched.spec("settings: {maxmemory: 64mb}", down_after=30))
    configs = {path: path.read_bytes() for path in watched.base.glob("config/*/*.conf")}

    for options in (["--dry"], []):
        done = watched.shardwright("deploy", ".", *options)
        assert (done.code, "[data-dir-unmarked]" in done.out + done.err) == (4, True), done
    assert not data.exists()
    assert {path: path.read_bytes() for path in configs} == configs

    watched.kill(other)
    done = watched.shardwright("deploy", ".")
    assert (done.code, "[data-dir-unmarked]" in done.err) == (4, True), done
    assert "nothing was changed" not in done.err
    assert not data.exists()
    assert watched.at(other).ping()

    (watched.base / "unmounted").rename(data)
    succeeds(DEPLOY, watched)
    await_keys(watched, len(KEYS))
