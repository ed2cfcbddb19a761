"""Backup and restore of pods, on a real Kubernetes."""

from __future__ import annotations

import hashlib
import json
import random
import re
import secrets
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, pods_of, read_until
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.pods.tool_image import import_tool
from tests.kit.projects.environments import CANARY, SHARDWRIGHT, logs_in
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
KEYS = {f"key-{n}": random.Random(n).randbytes(10_000) for n in range(300)}
SMALL = ("name: cache", "name: saved\nreplicas: 0")
CLAIM = """\
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: saved-backup}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""


@pytest.fixture(scope="module")
def source(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    """A cluster with `KEYS`."""
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    directory = tmp_path_factory.mktemp("saved")
    with pods_of(kubernetes.lab, directory, import_engine(kubernetes.lab, directory), space()) as made:
        made.write(SMALL, ("settings: {", 'settings: {repl-diskless-sync-delay: "0", '))
        expect(made, 0, "proved", "deploy")
        with redis.RedisCluster(host=made.address(), password=CANARY) as client:
            client.mset_nonatomic(KEYS)
        yield made


@pytest.fixture
def target(source: Pods, tmp_path: Path) -> Iterator[Pods]:
    """An empty namespace."""
    with pods_of(source.lab, tmp_path, source.image, space()) as made:
        made.write(SMALL)
        yield made


def space() -> str:
    return f"saved-{secrets.token_hex(3)}"


def expect(pods: Pods, code: int, text: str, *words: str) -> str:
    found, said = pods.run(*words)
    assert (found, text in said) == (code, True), said
    return said


def has_all_keys(pods: Pods) -> bool:
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        return bool(client.mget_nonatomic([*KEYS]) == [*KEYS.values()])


@pytest.mark.covers("`backup`, `restore`")
def test_new_pods_get_a_backup_and_no_client_sees_half_of_it(source: Pods, target: Pods) -> None:
    target.write(SMALL, trusted=False)  # a restore asks nothing of the network
    expect(source, 0, "backed up 300 keys", "backup", "--to", str(target.directory / "sets"), "--bandwidth", "2mb")
    expect(source, 4, "[restore-not-empty]", "restore", "--from", str(target.directory / "sets"))
    with target.start("restore", "--from", "sets") as process:
        read_until(process, "join the seeds")
        process.kill()
    expect(target, 4, "[restore-unfinished]", "deploy")
    assert not logs_in(target.address(), 6379, CANARY)
    output = expect(target, 0, "300 keys of saved-", "restore", "--from", "sets")
    assert has_all_keys(target)
    assert "sent 3 snapshots" in output, output
    assert re.search(rf"that of namespace {source.space} in Kubernetes cluster [0-9a-f]{{12}} is used", output), output


@pytest.mark.long
def test_a_cache_without_claims_is_seeded_with_more_shards(source: Pods, target: Pods) -> None:
    expect(source, 0, "backed up 300 keys", "backup", "--to", str(target.directory / "sets"))
    target.write(
        ("name: cache", "name: saved"), ("  storage: {size: 1Gi}\n", "shards: 4\n"), ('save: ["3600 1"]', "save: []")
    )
    expect(target, 0, "sent 3 snapshots", "restore", "--from", "sets")
    assert has_all_keys(target)
    assert target.kubectl("get", "pvc", "--output=name") == ""
    assert not {"dump.rdb", ".shardwright-seed"} & {*target.shell("saved-shard-1-0", "ls -A /data/6379").split()}


@pytest.mark.long
def test_a_user_who_may_not_enter_pods_copies_the_keys(source: Pods, target: Pods) -> None:
    expect(source, 0, "backed up 300 keys", "backup", "--to", str(target.directory / "sets"))
    rules = json.loads(target.kubectl("get", "role", "shardwright", "--output=json"))["rules"]
    fewer = [rule for rule in rules if rule["resources"] != ["pods/exec"]]
    target.kubectl("patch", "role", "shardwright", "--type=merge", f"--patch={json.dumps({'rules': fewer})}")
    for preview in (["--dry"], []):
        expect(target, 0, "one by one: this user may not run commands", "restore", "--from", "sets", *preview)
    assert has_all_keys(target)


def spoil(sets: Path, copy: Path) -> None:
    """Copy a backup of one shard. Its snapshot then has the checksum of the manifest, but no server loads it."""
    (file,) = shutil.copytree(sets, copy).glob("*/*.rdb")
    good, manifest = file.read_bytes(), file.with_name("manifest.json")
    file.write_bytes(bad := good[:-8] + b"mismatch")
    manifest.write_text(manifest.read_text().replace(*(hashlib.sha256(one).hexdigest() for one in (good, bad))))


@pytest.mark.long
def test_one_primary_is_seeded_after_an_unloadable_snapshot_and_after_a_kill(target: Pods) -> None:
    def start_over(*changes: tuple[str, str]) -> None:
        expect(target, 0, "", "remove", "--delete-data", "cache")
        target.kubectl("wait", "pvc", "--all", "--for=delete", "--timeout=55s")
        target.write(*changes)

    standalone = (MODE[0], "mode: standalone")
    target.write(standalone)
    expect(target, 0, "proved", "deploy")
    target.clients()[0].mset(KEYS)
    expect(target, 0, "backed up 300 keys", "backup", "--to", "sets")
    spoil(target.directory / "sets", target.directory / "spoiled")

    start_over(standalone)
    output = expect(target, 5, "[snapshot-refused]", "restore", "--from", "spoiled")
    assert "did not start with its snapshot" in output, output
    assert not logs_in(target.address(), 6379, CANARY)
    expect(target, 0, "sent 1 snapshot", "restore", "--from", "sets")
    assert target.clients()[0].mget([*KEYS]) == [*KEYS.values()]

    start_over(MODE, ("aof: false", "aof: true"))
    with target.start("restore", "--from", "sets") as process:
        read_until(process, "watch the primary")
        process.kill()
    expect(target, 0, "sent 1 snapshot", "restore", "--from", "sets")
    assert [server.mget([*KEYS]) == [*KEYS.values()] for server in target.clients()] == [True] * 3


@pytest.mark.long
def test_the_same_rebuild_keeps_what_clients_did_since(source: Pods, target: Pods) -> None:
    expect(source, 0, "backed up 300 keys", "backup", "--to", str(target.directory / "sets"))
    expect(target, 0, "300 keys of saved-", "restore", "--from", "sets")
    with redis.RedisCluster(host=target.address(), password=CANARY) as client:
        client.delete("key-1")
        client.set("key-2", "changed")
        expect(target, 0, "its data is left as it is", "restore", "--from", "sets")
        assert client.mget_nonatomic("key-1", "key-2") == [None, b"changed"]


@pytest.mark.long
def test_a_rebuild_leaves_the_keys_on_volumes_that_outlived_their_claims(source: Pods, target: Pods) -> None:
    """One shard is empty, as after a restore that has lost its marker."""
    expect(source, 0, "backed up 300 keys", "backup", "--to", str(target.directory / "sets"))
    expect(target, 0, "proved", "deploy")
    with redis.RedisCluster(host=target.address(), password=CANARY) as client:
        client.set("key-1", "newer")
    volumes = target.kubectl("get", "pvc", "--output=jsonpath={.items[*].spec.volumeName}").split()
    target.kubectl("patch", "pv", *volumes, '--patch={"spec": {"persistentVolumeReclaimPolicy": "Retain"}}')
    expect(target, 0, "", "remove", "--delete-data", "saved")
    wait_for(lambda: not target.kubectl("get", "pvc", "--output=name"), limit=200)
    target.kubectl("patch", "pv", *volumes, '--patch={"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}')
    expect(target, 0, "[not-restored]", "restore", "--from", "sets")
    with redis.RedisCluster(host=target.address(), password=CANARY) as client:
        assert client.mget_nonatomic("key-1", "key-2") == [b"newer", None]
        assert client.dbsize(target_nodes=client.PRIMARIES) == 1
    target.kubectl("patch", "pv", *volumes, '--patch={"spec": {"persistentVolumeReclaimPolicy": "Delete"}}')


@pytest.mark.long
def test_a_deleted_namespace_gets_its_released_volumes_back_as_the_page_says(source: Pods, target: Pods) -> None:
    lab, name = target.lab, target.space
    lab.kubectl("create", "clusterrolebinding", name, "--clusterrole=shardwright", f"--serviceaccount={name}:deployer")
    expect(source, 0, "backed up 300 keys", "backup", "--to", str(target.directory / "sets"))
    # The cluster of `source` has the same name, and is no reason to ask.
    expect(target, 0, "300 keys of saved-", "restore", "--from", "sets", "--allow", "deletes-volumes")
    with redis.RedisCluster(host=target.address(), password=CANARY) as client:
        client.set("later", "written")
    volumes = target.kubectl("get", "pvc", "--output=jsonpath={.items[*].spec.volumeName}").split()
    lab.kubectl("patch", "pv", *volumes, '--patch={"spec": {"persistentVolumeReclaimPolicy": "Retain"}}')
    lab.kubectl("delete", "namespace", name, timeout=600)
    lab.kubectl("wait", "pv", *volumes, "--for=jsonpath={.status.phase}=Released")

    clone = target.directory / "clone"
    clone.mkdir()
    with pods_of(lab, clone, target.image, name) as again:
        again.write(SMALL)
        deploy = ("deploy", "--allow", "deletes-volumes,starts-second-cluster")
        said = expect(again, 4, "starts-empty", *deploy)
        assert [volume for volume in volumes if volume not in said] == []
        _, page = again.types(advised("hazard-not-allowed", said, "shardwright explain"))
        listing, patch = re.findall(r"(?m)^ +kubectl (.*)", page)
        for row in lab.kubectl(*shlex.split(listing)).splitlines():
            if "Released" in row and f" {name}/" in row:
                lab.kubectl(*shlex.split(patch.replace("VOLUME", row.split()[0])))
        expect(again, 0, "proved", *deploy)
        assert has_all_keys(again)
        with redis.RedisCluster(host=again.address(), password=CANARY) as client:
            assert client.get("later") == b"written"
        lab.kubectl("patch", "pv", *volumes, '--patch={"spec": {"persistentVolumeReclaimPolicy": "Delete"}}')
    lab.kubectl("delete", "clusterrolebinding", name)


@pytest.mark.long
def test_a_shard_that_lost_its_volume_comes_back(source: Pods, tmp_path: Path) -> None:
    sets, pod = str(tmp_path / "sets"), "saved-shard-2-0"
    expect(source, 0, "backed up 300 keys", "backup", "--to", sets)
    before = source.written(), source.uids()
    expect(source, 0, "proved", "deploy")
    record = source.kubectl("get", "configmap", "saved.key-counts", r"--output=jsonpath={.data.record\.json}")
    assert sum(shard["keys"] for shard in json.loads(record)["shards"]) == len(KEYS)
    assert (source.written(), source.uids()) == before
    source.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
    source.kubectl("delete", "pod", pod)
    wait_for(
        lambda: (
            source.kubectl("get", "pod", pod, "--ignore-not-found", "--output=jsonpath={.status.phase}") == "Running"
        )
    )
    restore = advised("hazard-not-allowed", expect(source, 4, "loses-shard", "deploy"), "shardwright restore")
    expect(
        source,
        0,
        "would restore the lost shards",
        "restore",
        "--from",
        sets,
        "--into=lost-shards",
        "--allow=loses-shard",
        "--dry",
    )
    code, said = source.types(restore)
    assert (code, "[restored]" in said) == (0, True), said
    assert has_all_keys(source)

    with redis.RedisCluster(host=source.address(), password=CANARY) as client:
        client.flushall(target_nodes=client.get_node_from_key("key-0"))
    expect(source, 0, "[keys-missing]", "status")
    code, said = source.types(advised("keys-missing", expect(source, 0, "proved", "verify"), "shardwright restore"))
    assert (code, has_all_keys(source)) == (0, True), said


def test_the_api_server_accepts_the_cron_jobs_for_restricted_pods(target: Pods) -> None:
    """Pod Security only warns about a CronJob whose pods it would reject."""
    target.write(SMALL, ("persistence:", "backup: {to: /backups}\npersistence:"))
    words = [str(SHARDWRIGHT), "backup", "schedule", ".", "--image", "tools:1", "--out", "jobs"]
    subprocess.run(words, cwd=target.directory, check=True, timeout=60)
    target.kubectl("label", "namespace", target.space, "pod-security.kubernetes.io/warn=restricted")
    strictly = ("--dry-run=server", "--validate=strict", "--warnings-as-errors", "--output=name")
    made = target.kubectl("apply", *strictly, f"--filename={target.directory / 'jobs'}")
    assert sorted(made.split()) == ["cronjob.batch/saved-backup", "cronjob.batch/saved-drill"]


def run_job(pods: Pods, cron_job: str) -> str:
    """Start a job as its schedule would, and wait for its first pod to end. Returns the log if it succeeded."""
    pods.kubectl("create", "job", cron_job, f"--from=cronjob/{cron_job}")
    phase = ("get", "pods", f"--selector=job-name={cron_job}", "--output=jsonpath={.items[*].status.phase}")
    wait_for(lambda: {*pods.kubectl(*phase).split()} & {"Succeeded", "Failed"}, limit=400)
    log = pods.kubectl("logs", f"--selector=job-name={cron_job}", "--tail=100")
    assert pods.kubectl(*phase) == "Succeeded", log
    return log


@pytest.mark.long
def test_a_cron_job_makes_a_backup_that_its_drill_and_a_restore_accept(source: Pods, target: Pods) -> None:
    """The steps for CronJobs in docs/recover/backup.md."""
    project = target.directory / "project"
    spec = (source.directory / "cluster.yml").read_text().replace("  kubeconfig: deployer.kubeconfig\n", "")
    (project / "inventories/saved").mkdir(parents=True)
    (project / "inventories/saved/cluster.yml").write_text(f"{spec}backup: {{to: /backups}}\n")
    name = import_tool(source.lab, target.directory, f"--project={project}")
    words = [str(SHARDWRIGHT), "backup", "schedule", "saved", "--image", name, "--out", "jobs"]
    subprocess.run(words, cwd=project, check=True, timeout=60)
    (project / "jobs/claim.yaml").write_text(CLAIM)
    source.put_secret("saved-backup", SHARDWRIGHT_PASSWORD=CANARY)
    source.kubectl("create", "serviceaccount", "saved-backup")
    account = f"--serviceaccount={source.space}:saved-backup"
    source.kubectl("create", "rolebinding", "backup", "--role=shardwright", account)
    source.kubectl("apply", f"--filename={project / 'jobs'}")

    assert "backed up 300 keys" in run_job(source, "saved-backup")
    log = run_job(source, "saved-drill")
    assert ("300 keys" in log, "[backup-of-another]" in log) == (True, False), log
    volume = source.kubectl("get", "pvc", "saved-backup", "--output=jsonpath={.spec.volumeName}")
    (sets,) = (found for node in source.lab.nodes for found in node.home.glob(f"*/{volume}"))
    expect(target, 0, "300 keys of saved-", "restore", "--from", str(sets))
    assert has_all_keys(target)
