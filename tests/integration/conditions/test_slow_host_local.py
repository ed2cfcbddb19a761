"""A host whose commands are late: what was not seen is unknown, never absent. redis-py and /proc judge."""

import os
import shutil
import subprocess

import pytest
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        made.write(STANDALONE.format(name=made.name, port=made.ports[0]))
        assert (done := made.shardwright("deploy", ".")).code == 0, done
        client("127.0.0.1", made.ports[0]).set("kept", "1")
        yield made


def hang(local, monkeypatch, program, arguments):
    """Make `program` stand still if its arguments match this pattern of the shell."""
    wrapper = local.directory / "wrappers" / program
    wrapper.parent.mkdir()
    wrapper.write_text(
        f'#!/bin/sh\ncase "$*" in {arguments}) exec sleep 300 ;; esac\nexec {shutil.which(program)} "$@"\n'
    )
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", f"{wrapper.parent}:{os.environ['PATH']}")


@pytest.mark.long
def test_a_removal_deletes_nothing_until_it_has_seen_that_no_server_runs(local, monkeypatch):
    remove = ("remove", ".", "--delete-data", local.name)
    (files,) = local.base.rglob("appendonlydir")
    with monkeypatch.context() as patch:
        hang(local, patch, "ls", "*/cwd")
        done = local.shardwright(*remove)
    assert (done.code, "[host-too-slow]" in done.err, "processes (late)" in done.err) == (3, True, True), done
    assert client("127.0.0.1", local.ports[0]).get("kept") == "1"
    assert any(files.iterdir())

    # Like a server that is slow to start, this one has no pidfile and no port.
    words = [bundled_binary(), "--port", "0", "--unixsocket", "socket", "--save", ""]
    with subprocess.Popen(words, cwd=files.parent, stdout=subprocess.DEVNULL) as server:
        try:
            wait_for((files.parent / "socket").exists, "the server runs")
            done = local.shardwright(*remove)
        finally:
            server.terminate()
    assert (done.code, "[stop-incomplete]" in done.err, f"pid {server.pid}" in done.err) == (5, True, True), done
    assert any(files.iterdir())

    assert (done := local.shardwright(*remove)).code == 0, done
    assert (local.servers(), files.exists()) == ([], False)


@pytest.mark.long
def test_no_verb_takes_an_unseen_server_for_a_stopped_or_foreign_one(local, monkeypatch):
    pids = local.servers()
    hang(local, monkeypatch, "ls", "*/cwd")
    for verb in ("deploy", "start", "stop --allow stops-servers", "restart --allow restarts-without-replica"):
        done = local.shardwright(*verb.split(), ".")
        assert (done.code, "[host-too-slow]" in done.out + done.err) == (3, True), done
    done = local.shardwright("verify", ".")
    assert (done.code, "processes (late)" in " ".join(done.out.split())) == (0, True), done
    assert local.servers() == pids


@pytest.mark.long
def test_servers_stop_and_start_while_only_the_free_space_is_unknown(local, monkeypatch):
    hang(local, monkeypatch, "df", "-Pk*")
    assert (done := local.shardwright("stop", ".", "--allow", "stops-servers")).code == 0, done
    assert local.servers() == []
    assert (done := local.shardwright("start", ".")).code == 0, done
    assert client("127.0.0.1", local.ports[0]).get("kept") == "1"
