"""A rebuild is killed, and then servers restart. `status` and a deploy say to run it again, and that keeps every key."""

import re
import shutil
import subprocess
from signal import SIGKILL

import pytest
import redis
from tests.kit.failures.signalled_run import signalled
from tests.kit.hints.advice import advised
from tests.kit.processes import kill_working_in
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

from shardwright.report.causes import NOTES

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]

KEYS = {f"key-{n}": f"value-{n}" for n in range(600)}
REBUILD = ("shardwright", "restore", ".", "--from", "sets")


@pytest.fixture(scope="module")
def backed_up(tmp_path_factory):
    with claimed(tmp_path_factory.mktemp("rebuild")) as local:
        local.write(local.spec("settings: {repl-diskless-sync-delay: 0}"))
        assert (done := local.shardwright("deploy", ".")).proved, done
        with connected(local) as cluster:
            cluster.mset_nonatomic(KEYS)
        assert (done := local.shardwright("backup", ".", "--to", "sets")).code == 0, done
        yield local


@pytest.fixture
def lost(backed_up):
    kill_working_in(backed_up.base)
    shutil.rmtree(backed_up.base)
    return backed_up


def connected(local):
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True)


def reboot(local, ports):
    for port in ports:
        kill_working_in(local.base / f"data/{local.name}/{port}")
    script = local.base / f"prefix/{local.name}/shardwright-service"
    subprocess.run([script, "start", *map(str, ports)], capture_output=True, timeout=300, check=True)


def kill_rebuild(local, effect, nth=1):
    assert (killed := signalled(local, SIGKILL, effect, *REBUILD, nth=nth)).code == -SIGKILL, killed


def follow_status(local):
    status = local.shardwright("status", ".")
    advised_codes = re.findall(r"(?m)^what to do: .*\[(.*)\]$", status.err)
    assert len([code for code in advised_codes if code not in NOTES]) == 1, status  # a busy machine may add notes
    line = advised("restore-unfinished", status.out + status.err, "shardwright").replace("DIRECTORY", "sets")
    done = local.shardwright(*line.split()[1:])
    assert done.proved, done
    for port in local.ports:
        assert len(client("127.0.0.1", port).acl_getuser("default")["passwords"]) == 1
        assert "restoring-" not in local.config(port)
    return done


def assert_has(local, keys):
    with connected(local) as cluster:
        assert cluster.mget_nonatomic([*keys]) == [*keys.values()]


@pytest.mark.long
@pytest.mark.parametrize("new_files", [0, 2, 6])
def test_a_kill_while_clients_are_let_in_keeps_their_writes(lost, new_files):
    kill_rebuild(lost, "ACL SETUSER", 6)
    if new_files:
        closed = {port: lost.config(port) for port in lost.ports[new_files:]}
        kill_rebuild(lost, r"rewrite \S+\.conf")
        for port, text in closed.items():  # as on hosts that the batch has not reached
            (lost.base / f"config/{lost.name}/{port}.conf").write_text(text)
    newer = dict.fromkeys([*KEYS][:30], "newer")
    with connected(lost) as cluster:
        cluster.mset_nonatomic(newer)
    reboot(lost, [lost.ports[1], lost.ports[3]])
    if new_files < len(lost.ports):
        refused = lost.shardwright("deploy", ".")
        assert "run the same rebuild again" in refused.err, refused
        assert "shardwright remove" not in refused.err
    follow_status(lost)
    assert_has(lost, KEYS | newer)


@pytest.mark.long
def test_the_next_rebuild_does_not_wait_for_a_held_replica_that_has_taken_over(lost):
    kill_rebuild(lost, "CLUSTER REPLICATE", 3)
    password = re.search(r"restoring-\w+", lost.config(lost.ports[0]))[0]
    primary, replica = (redis.Redis("127.0.0.1", port, password=password) for port in lost.ports[2:4])
    wait_for(lambda: replica.info().get("master_link_status") == "up", "the first copy", limit=120)
    replica.execute_command("CLUSTER FAILOVER", "TAKEOVER")
    wait_for(lambda: primary.info()["role"] == "slave", "the takeover", limit=120)
    reboot(lost, lost.ports[2:3])
    assert "still follows it" not in follow_status(lost).err
    assert_has(lost, KEYS)


@pytest.mark.long
def test_status_names_the_rebuild_before_any_server_runs(lost):
    kill_rebuild(lost, "install the bundle")
    status = lost.shardwright("status", ".")
    line = advised("node-silent", status.out + status.err, "shardwright deploy . --from-backup")
    done = lost.shardwright(*line.replace("DIRECTORY", "sets").split()[1:])
    assert done.proved, done
    assert_has(lost, KEYS)
