"""ansible-playbook with variables that the roles no longer read. A refusal must come before any change."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
from tests.kit.projects.ansible_runs import AnsibleResult, Played
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed

long = pytest.mark.long


@pytest.fixture
def local(tmp_path) -> Iterator[Local]:
    """One server on this machine, not deployed yet."""
    with claimed(tmp_path) as local:
        local.write(STANDALONE.format(name=local.name, port=local.ports[0]))
        (tmp_path / "inventory.py").unlink()  # without pyinfra, a deploy is faster
        yield local


def play(local: Local, roles: str, variables: dict, /, *options: str, **keywords) -> AnsibleResult:
    names = [f"shardwright.deploy.{role}" for role in roles.split()]
    book = {"hosts": "shardwright", "gather_facts": False, "vars": variables, "roles": names} | keywords
    (local.directory / "play.yml").write_text(json.dumps([book]))
    return Played(local.directory, (local.directory / "cluster.yml").read_text()).play(*options, playbook="play.yml")


def assert_refused(result: AnsibleResult, name: str, successor: str) -> None:
    assert result.code == 2, result
    assert f"[option-refused] this release no longer reads {name}" in result.out, result
    assert successor in result.out.partition(f"replace {name} with ")[2].splitlines()[0], result
    assert result.hosts_with("changed") == [], result


@pytest.mark.parametrize(
    ("roles", "name", "value", "successor"),
    [
        ("deploy", "cluster_restart", False, "shardwright_restart"),
        ("storage host cluster", "cluster_spec", "staging.yml", "shardwright_spec"),
        pytest.param("deploy", "host_spec", "staging.yml", "shardwright_spec", marks=long),
        pytest.param("host cluster", "cluster_restart", False, "shardwright_restart", marks=long),
        pytest.param("storage", "storage_spec", "staging.yml", "shardwright_spec", marks=long),
        pytest.param("kubernetes", "kubernetes_spec", "staging.yml", "shardwright_spec", marks=long),
        pytest.param("kubernetes", "kubernetes_restart", False, "shardwright_restart", marks=long),
        pytest.param("backup", "backup_spec", "staging.yml", "shardwright_spec", marks=long),
        pytest.param("backup", "backup_to", "elsewhere", "shardwright_to", marks=long),
        pytest.param("backup", "backup_options", ["--recipients", "{{ undefined }}"], "_recipients", marks=long),
        pytest.param("restore", "restore_spec", "staging.yml", "shardwright_spec", marks=long),
    ],
)
def test_a_role_refuses_it_and_names_its_successor(local, roles, name, value, successor) -> None:
    assert_refused(play(local, roles, {name: value}), name, successor)
    assert not local.base.exists()


@pytest.mark.parametrize(
    "keywords",
    [
        {"vars": {"cluster_spec": "{{ playbook_dir }}/cluster.yml", "shardwright_spec": "{{ cluster_spec }}"}},
        pytest.param({"vars": {"backup_options": "--of-another-role", "storage_spec": "ssd"}}, marks=long),
        pytest.param(
            {"vars": {"host_spec": "large"}, "roles": [], "tasks": [{"shardwright.deploy.deploy_cluster": {}}]},
            marks=long,
        ),
    ],
    ids=["successor has its value", "other role", "own task"],
)
def test_the_same_name_may_be_one_of_the_users_own(local, keywords) -> None:
    checked = play(local, "deploy", {}, "--check", **keywords)
    assert checked.code == 0, checked
    assert checked.hosts_with("changed") == ["here"], checked


@pytest.mark.long
@pytest.mark.engine
def test_a_backup_does_not_lose_its_encryption_and_a_preview_restores_nothing(local) -> None:
    assert (done := local.shardwright("deploy", ".")).code == 0, done
    server, sets = client("127.0.0.1", local.ports[0]), local.directory / "sets"
    server.set("key", "value")

    backup = {"shardwright_to": str(sets)}
    refused = play(local, "backup", backup | {"backup_options": ["--recipients", "keys.txt"]})
    assert_refused(refused, "backup_options", "shardwright_recipients")
    assert not sets.exists()
    assert (done := play(local, "backup", backup | {"backup_options": []})).code == 0, done

    server.delete("key")
    restore = {"shardwright_from_backup": str(sets), "shardwright_keys": "k*"}
    assert_refused(play(local, "restore", restore | {"restore_options": ["--dry"]}), "restore_options", "--check")
    assert server.get("key") is None
    assert (done := play(local, "restore", restore)).code == 0, done
    assert server.get("key") == "value"
