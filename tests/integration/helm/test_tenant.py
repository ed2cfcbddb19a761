"""A namespace that somebody else governs: a quota, fixed user IDs, and rights by name."""

from __future__ import annotations

import json
import re
import subprocess

import pytest
import yaml
from tests.kit.pods.helm import TENANT, needs_helm, release_of
from tests.kit.pods.helm_backups import CLAIM, await_status, daily, may, metrics, remove_with_data, run_job
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.pods.tool_image import import_release, import_tool
from tests.kit.projects.certificates import Authority
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1200), needs_helm]
STANDALONE = (MODE[0], "mode: standalone")
KEYS = {f"key-{n}": n for n in range(300)}
SIZE = "{requests: {cpu: 50m, memory: 64Mi}, limits: {cpu: 1, memory: 256Mi}}"
RESOURCES = ("  storage:", f"  resources: {SIZE}\n  sidecarResources: {SIZE}\n  storage:")
QUOTA = ("create", "quota", "team", "--hard=limits.cpu=4,limits.memory=2Gi,requests.cpu=1,requests.memory=1Gi")
CPU_LIMIT = {"limits": {"cpu": 1}}
BACKUP = daily(12 * 60)


@pytest.fixture
def release(kubernetes, tool_image, tmp_path):
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        yield release


def test_notes_and_hints_lead_through_a_quota_and_a_removal_spares_the_neighbours(release):
    pods = release.pods
    pods.kubectl(*QUOTA)
    pods.put_secret("cache-tls", of="an ingress")
    no_volume = ("engine:", f"backup: {{{BACKUP}}}\nengine:")
    pods.write(STANDALONE, no_volume)
    notes = release.finish(release.start_with_values("install"))
    events = re.search(r"has no pod: kubectl (.*)", notes)[1].split()
    wait_for(lambda: "must specify limits.cpu" in pods.kubectl(*events), limit=120)
    assert "set resources.limits.cpu" in notes
    assert "NO BACKUP IS MADE" in notes

    release.finish(release.start_with_values("upgrade", resources=CPU_LIMIT))
    hint = await_status(release, "hint", "cluster.kubernetes.resources")
    assert "limits.cpu" in pods.kubectl(*re.search(r"kubectl (describe[^;]*)", hint)[1].split())
    pods.write(STANDALONE, no_volume, RESOURCES)
    release.run("upgrade", resources=CPU_LIMIT)
    assert metrics(pods)["shardwright_backup_last_success_timestamp_seconds"] == 0  # fires RedisBackupTooOld

    rights = ["get secret/login", "patch secret/login", "get secret/shop", "list secrets", "update lease/shop"]
    rights += [f"delete {kind}/shop" for kind in ("pvc", "pod", "service", "configmap", "networkpolicy", "pdb")]
    rights += ["get pod/shop --subresource=log", "create pod/cache-server-0 --subresource=portforward"]
    assert [right for right in rights if may(pods, "cache-reconciler", right)] == ["get secret/login"]

    login = yaml.safe_load(pods.lab.kubeconfig.read_text())
    login["users"][0]["user"]["as"] = TENANT
    (pods.directory / "deployer.kubeconfig").write_text(yaml.safe_dump(login))
    remove_with_data(release)
    wait_for(lambda: not pods.kubectl("get", "statefulsets,pvc,services", "-oname"), limit=200)
    assert pods.kubectl("get", "secrets", "-oname").split() == ["secret/cache-tls", "secret/login"]


def test_a_tenant_upgrades_a_release_of_0_5_0_with_its_image(release, tool_image, tmp_path):
    pods, chart = release.pods, release.chart
    pods.kubectl(*QUOTA)
    pods.write(STANDALONE, RESOURCES)
    old_chart, release.tool_image = import_release(pods.lab, tmp_path, "0.5.0")
    release.chart = str(old_chart)
    release.run("install", resources=CPU_LIMIT)
    pods.clients()[0].mset(KEYS)
    servers = pods.uids()

    release.chart = chart
    assert "Set image to" in release.start_with_values("upgrade", resources=CPU_LIMIT).communicate(timeout=200)[0]
    release.tool_image = tool_image
    release.run("upgrade", resources=CPU_LIMIT)
    assert not may(pods, "cache-reconciler", "list secrets")

    assert "not currently held" in release.start("rollback", "cache", "1").communicate(timeout=200)[0]
    release.finish(release.start("rollback", "cache", "1", "--wait", "--timeout=300s", cluster_admin=True))
    assert "0.5.0" in pods.kubectl("exec", "deployment/cache-reconciler", "--", "shardwright", "--version")
    assert pods.uids() == servers
    assert pods.clients()[0].dbsize() == len(KEYS)


def test_another_tls_secret_must_have_the_ca_of_the_one_that_the_role_no_longer_names(release, tmp_path):
    pods, ours, other = release.pods, Authority(tmp_path, "ours"), Authority(tmp_path, "other")
    names = f"*.{pods.space}.svc,DNS:*.{pods.space}.svc.cluster.local,DNS:*.{pods.space},DNS:cache"

    def use(secret, authority):
        certificate, key = authority.leaf(secret, names)
        files = {"tls.crt": certificate, "tls.key": key, "ca.crt": authority.cert}
        pods.put_secret(secret, **{name: file.read_text() for name, file in files.items()})
        pods.write(STANDALONE, ("engine:", f"tls: {{secret: {secret}}}\nengine:"))

    use("first", ours)
    release.run("install")
    use("foreign", other)
    release.finish(release.start_with_values("upgrade"))
    await_status(release, "message", "the pods trust a CA other than")
    assert not may(pods, "cache-reconciler", "get secret/first")
    use("second", ours)
    release.run("upgrade", allow=["restarts-without-replica"])
    assert "second" in pods.kubectl("get", "pod/cache-server-0", "-ojsonpath={..secretName}")


def test_signed_backups_work_with_a_user_id_that_the_image_lacks(release, tmp_path):
    pods, key = release.pods, tmp_path / "signing"
    release.tool_image = import_tool(pods.lab, tmp_path, "--program=ssh-keygen")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True, timeout=60)
    pods.put_secret("keys", signing=key.read_text(), signers=f"backup {key.with_suffix('.pub').read_text()}")
    options = "options: [--signing-key=/keys/signing], drill_options: [--signers, /keys/signers]"
    pods.write(STANDALONE, ("engine:", f"backup: {{{BACKUP}, {options}}}\nengine:"))
    keys = {
        "volumes": [{"name": "keys", "secret": {"secretName": "keys"}}],
        "volumeMounts": [{"name": "keys", "mountPath": "/keys"}],
    }
    values = {"podSecurityContext": {"runAsUser": 10001}, "backups": CLAIM | keys}
    assert "NO BACKUP" not in release.run("install", **values)
    pods.clients()[0].mset(KEYS)
    run_job(pods, "backup")
    assert "300 keys" in run_job(pods, "drill")
    remove_with_data(release)
    release.run("install", restore={"from": "/backups"}, **values)
    assert pods.clients()[0].dbsize() == len(KEYS)


def test_the_command_line_works_with_a_role_that_names_each_object(release, tmp_path):
    pods = release.pods
    names = ["cache", "cache-nodes", "cache-server", "cache-server-0", "data-cache-server-0", "cache-deploy"]
    names += ["cache-status", "cache.key-counts", "cache.password-history"]
    rules = []
    for rule in json.loads(pods.kubectl("get", "role", "shardwright", "-ojsonpath={.rules}")):
        rules.append(rule | {"resourceNames": names})
        unnamed = [verb for verb in rule["verbs"] if verb in ("list", "watch", "create")]
        if unnamed and "/" not in rule["resources"][0]:
            rules.append(rule | {"verbs": unnamed})
    pods.kubectl("patch", "role", "shardwright", f"--patch={json.dumps({'rules': rules})}")

    def run(*words):
        code, output = pods.run(*words)
        assert code == 0, output
        return output

    pods.write(MODE)
    assert "delete pods (cache-server-1, cache-server-2)" in pods.run("deploy")[1]
    pods.write(STANDALONE)
    run("deploy")
    pods.clients()[0].mset(KEYS)
    run("backup", f"--to={tmp_path}/sets")
    run("remove", "--delete-data=cache")
    wait_for(lambda: not pods.kubectl("get", "pvc", "-oname"), limit=200)
    assert "sent 1 snapshot" in run("restore", f"--from={tmp_path}/sets", "--into=new")  # that takes pods/exec
    assert pods.clients()[0].dbsize() == len(KEYS)
