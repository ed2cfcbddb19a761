"""Backups, drills and restores from the values alone, with real Helm."""

from __future__ import annotations

import json
import os
import random
import re
import secrets
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.imports.importing import contents, fill, old_server, raw, saved
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.pods.helm_backups import (
    CLAIM,
    await_status,
    count_keys,
    daily,
    log_of,
    may,
    metrics,
    remove_with_data,
    run_job,
    write_spec,
)
from tests.kit.pods.official_images import TALLY, import_redis_8
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.pods.tool_image import import_tool
from tests.kit.projects.environments import CANARY, ROOT, logs_in
from tests.kit.waiting import wait_for
from tests.released.record import RELEASES, check_out

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800), needs_helm]
KEYS = {f"key-{n}": random.Random(n).randbytes(10_000) for n in range(300)}
LATER = 12 * 60


@pytest.fixture
def pods(kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    lab = kubernetes.lab
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"backups-{secrets.token_hex(3)}") as made:
        yield made


def client_of(pods: Pods) -> redis.RedisCluster:
    return redis.RedisCluster(host=pods.address(), password=CANARY)


def type_in(pods: Pods, command: str) -> None:
    pods.lab.kubectl(*command.split()[1:])


def kill_restore(pods: Pods) -> None:
    """Kill the processes of the job's container, as the kernel does for lack of memory."""
    path = "--output=jsonpath={.items[0].status.containerStatuses[0].containerID}"
    container = pods.kubectl("get", "pods", "--selector=job-name=cache-restore", path).rpartition("/")[2]
    assert container
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if container in (process / "cgroup").read_text():
                os.kill(int(process.name), signal.SIGKILL)


def test_a_release_starts_from_its_scheduled_backup(pods: Pods, tool_image: str) -> None:
    """`restore.from` is in the values from the first day on."""
    release, values = Release(pods, tool_image), {"backups": CLAIM, "restore": {"from": "/backups"}}
    write_spec(pods, daily(LATER))
    release.finish(release.start_with_values("install", **values))
    (consent,) = re.findall(r"starts-empty@\w+", await_status(release, "hint", "starts-empty@"))
    assert (release.status()["code"], pods.uids()) == ("backup-incomplete", set())
    values["allow"] = [consent]
    release.run("upgrade", **values)
    assert "[not-restored]" in release.status()["warnings"]
    with client_of(pods) as client:
        client.mset_nonatomic(KEYS)

    began = int(time.time())
    write_spec(pods, daily(1))
    release.run("upgrade", **values)
    (name,) = re.findall(r"cache-\d{8}T\S+", await_status(release, "backup", "a restore of cache-"))
    type_in(pods, advised("backup-drill-missing", release.status()["backup-warnings"], "kubectl"))
    await_status(release, "drill", "restored 300 keys")
    assert release.status()["backup-warnings"] == ""
    gauges = metrics(pods)
    for gauge in ("last_success", "drill_last_success"):
        assert began <= gauges[f"shardwright_backup_{gauge}_timestamp_seconds"] <= time.time()

    remove_with_data(release)
    write_spec(pods, daily(LATER))
    slowly = {"from": "/backups", "options": ["--bandwidth=10kb"]}
    release.finish(release.start_with_values("install", **values | {"restore": slowly}))
    await_status(release, "restore", "has begun")
    wait_for(lambda: "send shard-1" in log_of(pods, "cache-restore"), limit=400)
    kill_restore(pods)
    await_status(release, "code", "backup-job-failed")
    pods.kubectl("delete", "pods", "--selector=app.kubernetes.io/component=reconciler", "--grace-period=1")
    await_status(release, "message", "a deploy waits: restore")
    assert not logs_in(pods.address(), 6379, CANARY)
    release.run("upgrade", **values)
    assert count_keys(pods) == len(KEYS)
    assert f"300 keys of {name} are restored" in release.status()["restore"]
    assert name in release.status()["backup"]
    assert [len(server.acl_getuser("default")["passwords"]) for server in pods.clients()] == [1, 1, 1]

    with client_of(pods) as client:
        assert client.mget_nonatomic([*KEYS]) == [*KEYS.values()]
        client.delete("key-1")
        client.set("key-2", "changed")
        release.uninstall()
        release.run("install", **values | {"restore": {"from": "/backups/gone"}})
        assert client.mget_nonatomic("key-1", "key-2") == [None, b"changed"]
    assert pods.kubectl("get", "jobs", "--selector=shardwright/job=restore", "--output=name") == ""


def test_a_slow_backup_holds_up_no_deploy_and_one_into_the_pod_does_not_count(pods: Pods) -> None:
    release = Release(pods, import_tool(pods.lab, pods.directory, "--program=rclone"))
    write_spec(pods, daily(LATER))
    release.run("install")
    assert "[no-effect] cluster.backup has no effect" in release.status()["warnings"]
    with client_of(pods) as client:
        client.mset_nonatomic(KEYS)

    def backup_to(place: str, more: str = "") -> str:
        return daily(LATER).replace("/backups", f'"{place}"') + more

    local = {"env": [{"name": "RCLONE_CONFIG_HERE_TYPE", "value": "local"}]}
    slow = backup_to("rclone:here:/tmp/sets", ", options: [--bandwidth=1kb]")
    write_spec(pods, slow)
    release.run("upgrade", backups=local)
    type_in(pods, advised("backup-missing", await_status(release, "backup-warnings", "no job has"), "kubectl"))
    wait_for(lambda: "copy shard-1" in log_of(pods, "cache-backups-now"), limit=400)
    write_spec(pods, backup_to("rclone:here:/tmp/sets"), ("settings: {", "settings: {maxmemory: 100mb, "))
    release.run("upgrade", backups=local)
    assert [server.config_get("maxmemory")["maxmemory"] for server in pods.clients()] == [str(100 << 20)] * 3
    assert (
        pods.kubectl("get", "job", "cache-backups-now", "--output=jsonpath={.status.active}/{.status.failed}") == "1/"
    )
    holder = ("get", "lease", "cache-deploy", "--output=jsonpath={.spec.holderIdentity}")
    wait_for(lambda: pods.kubectl(*holder).startswith("a backup"), "the backup has its lock again", limit=100)

    pods.kubectl("delete", "job", "cache-backups-now")
    pods.kubectl("create", "job", "into-the-pod", "--from=cronjob/cache-backups")
    await_status(release, "backup-warnings", "backups were not checked")
    assert "backed up 300 keys" in log_of(pods, "into-the-pod")
    assert release.status()["backup"] == "none is known"
    assert metrics(pods)["shardwright_backup_last_success_timestamp_seconds"] == 0

    write_spec(pods, backup_to("rclone:/backups"))
    release.finish(release.start_with_values("upgrade", backups=CLAIM))
    pods.kubectl("create", "job", "to-the-claim", "--from=cronjob/cache-backups")
    await_status(release, "backup", "a restore of cache-")
    pods.kubectl("delete", "pvc", "cache-backup", "--wait=false")
    await_status(release, "backup", "none is known")


def import_file(pods: Pods, dump: Path) -> tuple[int, str]:
    """Import in the reconciler's pod. Returns the exit code and the output."""
    script = "cat >/tmp/old.rdb && shardwright import /etc/shardwright --from /tmp/old.rdb"
    words = (f"--namespace={pods.space}", "exec", "--stdin", "deployment/cache-reconciler", "--", "sh", "-c", script)
    done = subprocess.run(pods.lab.kubectl_command(*words), input=dump.read_bytes(), capture_output=True, timeout=300)
    return done.returncode, (done.stdout + done.stderr).decode()


def test_an_import_that_needs_a_third_engine_runs_outside(pods: Pods, tool_image: str) -> None:
    """The steps of "With Helm" in docs/migrate/import.md, from Redis 8 to Valkey."""
    program = release_or_skip("redis", "8.8")
    with old_server(pods.directory, program) as old:
        fill(old)
        wanted, dump = contents([old]), saved(old, pods.directory / "old.rdb")
    pods.write((MODE[0], "mode: standalone"))
    Release(pods, tool_image).run("install")
    code, output = import_file(pods, dump)
    assert (code, "servers' image is valkey" in output, "micromamba" in output) == (4, True, False), output

    spec = pods.kubectl("exec", "deployment/cache-reconciler", "--", "cat", "/etc/shardwright/cluster.yml")
    (pods.directory / "saved.yml").write_text(spec.replace('"direct"', '"port-forward"'))
    code, output = pods.types(f"shardwright import saved.yml --from old.rdb --server {program}")
    assert code == 0, output
    assert contents([raw(pods.address(), 6379, CANARY)]) == wanted


def test_redis_8_with_a_module_is_imported_backed_up_drilled_and_restored(pods: Pods, tool_image: str) -> None:
    """The image of shardwright has neither that engine nor the module."""
    pods.image = import_redis_8(pods.lab, pods.directory)
    with old_server(pods.directory, release_or_skip("redis", "8.8")) as old:
        fill(old)
        wanted, dump = contents([old]), saved(old, pods.directory / "old.rdb")
    engine = ("engine: valkey", f"engine: redis\nmodules: [{{name: tally, path: {TALLY}, arguments: [10]}}]")
    write_spec(pods, daily(LATER), engine, ("aof: false", "aof: true"))
    release, role = Release(pods, tool_image), {"example.com/role": "backups"}
    backups = CLAIM | {"serviceAccount": {"annotations": role}}
    release.run("install", backups=backups)

    def ask(*words: str) -> object:
        with client_of(pods) as client:
            return client.execute_command(*words, target_nodes=client.get_node_from_key(words[1]))

    code, output = import_file(pods, dump)
    assert (code, "imported and compared" in output) == (0, True), output
    assert "engine" not in pods.kubectl("get", "statefulsets", "--output=name")
    assert ask("TALLY.ADD", "tally") == 11

    assert "checked without loading" in (log := run_job(pods, "backup")), log
    assert "the servers load the snapshots themselves" in run_job(pods, "drill")
    accounts = pods.kubectl("get", "pods", "--selector=shardwright/job", "-ojsonpath={..serviceAccountName}")
    assert accounts.split() == ["cache-backups"] * 2
    rights = ["get secret/login", "get secret/other", "list secrets", "delete pvc", "delete pods", "patch statefulsets"]
    rights += ["create jobs", "create pods --subresource=exec"]
    assert [right for right in rights if may(pods, "cache-backups", right)] == ["get secret/login"]

    remove_with_data(release)
    release.run("install", backups=backups, restore={"from": "/backups"})
    assert "sent 3 snapshots" in release.status()["restore"], log_of(pods, "cache-restore")
    assert (ask("TALLY.GET", "tally"), ask("DEL", "tally")) == (11, 1)
    assert contents(raw(one.get_connection_kwargs()["host"], 6379, CANARY) for one in pods.clients()) == wanted
    for account in ("cache-backups", "cache-restore"):
        found = pods.kubectl("get", "serviceaccount", account, "-ojsonpath={.metadata.annotations}")
        assert json.loads(found).items() >= role.items()

    # One server can't load three snapshots, so the job itself needs the engine.
    remove_with_data(release)
    pods.write(engine, (MODE[0], "mode: standalone"))
    release.run("install", backups=backups, restore={"from": "/backups"})
    assert "keys are copied one by one" in log_of(pods, "cache-restore")
    server = raw(pods.address(), 6379, CANARY)
    assert (server.execute_command("TALLY.GET", "tally"), server.execute_command("DEL", "tally")) == (11, 1)
    assert contents([server]) == wanted


def test_a_release_of_0_4_with_tls_keeps_its_backups(pods: Pods, tool_image: str, monkeypatch) -> None:
    old, release = check_out("0.4.0", pods.directory / "0.4.0"), Release(pods, tool_image)
    record = "shardwright-0.4.0.dist-info/METADATA,,\n"  # the builder of the image reads it
    (old.with_name("shardwright-0.4.0.dist-info") / "RECORD").write_text(record)
    module = "server/certificates.py"  # `check_out` has set its clock to 2020
    words = ["git", "show", f"{RELEASES['0.4.0']}:src/shardwright/{module}"]
    (old / module).write_bytes(subprocess.check_output(words, cwd=ROOT, timeout=60))
    with monkeypatch.context() as patch:
        patch.setenv("PYTHONPATH", str(old.parent))
        earlier = Release(pods, import_tool(pods.lab, pods.directory))
    assert Path(earlier.chart).is_relative_to(pods.directory)

    def servers() -> list[redis.Redis]:
        hosts = (client.get_connection_kwargs()["host"] for client in pods.clients())
        return [redis.Redis(host, password=CANARY, ssl=True, ssl_cert_reqs="none", socket_timeout=30) for host in hosts]

    write_spec(pods, daily(LATER), MODE, ("engine:", "tls: true\nengine:"), replicas=2)
    earlier.run("install", backups=CLAIM)
    next(server for server in servers() if server.role()[0] == b"master").mset(KEYS)
    (folder,) = re.findall(r"/backups/cache-\S+", run_job(pods, "backup"))

    release.run("upgrade", backups=CLAIM)
    assert "backed up 300 keys" in run_job(pods, "backup")
    remove_with_data(release)
    release.run("install", backups=CLAIM, restore={"from": folder})
    assert "sent 1 snapshot" in release.status()["restore"]
    assert [server.mget([*KEYS]) == [*KEYS.values()] for server in servers()] == [True] * 3


def init_restic(pods: Pods) -> None:
    """Run `restic init` with the volume and the variables of a backup."""
    job = json.loads(
        pods.kubectl("create", "job", "init", "--from=cronjob/cache-backups", "--dry-run=client", "-ojson")
    )
    pod = job["spec"]["template"]["spec"]
    pod["containers"] = [pod.pop("initContainers")[-1] | {"command": ["restic", "--repo=/backups", "init"]}]
    job["metadata"], job["spec"]["template"]["metadata"] = {"name": "init"}, {}
    (file := pods.directory / "init.json").write_text(json.dumps(job))
    pods.kubectl("create", f"--filename={file}")
    wait_for(lambda: "created restic repository" in log_of(pods, "init"), "restic init", limit=300)


@pytest.mark.parametrize("program", ["restic", "rclone"])
def test_a_backup_of_another_program_is_drilled_and_restored(pods: Pods, program: str) -> None:
    release, place = Release(pods, import_tool(pods.lab, pods.directory, f"--program={program}")), f"{program}:/backups"
    pods.put_secret("store", RESTIC_PASSWORD="of the repository")
    backups = CLAIM | {"envFrom": [{"secretRef": {"name": "store"}}]}
    write_spec(pods, daily(LATER).replace("/backups", f'"{place}"'))
    release.run("install", backups=backups)
    with client_of(pods) as client:
        client.mset_nonatomic(KEYS)
    if program == "restic":
        init_restic(pods)

    pods.kubectl("create", "job", "backup-now", "--from=cronjob/cache-backups")
    await_status(release, "backup", "a restore of cache-")
    pods.kubectl("create", "job", "drill-now", "--from=cronjob/cache-drills")
    await_status(release, "drill", "restored 300 keys")
    assert release.status()["backup-warnings"] == ""

    remove_with_data(release)
    release.run("install", backups=backups, restore={"from": place})
    with client_of(pods) as client:
        assert client.mget_nonatomic([*KEYS]) == [*KEYS.values()]
