"""Members of a shard restart with nobody there, by the guard of a pod. redis-py reads the keys."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.kit.engines.releases import releases
from tests.kit.pods.loopback_pods import PASSWORD, LoopbackPods, Pod, loopback_pods
from tests.kit.waiting import await_files, wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]

engines = releases("valkey-9.1", long=("redis-7.0",))
long_engines = releases(long=("valkey-9.1", "redis-7.0"))
SNAPSHOTS = "appendonly no\n"
NOTHING = 'appendonly no\nsave ""\nrdb-del-sync-files yes\n'
LIMIT = 90


class Shard:
    """A primary, two replicas and their Sentinels. After a failed election, these pause for longer than any test waits."""

    def __init__(self, pods: LoopbackPods) -> None:
        self.pods, self.servers = pods, pods.all
        self.sentinels = [Pod(pod.name, pod.address, pod.port + 2, pod.home) for pod in pods.all]

    def form(self) -> None:
        primary = self.servers[0]
        for server, sentinel in zip(self.servers, self.sentinels, strict=True):
            server.data.mkdir(parents=True)
            role = "" if server is primary else f"replicaof {primary.address} {primary.port}\n"
            (server.data / "started.conf").write_text(role)
            (server.home / "sentinel.conf").write_text(
                f"bind {server.address}\nport {sentinel.port}\nrequirepass {PASSWORD}\n"
                f"sentinel sentinel-pass {PASSWORD}\nsentinel announce-ip {server.address}\n"
                f"sentinel monitor cache {primary.address} {primary.port} 2\nsentinel auth-pass cache {PASSWORD}\n"
                "sentinel down-after-milliseconds cache 3000\n"
                + "".join(f"sentinel known-replica cache {pod.address} {pod.port}\n" for pod in self.servers[1:])
            )
        self.boot(*self.servers)
        wait_for(lambda: all(view["num-other-sentinels"] == 2 for view in self.views()), "the Sentinels have met")
        self.await_whole(primary, None)

    def boot(self, *servers: Pod) -> None:
        """Start all Sentinels that are down, and these servers."""
        for sentinel in self.sentinels:
            if sentinel.process is None:
                words = [self.pods.binary, sentinel.home / "sentinel.conf", "--sentinel"]
                sentinel.process = subprocess.Popen(words, stdout=subprocess.DEVNULL, process_group=0)
        for server in servers:
            self.pods.launch(server)
        wait_for(lambda: all(server.answers() for server in servers), "the servers answer", limit=LIMIT)

    def kill(self) -> None:
        for pod in (*self.sentinels, *self.servers):
            pod.kill()

    def views(self) -> list[dict]:
        return [sentinel.client.sentinel_master("cache") for sentinel in self.sentinels]

    def write(self, value: str, *servers: Pod) -> None:
        """Write to the first server, and wait until the others, and all their append-only files, have it."""
        servers[0].client.set("key", value)
        wait_for(lambda: all(pod.client.get("key") == value for pod in servers), "all have the key")
        await_files(*(pod.client for pod in servers))

    def leave_behind(self, stale: Pod) -> None:
        """One replica is down while clients write."""
        self.write("old", *self.servers)
        stale.kill()
        time.sleep(4)  # the guard allows for 2 s, and times are rounded to whole seconds
        self.write("new", *(server for server in self.servers if server is not stale))

    def await_whole(self, primary: Pod, value: str | None) -> None:
        def is_in_place(pod: Pod) -> bool:
            info = pod.client.info()
            linked = (info.get("master_host"), info.get("master_link_status")) == (primary.address, "up")
            settings = pod.client.config_get("replica-priority", "repl-diskless-sync-delay")
            released = sorted(settings.values()) == ["0", "100"] and pod.client.acl_users() == ["default"]
            return released and (info["role"] == "master" if pod is primary else linked)

        wait_for(lambda: all(map(is_in_place, self.servers)), f"all follow {primary.name}", limit=LIMIT)
        wait_for(lambda: {view["ip"] for view in self.views()} == {primary.address}, "the Sentinels name it")
        assert [server.client.get("key") for server in self.servers] == [value] * 3


@contextmanager
def formed(directory: Path, binary: Path, settings: str = "") -> Iterator[Shard]:
    with loopback_pods(directory, binary, "sentinel", settings) as pods:
        shard = Shard(pods)
        try:
            shard.form()
            yield shard
        finally:
            shard.kill()
            for server in shard.servers:
                print(f"--- {server.name}", server.log.read_text(errors="replace")[-3000:], sep="\n")


@engines
def test_a_stale_replica_wins_neither_against_a_late_primary_nor_against_a_newer_replica(tmp_path, binary):
    with formed(tmp_path, binary) as shard:
        primary, stale, current = shard.servers
        shard.leave_behind(stale)
        shard.kill()
        shard.boot(stale)
        wait_for(lambda: any(view["is_odown"] for view in shard.views()), "the Sentinels miss the primary")
        time.sleep(3)  # an election takes less
        assert stale.client.info()["role"] == "slave"
        shard.boot(primary, current)
        shard.await_whole(primary, "new")

        shard.leave_behind(stale)
        shard.kill()
        shutil.rmtree(primary.data / "appendonlydir")
        shard.boot(*shard.servers)
        shard.await_whole(current, "new")


@long_engines
def test_servers_that_all_come_back_as_replicas_get_a_primary(tmp_path, binary):
    """An outage in the middle of a failover can leave such roles."""
    with formed(tmp_path, binary) as shard:
        primary, stale, current = shard.servers
        shard.leave_behind(stale)
        shard.kill()
        (primary.data / "started.conf").write_text(f"replicaof {current.address} {current.port}\n")
        shard.boot(*shard.servers)
        shard.await_whole(current, "new")


@long_engines
def test_a_replica_with_a_newer_snapshot_is_promoted(tmp_path, binary):
    with formed(tmp_path, binary, SNAPSHOTS) as shard:
        primary, other, newest = shard.servers
        for value, saver in (("old", primary), ("new", newest)):
            shard.write(value, *shard.servers)
            saver.client.save()
        shard.kill()
        shard.boot(other, newest)
        shard.boot(primary)
        shard.await_whole(newest, "new")


@engines
@pytest.mark.long
def test_an_intact_primary_says_why_it_waits_and_then_starts_without_its_silent_replica(tmp_path, binary):
    with formed(tmp_path, binary) as shard:
        primary, silent, other = shard.servers
        shard.write("new", *shard.servers)
        os.killpg(silent.process.pid, signal.SIGSTOP)
        other.kill()
        primary.kill()
        shard.boot(other)
        shard.pods.launch(primary)
        note = primary.data / ".shardwright-waiting"
        reason = f"{silent.address}:{silent.port} does not answer"
        wait_for(lambda: note.exists() and reason in note.read_text(), "the guard says why it waits")
        wait_for(primary.answers, "the primary starts", limit=LIMIT)
        assert (primary.client.info()["role"], primary.client.get("key"), note.exists()) == ("master", "new", False)


@long_engines
def test_without_persistence_sentinels_replace_a_primary_and_all_come_up_empty(tmp_path, binary):
    with formed(tmp_path, binary, NOTHING) as shard:
        primary, restarted, survivor = shard.servers
        shard.write("new", *shard.servers)
        primary.kill()
        shard.boot(restarted, primary)
        shard.await_whole(survivor, "new")
        shard.kill()
        shard.boot(*shard.servers)
        shard.await_whole(survivor, None)


@long_engines
def test_without_persistence_a_cluster_replaces_a_primary_and_comes_up_empty(tmp_path, binary):
    with loopback_pods(tmp_path, binary, settings=NOTHING) as pods:
        pods.form()
        primary, replica = pods.all[:2]
        primary.client.set("{a0}", "new")
        wait_for(lambda: replica.client.dbsize() == 1, "the replica has the key")
        pods.start(primary)
        wait_for(pods.is_whole, "a whole cluster", limit=LIMIT)
        assert (replica.client.get("{a0}"), primary.client.dbsize()) == ("new", 1)
        for step in (Pod.kill, pods.launch):
            for pod in pods.all:
                step(pod)
        wait_for(lambda: all(pod.answers() for pod in pods.all) and pods.is_whole(), "a whole cluster", limit=LIMIT)
        assert [pod.client.dbsize() for pod in pods.all] == [0] * 6


@long_engines
def test_a_cluster_that_elects_any_replica_waits_until_it_has_synced(tmp_path, binary):
    with loopback_pods(tmp_path, binary, settings="cluster-replica-validity-factor 0\n") as pods:
        pods.form()
        primary, replica = pods.all[:2]
        primary.client.set("{a0}", "old")
        wait_for(lambda: replica.client.dbsize() == 1, "a copy")
        await_files(replica.client)
        replica.kill()
        primary.client.set("{a0}", "new")
        await_files(primary.client)
        primary.kill()
        pods.start(replica)
        wait_for(lambda: "master,fail " in replica.ask("CLUSTER", "NODES"), "the primary has failed")
        time.sleep(3)  # an election takes less
        pods.start(primary)
        wait_for(lambda: pods.is_whole() and replica.client.acl_users() == ["default"], "a release", limit=LIMIT)
        assert primary.client.get("{a0}") == "new"
        primary.kill()
        wait_for(lambda: replica.client.info()["role"] == "master", "it is elected now", limit=LIMIT)


@long_engines
def test_a_preferred_replica_that_syncs_without_a_promotion_gets_its_own_priority(tmp_path, binary):
    with formed(tmp_path, binary) as shard:
        primary, preferred, _ = shard.servers
        preferred.kill()
        primary.client.execute_command("ACL", "SETUSER", "default", "-psync", "-sync")
        shard.boot(preferred)
        assert preferred.client.config_get("replica-priority") == {"replica-priority": "0"}
        preferred.client.config_set("replica-priority", 1)
        primary.client.execute_command("ACL", "SETUSER", "default", "+@all")
        wait_for(lambda: preferred.client.acl_users() == ["default"], "the guard has released it", limit=LIMIT)
        assert preferred.client.config_get("replica-priority") == {"replica-priority": "100"}
