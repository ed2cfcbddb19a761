"""Servers on this machine whose append-only files are deleted while they run. redis-py counts the keys."""

import shutil
from pathlib import Path

import pytest
from tests.kit.projects.local_standalone import SENTINELS, at, local, says, write  # noqa: F401 - a fixture
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(600)]
KEYS = {f"key-{n}": str(n) for n in range(100)}
AOF = "persistence: {aof: true, save: []}"
RESTART = ("restart", ".", "--allow", "restarts-without-replica")
STOP = ("stop", ".", "--allow", "stops-servers")


def aof_of(port):
    return Path(at(port).config_get("dir")["dir"], "appendonlydir")


def test_one_server_is_not_ended_until_it_has_written_its_file_again(local):  # noqa: F811
    port = local.ports[0]
    write(local, "mode: standalone", AOF)
    assert (done := local.shardwright("deploy", ".")).code == 0, done
    at(port).mset(KEYS)
    process = at(port).info()["run_id"]

    next(aof_of(port).glob("*.incr.aof")).unlink()
    assert says(done := local.shardwright(*RESTART), 4, "restart-loses-keys"), done
    shutil.rmtree(aof_of(port))
    for words in (RESTART, STOP, ("remove", *STOP[1:])):
        assert says(done := local.shardwright(*words), 4, "BGREWRITEAOF"), done
    write(local, "mode: standalone", AOF, "settings: {databases: 4}")
    assert says(done := local.shardwright("deploy", *RESTART[1:]), 4, "restart-loses-keys"), done
    assert at(port).info()["run_id"] == process

    at(port).bgrewriteaof()
    wait_for(lambda: not at(port).info()["aof_rewrite_in_progress"])
    assert (done := local.shardwright("deploy", *RESTART[1:])).code == 0, done
    assert (at(port).info()["run_id"] != process, at(port).dbsize()) == (True, len(KEYS))


def test_a_stop_needs_one_member_that_keeps_its_files(local):  # noqa: F811
    first, second = local.ports[:2]
    write(local, SENTINELS, AOF, servers=2)
    assert (done := local.shardwright("deploy", ".")).code == 0, done
    at(first).mset(KEYS)
    wait_for(lambda: at(second).dbsize() == len(KEYS) and not at(second).info()["aof_rewrite_in_progress"])

    for port in (first, second):
        shutil.rmtree(aof_of(port))
    assert says(done := local.shardwright(*STOP), 4, "restart-loses-keys"), done
    at(second).bgrewriteaof()
    wait_for(lambda: not at(second).info()["aof_rewrite_in_progress"])
    assert (done := local.shardwright(*STOP)).code == 0, done
    assert (done := local.shardwright("start", ".")).code == 0, done
    assert "password-files" not in done.out
    assert [at(port).dbsize() for port in (first, second)] == [len(KEYS)] * 2
