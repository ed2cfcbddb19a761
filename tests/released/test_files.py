"""Today's code opens the files that releases wrote. Files that need servers: `test_projects.py`."""

import io
import json
import tarfile

import pytest
from tests.released.project import VERSIONS, objects, unpack

from shardwright.backups import manifest as backup_manifest
from shardwright.platforms.hosts.bundle.archive import read_manifest

SINCE_0_2 = pytest.mark.parametrize("project", VERSIONS[1:], indirect=True)
"""0.1.0 had no backups, no TLS and no Kubernetes."""


@pytest.fixture(params=VERSIONS)
def project(request, tmp_path):
    return unpack(request.param, tmp_path)


def test_the_environment_from_init_is_valid(project):
    assert "192.0.2.2" in project.shardwright("render", "fleet", "cache-2").stdout


@pytest.mark.parametrize(
    ("project", "exit_code", "words"),
    [
        ("0.1.0", 2, ("[plan-schema]", "of shardwright 0.1.0")),
        ("0.2.0", 4, ("[stale-plan]", "cluster.yml has changed")),
        ("0.3.0", 4, ("[stale-plan]", "cluster.yml has changed")),
        ("0.4.0", 4, ("[stale-plan]", "cluster.yml has changed")),
        ("0.5.0", 4, ("[stale-plan]", "cluster.yml has changed")),
        ("0.6.0", 4, ("[stale-plan]", "cluster.yml has changed")),
        ("0.7.0", 4, ("[stale-plan]", "cluster.yml has changed")),
    ],
    indirect=["project"],
)
def test_a_saved_plan_is_refused_with_its_reason(project, exit_code, words):
    """It was made from another cluster.yml, and it is not damaged. The refusal needs no server."""
    (project.directory / "engine.tar.gz").symlink_to("bundle.tar.gz")
    error = project.shardwright("apply", project.name, "--plan", "plan.json", exits=(exit_code,)).stderr
    assert [word for word in words if word not in error] == [], error


def test_a_bundle_keeps_its_bytes_and_its_directory_on_hosts(project):
    assert "2 files, intact" in project.shardwright("bundle", "verify", "bundle.tar.gz").stdout
    manifest = read_manifest(project.directory / "bundle.tar.gz")
    with tarfile.open(project.directory / "bundle.tar.gz") as archive:
        assert manifest.to_json().encode() == archive.extractfile("manifest.json").read()
    assert manifest.directory == (project.directory / "bundle.directory").read_text()


def test_a_bundle_may_have_fields_of_a_later_version(project):
    with (
        tarfile.open(project.directory / "bundle.tar.gz") as archive,
        tarfile.open(project.directory / "later.tar.gz", "w:gz") as later,
    ):
        for entry in archive:
            data = archive.extractfile(entry).read() if entry.isfile() else b""
            if entry.name == "manifest.json":
                data = json.dumps(json.loads(data, object_hook=lambda fields: fields | {"later": [1]})).encode()
                entry.size = len(data)
            later.addfile(entry, io.BytesIO(data))
    assert "2 files, intact" in project.shardwright("bundle", "verify", "later.tar.gz").stdout


@SINCE_0_2
def test_backup_manifests_keep_their_bytes(project):
    texts = [path.read_text() for path in project.directory.glob("*/*/manifest.json")]
    assert len(texts) == 2
    assert [backup_manifest.to_json(backup_manifest.from_json(text)) for text in texts] == texts


@SINCE_0_2
@pytest.mark.engine
def test_a_backup_may_have_fields_of_a_later_version(project):
    (path,) = project.directory.glob("backups/*/manifest.json")
    fields = json.loads(path.read_text())
    for part in (fields, fields["shards"][0], fields["shards"][0]["counts"]):
        part["later"] = {"version": 1}
    path.write_text(json.dumps(fields))
    assert "100 keys" in project.shardwright("backup", "check", path.parent).stdout


@SINCE_0_2
def test_kubernetes_objects_keep_their_names_and_what_cannot_be_changed(project):
    project.shardwright("render", "pods", "--out", "today")
    before, today = objects(project.directory / "manifests"), objects(project.directory / "today")
    assert before.keys() - today.keys() == set()
    fixed = {
        "StatefulSet": ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"),
        "Service": ("clusterIP",),
    }
    for key, old in before.items():
        for field in fixed.get(old["kind"], ()):
            assert today[key]["spec"].get(field) == old["spec"].get(field), (key, field)


@SINCE_0_2
def test_render_removes_old_manifests_that_are_no_longer_needed(project):
    spec = project.directory / "inventories/pods/cluster.yml"
    spec.write_text(spec.read_text().replace("replicas: 1", "replicas: 0"))
    assert ("Service", "cache-shard-1-1") in objects(project.directory / "manifests")
    project.shardwright("render", "pods", "--out", "manifests")
    assert ("Service", "cache-shard-1-1") not in objects(project.directory / "manifests")


@SINCE_0_2
def test_a_marked_volume_is_accepted_by_its_pod_alone(project):
    project.shardwright("render", "pods", "--out", "today")
    manifests, volume = project.directory / "today", project.directory / "volume/6379"
    assert "[volume-of-another]" in project.own_volume(manifests, volume, "cache-shard-2-0", exits=(78,)).stderr
    project.own_volume(manifests, volume, "cache-shard-1-0")
