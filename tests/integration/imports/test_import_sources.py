"""Imports from sources that hide something, and the way back from their fence. redis-py judges the result."""

from __future__ import annotations

import shlex
import signal
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.kit.engines.modules import build_module
from tests.kit.hints.advice import advised
from tests.kit.imports.importing import contents, old_server, raw
from tests.kit.imports.live_imports import CUT_OVER, deployment, port_of, url_of
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]
long = pytest.mark.long
AT_ONCE = {"repl-diskless-sync-delay": "0"}
SERVER = ("--server", bundled_binary())
FENCED = "imports.control.fence.Fence.require_set"


@pytest.fixture
def into(tmp_path):
    with deployment(tmp_path / "new") as made:
        yield made


@contextmanager
def proxy_that_counts(server: redis.Redis, own: bytes, total: bytes) -> Iterator[str]:
    """Stands for a proxy of several shards: its INFO has the `total`, and all else goes to one server."""

    def carry(origin: socket.socket, destination: socket.socket) -> None:
        with suppress(OSError):
            while data := origin.recv(1 << 20):
                destination.sendall(data.replace(own, total))
            destination.shutdown(socket.SHUT_RDWR)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", port_of(server))) as shard:
                threading.Thread(target=carry, args=(self.request, shard), daemon=True).start()
                carry(shard, self.request)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"redis://127.0.0.1:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()


@contextmanager
def from_file(file: Path, port: int) -> Iterator[redis.Redis]:
    with subprocess.Popen([bundled_binary(), file], cwd=file.parent, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert any("Ready to accept" in line for line in server.stdout)
            yield raw("127.0.0.1", port)
        finally:
            server.kill()


@long
@pytest.mark.parametrize("ttl", [None, 9999])
def test_a_proxy_that_shows_one_shard_is_noticed_before_the_first_write(tmp_path, into, ttl) -> None:
    with old_server(tmp_path / "old", bundled_binary(), **AT_ONCE) as shard:
        for n in range(100):
            shard.set(f"key:{n}", n, ex=ttl)
        with proxy_that_counts(shard, b"db0:keys=100,", b"db0:keys=200,") as url:
            assert "counts 200 keys, but SCAN shows 100" in into.imports(url, "--writers-stopped").ends(4)
            assert "counts 200 keys, but has replicated 100" in into.imports(url, *SERVER, "--dry").ends()
    assert (contents(into.primaries()), into.is_marked()) == ({}, False)


@long
def test_a_renamed_command_counts_as_a_write_only_if_it_is_one(tmp_path, into) -> None:
    renamed = {"rename-command CONFIG": "settings", "rename-command INCR": "more"}
    with old_server(tmp_path / "old", bundled_binary(), **renamed) as source:
        source.set("a", 1)

        def polled(*command: str) -> str:
            run = into.imports(url_of(source), "--writers-stopped")
            wait_for(lambda: source.execute_command(*command) and run.process.poll() is not None, "the import", 240)
            return run.output

        assert "source and target are equal" in polled("settings", "GET", "port")
        assert contents(into.primaries()) == contents([source])
        into.primaries()[0].flushall()
        assert "during the import: INCR" in polled("more", "a")


@long
def test_data_of_an_unknown_series_is_not_converted_without_consent(tmp_path, into) -> None:
    with old_server(tmp_path / "old", bundled_binary()) as source:
        source.sadd("members", "a")
        with proxy_that_counts(source, b"valkey_version:9.1.", b"valkey_version:99.1") as url:
            printed = into.imports(url, "--writers-stopped").ends(4)
    assert advised("hazard-not-allowed", printed, "--allow") == "--allow converts-unknown-series"
    assert contents(into.primaries()) == {}


@long
def test_time_series_with_compaction_rules_need_a_consent(tmp_path) -> None:
    module = build_module(tmp_path / "series.so", "timeseries")
    with (
        old_server(tmp_path / "old", bundled_binary(), loadmodule=str(module)) as source,
        deployment(tmp_path / "new", loadmodule=str(module)) as into,
    ):
        source.execute_command("timeseries.add", "plain")
        into.imports(url_of(source), "--writers-stopped", "--dry").ends()
        source.execute_command("timeseries.add", "sampled")
        source.execute_command("timeseries.add", "sampled")
        printed = into.imports(url_of(source), "--writers-stopped").ends(4)
        assert "1 key ('sampled') with compaction rules" in printed
        assert into.primaries()[0].dbsize() == 0
        into.imports(
            url_of(source), "--writers-stopped", *advised("hazard-not-allowed", printed, "--allow").split()
        ).ends()
        assert into.primaries()[0].execute_command("timeseries.get", "sampled") == 2


def test_a_closed_terminal_lifts_the_fence(tmp_path, into) -> None:
    with old_server(tmp_path / "old", bundled_binary(), **AT_ONCE) as source:
        printed = into.signalled("SIGHUP", FENCED, url_of(source), *SERVER, *CUT_OVER).ends(129)
        assert f"the fence of 127.0.0.1:{port_of(source)} was lifted" in printed
        assert source.set("a", 1)


@long
def test_a_user_who_may_not_set_the_fence_is_told_at_the_start(tmp_path, into) -> None:
    with old_server(tmp_path / "old", bundled_binary(), **AT_ONCE) as source:
        source.set("a", 1)
        source.execute_command("ACL", "SETUSER", "default", "-config|set")
        assert "the cut-over will fail" in into.imports(url_of(source), *SERVER, "--dry").ends()
        assert "[source-not-fenced]" in into.imports(url_of(source), *SERVER, *CUT_OVER).ends(5)
    assert (contents(into.primaries()), into.is_marked()) == ({}, False)


@long
@pytest.mark.parametrize("is_killed", [False, True], ids=["one run", "killed after the proof"])
def test_the_fence_outlasts_a_restart_until_it_is_lifted(tmp_path, into, is_killed) -> None:
    with block(2) as (port, replica_port):
        files = {each: tmp_path / f"{each}.conf" for each in (port, replica_port)}
        for each, file in files.items():
            file.write_text(
                f'port {each}\nbind 127.0.0.1\nsave ""\ndbfilename {each}.rdb\nrepl-diskless-sync-delay 0\n'
            )
        words = (f"redis://127.0.0.1:{port}", *SERVER, *CUT_OVER)
        with from_file(files[port], port), from_file(files[replica_port], replica_port) as replica:
            replica.execute_command("REPLICAOF", "127.0.0.1", port)
            wait_for(lambda: replica.execute_command("ROLE")[3] == b"connected", "the replica")
            if is_killed:
                into.signalled("SIGKILL", "app.imports.cut_over.CutOver.fence_and_prove", *words).ends(-signal.SIGKILL)
            printed = into.imports(*words).ends()
        with from_file(files[replica_port], replica_port) as replica:
            replica.execute_command("REPLICAOF", "NO", "ONE")
            with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
                replica.set("a", 1)
        with from_file(files[port], port) as source:
            with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
                source.set("a", 1)
            source.config_set("hz", 20)  # now its statistics don't show where the fence has come from
            into.imports(words[0], "--lift-fence").ends()
        with from_file(files[port], port) as source:
            assert source.set("a", 1)
    assert "lifts the fence" not in printed


@long
@pytest.mark.parametrize(
    ("name", "rights", "why"),
    [("old.conf", "-config|rewrite", "CONFIG REWRITE did not work"), ("started.conf", "", "each start replaces")],
)
def test_a_fence_that_cannot_be_saved_is_a_warning_and_can_be_lifted(tmp_path, into, name, rights, why) -> None:
    with block(1) as (port,):
        text = f"port {port}\nbind 127.0.0.1\nrepl-diskless-sync-delay 0\nuser default on nopass ~* &* +@all {rights}\n"
        (file := tmp_path / name).write_text(text)
        with from_file(file, port) as source:
            printed = into.imports(url_of(source), *SERVER, *CUT_OVER).ends()
            assert f"a restart of 127.0.0.1:{port} lifts the fence: {why}" in printed
            into.imports(url_of(source), "--lift-fence").ends()
            assert source.set("a", 1)
    assert file.read_text() == text


@long
@pytest.mark.parametrize("may_rewrite", [False, True])
def test_a_server_that_started_with_the_fence_loses_it_in_its_file_or_is_named(tmp_path, into, may_rewrite) -> None:
    rights = "+info +config|get +config|set" + " +config|rewrite" * may_rewrite
    with block(1) as (port,):
        lines = (f"port {port}", "bind 127.0.0.1", "min-replicas-to-write 1000000", f"user mover on >s3cret {rights}")
        (file := tmp_path / "old.conf").write_text("\n".join(lines) + "\n")
        into.environ["SHARDWRIGHT_SOURCE_PASSWORD"] = "s3cret"
        words = (f"redis://mover@127.0.0.1:{port}", "--lift-fence")
        with from_file(file, port) as source:
            printed = into.imports(*words).ends(0 if may_rewrite else 5)
            assert source.set("a", 1)
            if not may_rewrite:
                assert "[fence-not-lifted]" in printed
                assert "NOPERM" in printed
                assert "may have the fence" in into.imports(*words).ends()
                source.execute_command(*advised("fence-not-lifted", printed, "CONFIG REWRITE").split()[:2])
        with from_file(file, port) as source:
            assert source.set("a", 1)


@long
def test_lifting_names_a_fenced_replica_that_was_killed(tmp_path, into) -> None:
    with block(2) as ports, Servers(tmp_path / "old", ports, settings={"cluster-enabled": "no", **AT_ONCE}) as old:
        primary, replica = (raw("127.0.0.1", port) for port in ports)
        replica.execute_command("REPLICAOF", "127.0.0.1", ports[0])
        wait_for(lambda: replica.execute_command("ROLE")[3] == b"connected", "the replica")
        printed = into.imports(url_of(primary), *SERVER, *CUT_OVER).ends()
        lift = shlex.split(printed.partition("To undo that: shardwright ")[2].partition("\n")[0])
        old[1].kill()
        assert f"a replica may still be fenced; run this again when it is back: the source 127.0.0.1:{ports[1]}" in (
            into.run(*lift).ends()
        )
        assert primary.set("a", 1)
        assert "does not list a replica that is down" in into.imports(url_of(primary), "--lift-fence").ends()
        old[1].start()  # as a primary
        replica = raw("127.0.0.1", ports[1])
        replica.execute_command("CONFIG", "SET", "min-replicas-to-write", 1_000_000)
        into.run(*lift).ends()
        assert replica.set("a", 1)
