"""Lets a release write what 0.5.0 brought: the guard's marks of an outage, and the owners of backups. For `record.py`."""

import os
import shutil
import signal
import subprocess

import redis
from tests.kit.waiting import wait_for
from tests.released.marks import kill
from tests.released.project import KEYS

OUTAGE_PORTS = range(7370, 7376)
LOST_KEY = "{b}:written-while-cut-off"
"""It is in slot 3300, so in the first shard."""
DRILLS_IN_PODS = """
import os, pathlib
from shardwright.app.backup import freshness
from shardwright.model.backup_owner import Owner

place = pathlib.Path("sets/shared")
staging = Owner("rebuilt", namespace="staging", kubernetes="a-digest")
freshness._write_drill(staging, place, freshness.DrillRecord(1700000000, 2.5, 7))
with freshness._running(staging, place):
    os._exit(0)
"""


def write_all(project):
    for write in (shared_place, cluster_after_an_outage):
        write(project)


def shared_place(project):
    """`sets/shared`: a copy of `sets/rebuilt`. A namesake in pods has made one drill there, and died in the next."""
    shutil.copytree(project.directory / "sets/rebuilt", project.directory / "sets/shared")
    project.python(DRILLS_IN_PODS)


def cluster_after_an_outage(project):
    """The environment `outage`, whose servers were all killed.

    Before that, the first primary was cut off and replaced, the second lost its replica, and the third's replica noted
    that failure. Afterwards, the guard of the third primary began to wait.
    """
    outage = project.other("outage", OUTAGE_PORTS)
    outage.init()
    service = outage.base / "prefix/outage/shardwright-service"
    guard = service.with_name("shardwright-guard")
    try:
        outage.shardwright("deploy", "outage")
        outage.shardwright("stop", "outage", "--allow=stops-servers")
        # One machine has one zone. Up to 0.7.0, the guard only watches for a cut between several.
        guard.write_text(guard.read_text().replace("\nzones=''", "\nzones=yes"))
        outage.shardwright("start", "outage")
        with outage.client() as cluster:
            cluster.mset_nonatomic(KEYS)
            primaries = [cluster.nodes_manager.get_node_from_slot(slot).port for slot in (0, 8000, 16000)]
        replicas = [replica_of(outage, port) for port in primaries]
        replace_primary(outage, primaries[0], replicas[0])

        crash(outage, replicas[1])
        wait_for_file(outage, primaries[1], ".shardwright-cut-off")
        nodes = data_of(outage, replicas[2]) / "nodes.conf"
        wait_for(lambda: "slave,fail " in nodes.read_text(), "the replica has failed", 120)
        crash(outage, replicas[2])
        outage.run(service, "start", replicas[2])
        wait_for_file(outage, replicas[2], ".shardwright-failed")

        for port in (*primaries, replicas[0]):
            crash(outage, port)
        os.kill(process_of(outage, replicas[2]), signal.SIGSTOP)  # a guard waits only for a silent replica
        with subprocess.Popen([guard, "ready", str(primaries[2])], start_new_session=True) as waiting:
            try:
                wait_for_file(outage, primaries[2], ".shardwright-waiting")
            finally:
                os.killpg(waiting.pid, signal.SIGKILL)
                crash(outage, replicas[2])
    except BaseException:
        outage.stop()
        raise


def replace_primary(outage, primary_port, replica_port):
    with client_of(outage, primary_port) as primary, client_of(outage, replica_port) as replica:
        wait_for(lambda: replica.dbsize() == primary.dbsize(), "the replica has all keys")
        replica.config_set("masterauth", "wrong")
        replica.client_kill_filter(_type="master")
        primary.set(LOST_KEY, "1")
        wait_for_file(outage, primary_port, ".shardwright-cut-off")
        replica.execute_command("CLUSTER FAILOVER", "TAKEOVER")
        wait_for_file(outage, primary_port, "aside/*/replaced")


def replica_of(outage, port):
    with client_of(outage, port) as primary:
        return primary.info("replication")["slave0"]["port"]


def client_of(outage, port):
    return outage.other("outage", [port]).client(redis.Redis)


def data_of(outage, port):
    return outage.base / f"data/outage/{port}"


def wait_for_file(outage, port, pattern):
    wait_for(lambda: any(data_of(outage, port).glob(pattern)), f"{pattern} of {port}", 120)


def process_of(outage, port):
    return int((outage.base / f"run/outage/{port}/server.pid").read_text())


def crash(outage, port):
    kill(process_of(outage, port))
