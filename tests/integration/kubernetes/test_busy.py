"""Pods whose servers are full of clients, out of memory, or killed while they save."""

import json
import os
import secrets
import signal
import subprocess
import time
from pathlib import Path

import pytest
import redis
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
KEYS = {f"key-{n}": f"value-{n}" for n in range(300)}
IMPATIENT = "{name: server, livenessProbe: {periodSeconds: 1, failureThreshold: 3}}"
HUGE_WRITE = b"*4\r\n$8\r\nSETRANGE\r\n$1\r\nb\r\n$9\r\n150000000\r\n$1\r\nx\r\n"
"""150 MB in a slot of the first shard."""


@pytest.fixture
def pods(kubernetes, tmp_path):
    if (lab := kubernetes.lab) is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"busy-{secrets.token_hex(3)}") as made:
        yield made


@pytest.mark.covers("`stop` with a killed server; the liveness probe")
def test_a_server_at_maxclients_lives_on_and_a_kill_during_its_last_save_is_reported(pods):
    pods.write(
        ('settings: {cluster-node-timeout: "5000"}', "mode: standalone\ntls: true"),
        ("  storage:", f"  patches: [{{kind: Pod, spec: {{containers: [{IMPATIENT}]}}}}]\n  storage:"),
    )
    code, output = pods.run("deploy", "--allow=makes-ca-in-ci")
    assert (code, "[pod-no-requests]" in output) == (0, True), output
    server = pods.pid("cache-server-0")
    trust = {"ssl": True, "ssl_ca_certs": str(pods.directory / "tls/ca.crt"), "ssl_check_hostname": False}
    with redis.Redis(pods.address(), password=CANARY, socket_timeout=30, **trust) as client:
        client.mset(KEYS)
        client.config_set("maxclients", 1)
        wait_for(lambda: client.info()["rejected_connections"] >= 8, "more probes than may fail")
        code, output = pods.run("status")
        assert (code, "[clients-full]" in output) == (1, True), output
        client.config_set("maxclients", 100, "rdb-key-save-delay", 900_000)
    assert pods.kubectl("get", "events", "--field-selector=reason=Killing") == ""

    with pods.start("stop", "--allow=stops-servers") as stop:
        wait_for(lambda: [*Path(f"/proc/{server}/cwd").glob("temp-*.rdb")] or stop.poll() is not None, "the last save")
        os.kill(server, signal.SIGKILL)
        output = stop.communicate(timeout=100)[0]
    assert (stop.returncode, pods.uids()) == (5, set()), output
    assert "cache-server-0 (exit code 137)" in " ".join(output.split())


@needs_helm
@pytest.mark.long
@pytest.mark.parametrize("lag", [0, 8], ids=["equal copies", "files go aside"])
def test_pods_that_crash_at_their_memory_limit_are_made_again_only_with_the_new_one(pods, tool_image, lag):
    def write(limit):
        resources = f"  resources: {{requests: {{cpu: 10m}}, limits: {{memory: {limit}}}}}\n  storage:"
        pods.write(("  storage:", resources), ("aof: false", "aof: true"))

    release = Release(pods, tool_image)
    pods.put_secret("login", password=f"{CANARY}\n")
    write("100Mi")
    release.run("install")
    warnings = release.status()["warnings"]
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        client.mset_nonatomic(KEYS)
    release.run("upgrade", paused=True)

    # With a lag, the replica has the later write. Then the primary's pod is deleted to move its files aside.
    names = sorted((f"cache-shard-1-{n}" for n in (0, 1)), key=lambda name: pods.clients()[int(name[-1])].role()[0])
    servers = [pods.pid(name) for name in names]
    for server in servers:
        os.kill(server, signal.SIGSTOP)
    for server, pause in zip(servers, (lag, 0), strict=True):
        with max(Path(f"/proc/{server}/cwd/appendonlydir").glob("*.incr.aof")).open("ab") as log:
            log.write(HUGE_WRITE)
        time.sleep(pause)  # append-only files are compared by their times
    for server in servers:
        os.kill(server, signal.SIGKILL)
    pods.kubectl("wait", "pod", names[1], "--for=jsonpath={..lastState.terminated.reason}=OOMKilled", "--timeout=55s")

    old = pods.uids()
    columns = '--output=jsonpath=["{.metadata.uid}", "{.spec.containers[0].resources.limits.memory}"]{"\\n"}'
    watching = (f"--namespace={pods.space}", "get", "pods", "--selector=shardwright/shard", "--watch", columns)
    with subprocess.Popen(pods.lab.kubectl_command(*watching), stdout=subprocess.PIPE, text=True) as watch:
        try:
            write("1Gi")
            if lag:
                code, output = pods.run("deploy", f"--primary={names[1]}", "--allow=discards-writes")
                assert (code, "files aside" in output) == (0, True), output
            release.run("upgrade")
        finally:
            watch.terminate()
        limits = {limit for uid, limit in map(json.loads, watch.stdout) if uid not in old}
    log = pods.kubectl("logs", "deployment/cache-reconciler")
    assert (limits, lost_writes(pods.address(), KEYS)) == ({"1Gi"}, 0), log
    assert ("line break" in warnings, "pod-no-requests" in warnings) == (True, False), warnings
