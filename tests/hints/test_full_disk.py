"""A replica never gets its copy, because its disk is full. The wait that times out names that disk."""

from __future__ import annotations

import os
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.hints.small_disks import MIB, fill_up, small_disk
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import HastyClock
from tests.kit.loopback.sentinels import machine_in
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError

pytestmark = pytest.mark.engine


@pytest.mark.long
def test_in_a_cluster(tmp_path: Path) -> None:
    """A server that can't save its nodes.conf exits, so a little room is left."""
    with claimed(tmp_path) as local, ExitStack() as ending:
        data = local.base / f"data/{local.name}/{local.ports[5]}"
        ending.enter_context(small_disk(data, 80 * MIB))
        ending.callback(local.end)  # it finds servers by their directories
        local.write(local.spec('persistence: {aof: false, save: ["3600 1"]}'))
        succeeds("shardwright deploy .", local)
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as clients:
            clients.mset_nonatomic({f"k{n}": os.urandom(100_000) for n in range(60)})
        replica = client("127.0.0.1", local.ports[5])
        wait_for(lambda: replica.role()[0] == "slave" and replica.dbsize() > 0, "it is a replica")
        replica.execute_command("CLUSTER", "RESET", "SOFT")
        filler = fill_up(data)
        os.truncate(filler, filler.stat().st_size - MIB // 2)

        printed = prints("shardwright apply . --restart", local)
        assert "[disk-full]" in printed, printed
        assert f"the disk of here:{local.ports[5]} may be too full" in printed
        filler.unlink()
        succeeds("shardwright apply . --restart", local)
        assert replica.dbsize() == client("127.0.0.1", replica.info("replication")["master_port"]).dbsize() > 0


def test_with_sentinels(tmp_path: Path) -> None:
    with (
        machine_in(tmp_path, bundled_binary()) as machine,
        small_disk(data := tmp_path / str(machine.ports[2]), 8 * MIB),
    ):
        machine.more += '\npersistence: {aof: false, save: ["3600 1"]}\nsettings: {repl-diskless-sync-delay: 0}'
        machine.start()
        machine.at(machine.ports[1]).replicaof(machine.address, machine.ports[0])
        wait_for(lambda: machine.at(machine.ports[1]).info()["master_link_status"] == "up", "the other has its copy")
        filler = fill_up(data)
        machine.at(machine.ports[2]).replicaof(machine.address, machine.ports[0])

        with machine.context() as context, pytest.raises(ApplyError) as caught:
            machine.environment.mode.deploy(
                replace(context, clock=HastyClock(1_000)), extra_findings=(), saved_plan=None
            )
        assert caught.value.code == "disk-full", caught.value
        assert f"the disk of here:{machine.ports[2]} may be too full for a copy: 0 B are free" in caught.value.message
        filler.unlink()
        wait_for(lambda: machine.at(machine.ports[2]).info()["master_link_status"] == "up", "it has its copy")
