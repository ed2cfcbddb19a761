"""Today's code opens what `members.py` let the releases write."""

import json
import re
from dataclasses import replace
from types import SimpleNamespace

import pytest
import redis
from tests.kit.projects import specs
from tests.released.members import ADDRESS, MEMBER_PORTS, REMOVED_PORTS
from tests.released.project import KEYS, PLACE, since, unpack
from tests.released.readers import api_with, disk_of, only, serving, shell_output

from shardwright.adapters import scratch
from shardwright.app.backup.owner import CA_VARIABLE, owner_without_session
from shardwright.app.environment import read
from shardwright.app.imports.kept_keys import REPLACED
from shardwright.app.kubernetes.member_identity import with_member_identity
from shardwright.backups import manifest
from shardwright.platforms.guard_header import GuardHeader, newer_guard
from shardwright.platforms.hosts.control.member_logins import read_member_logins
from shardwright.platforms.hosts.state.host_questions import look_script
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.kubernetes.control.failures.down_pods import pods_behind, unfinished_restarts
from shardwright.platforms.kubernetes.control.pods.stale_containers import data_written
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.volumes import file_before_removal


@pytest.fixture(params=since("0.6.0"))
def project(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture
def api(project):
    with api_with(json.loads(only(project, "notes/objects.json").read_text())) as api:
        yield api


@pytest.fixture
def pods(project):
    return read(only(project, "notes/pods.yml"), passwords=False)


def user_of_replicas(project):
    files = "".join(path.read_text() for path in project.directory.glob(".shardwright/members/config/*/*.conf"))
    (user,) = set(re.findall(r'(?m)^masteruser "?([^"\n]+)', files))
    return user


def test_the_version_of_a_guard(project):
    guard = GuardHeader.of(only(project, "notes/guard").read_text())
    assert newer_guard(guard, "# version: 0.5.9\n").version == project.version
    blueprint = specs.blueprint_of(specs.local())
    (today,) = (file.content for file in blueprint.files if file.path == blueprint.guard)
    assert newer_guard(guard, today) is None


def test_the_users_of_members_on_hosts(project):
    spec = read(project.other("members", MEMBER_PORTS).spec, passwords=False).spec
    shell = SimpleNamespace(read=lambda _, script, **__: shell_output(script))
    (identity,) = read_member_logins(spec, spec.hosts[0], MEMBER_PORTS, shell).identities
    assert user_of_replicas(project) == f"shardwright:member:replication:{identity}"


def test_the_users_of_members_in_pods(api, pods):
    deployed = with_member_identity(api, pods.spec, installs=False).security.identity
    assert deployed == "cache.redis"
    assert with_member_identity(api, pods.spec, installs=True).security.identity == deployed


@pytest.mark.parametrize(("names", "is_owner"), [("signer renewed", True), ("renewed ingress", False)])
def test_the_signer_decides_who_owns_a_backup_on_openshift(project, pods, monkeypatch, names, is_owner):
    text = only(project, "sets/openshift/*/manifest.json").read_text()
    backup = manifest.from_json(text)
    assert manifest.to_json(backup) == text
    monkeypatch.setenv(CA_VARIABLE, "".join(only(project, f"notes/{name}.crt").read_text() for name in names.split()))
    owner = replace(owner_without_session(pods), cluster="rebuilt")
    assert owner.matches(backup.owner) == is_owner


def test_the_eviction_limit_beside_removed_data(project):
    spec = read(project.other("removed", REMOVED_PORTS).spec, passwords=False).spec
    spec = replace(spec, engine=specs.local().engine)
    state = parse(shell_output(look_script([specs.blueprint_of(spec)])).lines)
    assert [limit for _, limit in state.eviction_limits] == [64 << 20]


def test_the_eviction_limit_on_a_claim(api, pods):
    claims = read_claims(api, pods.spec)
    assert file_before_removal(claims, "maxmemory 64mb\nmaxmemory-policy allkeys-lru") == ""
    assert file_before_removal(claims, "maxmemory 63mb\nmaxmemory-policy allkeys-lru") == "maxmemory 63mb"


def test_the_marks_of_restarted_and_skipped_pods(api):
    assert unfinished_restarts(api, "cache") == {"cache-shard-1-1"}
    skipped = SimpleNamespace(name="cache-shard-2-0", node="node-2")
    assert pods_behind(api, "cache", [skipped]) == [skipped]


def test_the_note_of_an_apply_that_left_the_data_alone(api):
    assert data_written(api.get("Secret", "cache")) == "2026-01-01T00:00:00Z"


def test_imported_files_aside_are_not_reported_again(project):
    mark = only(project, "notes/imported/aside/*/imported")
    assert mark.read_text().strip() == REPLACED
    assert not disk_of(mark.parents[2]).aside
    mark.unlink()
    assert disk_of(mark.parents[2]).aside


def test_the_snapshots_of_a_killed_run_are_deleted(project, monkeypatch):
    folder = only(project, "notes/tmp/a-set").parent
    monkeypatch.setattr("tempfile.tempdir", str(folder))
    monkeypatch.setattr(scratch, "FALLBACK", str(folder))
    scratch.delete_abandoned()
    assert list(folder.iterdir()) == []


@pytest.mark.engine
@pytest.mark.long
def test_members_keep_their_users_and_keys_and_get_a_new_guard(project):
    user = user_of_replicas(project)
    with serving(project.other("members", MEMBER_PORTS)) as members:
        guard = members.base / "prefix/members/shardwright-guard"
        guard.parent.mkdir(parents=True)
        old_guard = only(project, "notes/guard").read_text().replace(PLACE, str(project.directory))
        guard.write_text(old_guard)
        members.shardwright("deploy", "members")
        assert guard.read_text() != old_guard
        with members.client(address=ADDRESS) as cluster:
            assert {key: cluster.get(key) for key in cluster.scan_iter("key:*")} == KEYS
        with members.client(redis.Redis, ADDRESS) as server:
            assert server.config_get("masteruser") == {"masteruser": user}
