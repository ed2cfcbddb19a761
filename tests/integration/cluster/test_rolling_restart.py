"""Rolling restarts of real servers under a client that writes and reads: a setting, another engine, and nothing lost."""

from __future__ import annotations

import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import newest_valkey, release_or_skip
from tests.kit.failures.transports import Death
from tests.kit.loopback.clusters import FAST, Lab, assert_kept, assert_proved, client, fill, lab, nodes_of
from tests.kit.loopback.servers import Server
from tests.kit.loopback.servers_supervisor import ServersSupervisor
from tests.kit.traffic.writer import Told, writing
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError, PlanError
from shardwright.model.slots import slot_of
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.run import form_and_verify, preview_plan
from shardwright.report.plan_text import plan_text

pytestmark = [pytest.mark.engine, pytest.mark.independent]

KEPT = {"appendonly": "yes", "cluster-node-timeout": "5000"}


@contextmanager
def running(directory: Path, engine: Path | None = None) -> Iterator[Lab]:
    """Six servers that are proved and hold data."""
    with lab(directory, binary=engine, settings=KEPT) as made:
        live = {**dict(made.topology.live), "cluster-node-timeout": "5000", "repl-diskless-sync-delay": "0"}
        made.topology = replace(made.topology, live=tuple(live.items()), settings=(("appendonly", "yes"),))
        assert made.deploy().healthy
        yield made


class Watch:
    """Looks at each restart with redis-py's eyes: nobody leads who is stopped, and everybody else is there."""

    def __init__(self, made: Lab, deaths: int = 0) -> None:
        self.made, self.left, self.stopped = made, deaths, []  # type: ignore[var-annotated]

    def __call__(self, servers: Sequence[Server]) -> None:
        for server in servers:
            assert client(server.port).info("replication")["role"] == "slave", "a primary would be stopped"
        others = [port for port in self.made.ports if port not in {server.port for server in servers}]
        assert all(client(port).ping() for port in others), "somebody else is away"
        if self.left and len(self.stopped) == 4:
            self.left -= 1
            raise Death
        self.stopped += [server.port for server in servers]


def roll(made: Lab, supervisor: ServersSupervisor) -> bool:
    """A deploy with somebody who can restart; whether it was healthy."""
    proof = form_and_verify(made.topology, replace(made.context(), supervisor=supervisor))
    return proof.report.healthy


def lost(made: Lab, told: Told) -> list[str]:
    """Acknowledged writes that are not there."""
    assert len(told.acknowledged) > 100, "too few writes for a statement"
    assert_kept(made, told.acknowledged)
    return told.misread


@newest_valkey
def test_a_setting_that_is_read_at_the_start(tmp_path: Path, binary: Path) -> None:
    """Killed between a failover and the restart that it was for, then run again."""
    with running(tmp_path, binary) as made:
        pairs = fill(made)
        made.topology = replace(made.topology, settings=(("appendonly", "yes"), ("tcp-backlog", "600")))
        watch = Watch(made, deaths=1)
        files = {"tcp-backlog": "600"}
        supervisor = ServersSupervisor(made.servers, settings=files, before=watch)
        runs = {port: client(port).info("server")["run_id"] for port in made.ports}
        with writing(made.ports[0]) as told:
            with pytest.raises(Death):
                roll(made, supervisor)
            assert roll(made, supervisor)
        assert sorted(watch.stopped) == made.ports
        assert all(client(port).config_get("tcp-backlog") == {"tcp-backlog": "600"} for port in made.ports)
        assert all(client(port).info("server")["run_id"] != runs[port] for port in made.ports)
        assert lost(made, told) == []
        assert_kept(made, pairs)
        assert_proved(made)
        again = converge(made.topology, replace(made.context(), supervisor=supervisor))
        assert not again.changed


def test_settings_that_the_data_do_not_fit_stop_one_server_only(tmp_path: Path) -> None:
    """The server starts, and ends when it takes its primary's data."""
    with lab(tmp_path, settings={**KEPT, "cluster-databases": "16"}) as made:
        made.converge()
        for port in made.ports[:3]:
            with redis.Redis(port=port, db=3) as third:
                for n in range(30):
                    with suppress(redis.ResponseError):  # another server has the slot
                        third.set(f"k{n}", n)
        made.topology = replace(made.topology, settings=(("appendonly", "yes"), ("cluster-databases", "2")))
        supervisor = ServersSupervisor(made.servers, settings={"cluster-databases": "2"})
        context = replace(made.context(allowed=["databases-hold-keys"], pace=10), supervisor=supervisor)
        with pytest.raises(ApplyError, match="FATAL: Data file was created") as failed:
            converge(made.topology, context)
        assert "[start-failed]" in failed.value.message
        assert sum(server.process is not None and server.process.poll() is None for server in made.servers) == 5


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param(("redis", "7.0"), ("valkey", "9.1"), id="redis-7.0-to-valkey-9.1"),
        pytest.param(("redis", "7.0"), ("valkey", "8.1"), id="redis-7.0-to-valkey-8.1", marks=pytest.mark.long),
        pytest.param(("redis", "7.0"), ("redis", "8.0"), id="redis-7.0-to-8.0", marks=pytest.mark.long),
        pytest.param(("redis", "7.0"), ("redis", "8.8"), id="redis-7.0-to-8.8", marks=pytest.mark.long),
        pytest.param(("redis", "8.0"), ("redis", "8.8"), id="redis-8.0-to-8.8", marks=pytest.mark.long),
        pytest.param(("valkey", "8.1"), ("valkey", "9.1"), id="valkey-8.1-to-9.1", marks=pytest.mark.long),
    ],
)
@pytest.mark.covers("upgrade")
def test_an_upgrade_loses_nothing_and_is_not_taken_back(
    tmp_path: Path, old: tuple[str, str], new: tuple[str, str]
) -> None:
    before, after = release_or_skip(*old), release_or_skip(*new)
    with running(tmp_path, before) as made:
        pairs = fill(made)
        ids = set(nodes_of(made[0]))
        watch = Watch(made)
        made.topology = replace(made.topology, product=new[0], versions=new[1])
        supervisor = ServersSupervisor(made.servers, binary=after, before=watch)
        with writing(made.ports[0]) as told:
            assert roll(made, supervisor)
        assert sorted(watch.stopped) == made.ports
        for port in made.ports:
            assert client(port).info("server")[f"{new[0]}_version"].startswith(f"{new[1]}."), port
        assert set(nodes_of(made[0])) == ids, "who is who stays"
        assert lost(made, told) == []
        assert_kept(made, pairs)
        assert_proved(made)
        back = replace(made.topology, product=old[0], versions=old[1])
        with pytest.raises(PlanError) as refused:
            converge(back, replace(made.context(), supervisor=ServersSupervisor(made.servers, binary=before)))
        assert refused.value.code == ("upgrade-path" if old[0] != new[0] else "downgrades")
        assert len(watch.stopped) == 6


@pytest.mark.long
@pytest.mark.parametrize(("kept", "copies"), [({"appendonly": "yes"}, 6), ({"appendonly": "no", "save": "3600 1"}, 0)])
def test_the_plan_counts_the_full_copies_that_restarted_servers_take(
    tmp_path: Path, kept: dict[str, str], copies: int
) -> None:
    """The servers count them too, until each is restarted itself."""
    with lab(tmp_path, settings=kept) as made:
        made.converge()
        fill(made)

        def counted(servers: Sequence[Server]) -> int:
            return sum(client(server.port).info("stats")["sync_full"] for server in servers)

        earlier, seen = counted(made.servers), [0]
        supervisor = ServersSupervisor(
            made.servers,
            settings={"tcp-backlog": "600"},
            before=lambda servers: seen.append(counted(servers)),
        )
        quick = tuple({**dict(made.topology.live), **FAST}.items())
        made.topology = replace(made.topology, live=quick, settings=(*kept.items(), ("tcp-backlog", "600")))
        context = replace(made.context(), supervisor=supervisor)
        cost = preview_plan(made.topology, context).price.total
        assert (cost.restarts, cost.copies) == (6, copies)
        converge(made.topology, context)
        assert sum(seen) + counted(made.servers) - earlier == copies


def test_the_plan_names_the_backlog_that_spares_a_full_copy(tmp_path: Path) -> None:
    kept = {"appendonly": "no", "save": "3600 1", "repl-backlog-size": "16kb"}
    with lab(tmp_path, settings=kept) as made:
        made.converge()
        made.topology = replace(made.topology, settings=(("save", "3600 1"), ("tcp-backlog", "600")))
        supervisor = ServersSupervisor(made.servers, settings={"tcp-backlog": "600"})
        context, stop = replace(made.context(), supervisor=supervisor), threading.Event()
        assert preview_plan(made.topology, context).price.advice == ()

        def write() -> None:
            key, one = next(f"k{n}" for n in range(99) if slot_of(f"k{n}".encode()) < 5_000), made[0]
            while not stop.wait(0.01):
                one.set(key, "x" * 50_000)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            wait_for(lambda: made[3].info("stats")["instantaneous_input_repl_kbps"] > 100, "the replica gets writes")
            foreseen = preview_plan(made.topology, context)
            assert foreseen.price.total.copies == 2
            assert "set repl-backlog-size to " in plan_text(foreseen.made, foreseen.price)
            for n in range(6):
                made[n].config_set("repl-backlog-size", "1gb")
            assert preview_plan(made.topology, context).price.total.copies == 0
        finally:
            stop.set()
            writer.join()


def test_a_restart_that_pauses_writes_needs_a_consent(tmp_path: Path) -> None:
    """Shards with as many replicas as min-replicas-to-write asks for."""
    with lab(tmp_path, settings={**KEPT, "min-replicas-to-write": "1"}) as made:
        made.converge()
        made.topology = replace(made.topology, settings=(("appendonly", "yes"), ("tcp-backlog", "600")))
        pids = [made[n].info("server")["process_id"] for n in range(6)]
        context = replace(made.context(), supervisor=ServersSupervisor(made.servers, settings={"tcp-backlog": "600"}))
        with pytest.raises(PlanError, match=r"pauses-writes: 3 shards .* up to about [0-9.]+ s each time") as refused:
            converge(made.topology, context)
        assert refused.value.code == "hazard-not-allowed"
        assert [made[n].info("server")["process_id"] for n in range(6)] == pids


def test_an_append_only_file_that_lacks_writes_is_rewritten_before_the_restart(tmp_path: Path) -> None:
    """The disk is full for a while, and loses some of what it had. The server could not load that file."""
    with lab(tmp_path, settings=KEPT) as made:
        server = made.servers[0]
        server.kill()
        server.launcher = ("env", "--ignore-signal=XFSZ")  # as on a disk that is full: an error, and no signal
        server.start()
        made.converge()
        pairs = fill(made)
        (file,) = server.directory.glob("appendonlydir/*.incr.aof")
        key = next(key for key in pairs if slot_of(key.encode()) < 5_000)

        def refuses() -> bool:
            with suppress(redis.ResponseError):
                return not made[0].set(key, pairs[key])
            return True

        assert server.process is not None
        limit = ("prlimit", "--pid", str(server.process.pid))
        subprocess.run([*limit, f"--fsize={file.stat().st_size}:"], check=True, timeout=10)
        wait_for(refuses, "writes are refused")
        subprocess.run([*limit, "--fsize=unlimited:"], check=True, timeout=10)
        wait_for(lambda: not refuses(), "writes are accepted again")
        with file.open("r+b") as lossy:
            lossy.seek(file.stat().st_size // 2)
            lossy.write(bytes(100))
        made.topology = replace(made.topology, settings=(("appendonly", "yes"), ("tcp-backlog", "600")))
        supervisor = ServersSupervisor(made.servers[:1], settings={"tcp-backlog": "600"})
        converge(made.topology, replace(made.context(), supervisor=supervisor))
        assert made[0].config_get("tcp-backlog") == {"tcp-backlog": "600"}
        assert_kept(made, pairs)
