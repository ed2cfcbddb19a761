"""The roles `host` and `cluster` on this machine, with a task of the user between them. The tests build on one another."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Iterator

import pytest
import redis
from tests.faults.engines import rebuilt_bundle
from tests.kit.projects.ansible_runs import AnsibleResult, Played
from tests.kit.projects.environments import CANARY, NEXT, client, logs_in
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(900)]

PLAY = """\
- hosts: shardwright
  gather_facts: false
  vars: {ansible_python_interpreter: "{{ ansible_playbook_python }}"}
  tasks:
    - import_role: {name: shardwright.deploy.host}
    - name: Another deploy finds the lock
      command: shardwright deploy {{ shardwright_spec }} --reports other
      register: other
      changed_when: false
      failed_when: "'[locked]' not in other.stderr"
      when: between | default(false)
    - import_role: {name: shardwright.deploy.cluster}
"""
CONSENT_FOR_CLUSTER = PLAY.replace("import_role", "include_role") + "      vars: {shardwright_allow: [pauses-writes]}\n"
NEW_PASSWORD = ("password: {", "password: {env: NEXT_PASSWORD}, previous: {")
KEYS = {f"key-{number}": str(number) for number in range(100)}
CHANGED = "settings: {tcp-backlog: 300}\npersistence: {aof: false}"


@pytest.fixture(scope="module")
def local(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Local]:
    with claimed(tmp_path_factory.mktemp("parts")) as made:
        (made.directory / "parts.yml").write_text(PLAY)
        yield made


def play(local: Local, spec: str, *options: str) -> AnsibleResult:
    return Played(local.directory, spec).play(*options, playbook="parts.yml", timeout=600)


def last_record(local: Local) -> dict:
    return json.loads((local.directory / "reports/ledger.jsonl").read_text().splitlines()[-1])["run"]


def clients(local: Local, password: str = CANARY) -> redis.RedisCluster:
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=password, decode_responses=True)


def test_check_mode_shows_the_files_and_writes_none(local: Local) -> None:
    checked = play(local, local.spec(), "--check", "--diff")
    assert (checked.code, "+++ after: " in checked.out, local.base.exists()) == (0, True, False), checked


def test_they_deploy_under_one_lock_and_a_second_run_changes_nothing(local: Local) -> None:
    assert (done := play(local, local.spec(), "-e", '{"between": true}')).proved, done
    assert f"start here:{local.ports[0]}" in str(last_record(local)["host_changes"])
    assert len(list(local.base.glob("config/*/*.nodes.conf"))) == 6
    with clients(local) as cluster:
        cluster.mset_nonatomic(KEYS)
    assert (again := play(local, local.spec())).changed_nothing, again
    verified = Played(local.directory, local.spec()).play(playbook="shardwright.deploy.verify")
    assert (verified.proved, verified.changed_nothing, "host-left-out" in verified.out) == (True, True, False), verified


def test_a_harmful_setting_reaches_no_file(local: Local) -> None:
    before, harmful = local.config(local.ports[0]), local.spec("settings: {maxmemory: 1mb}")
    refused = play(local, harmful)
    assert (refused.code, "refuses-writes" in refused.out) == (2, True), refused
    alone = Played(local.directory, harmful).play("--tags", "cluster")
    assert "host-left-out" in alone.out, alone
    assert local.config(local.ports[0]) == before
    assert client("127.0.0.1", local.ports[0]).config_get("maxmemory")["maxmemory"] != str(1 << 20)


def test_a_killed_server_a_new_password_a_restart_and_other_persistence_in_one_play(local: Local) -> None:
    replica = next(port for port in local.ports if client("127.0.0.1", port).info("replication")["role"] == "slave")
    os.kill(int(local.pids()[local.ports.index(replica)]), signal.SIGKILL)
    wait_for(lambda: len(local.servers()) == 5)
    spec = local.spec(CHANGED).replace(*NEW_PASSWORD)

    assert (done := play(local, spec, "-e", "shardwright_allow=shortens-durability")).proved, done
    for port in local.ports:
        assert logs_in("127.0.0.1", port, NEXT)
        settings = redis.Redis("127.0.0.1", port, password=NEXT, decode_responses=True).config_get("*")
        assert (settings["tcp-backlog"], settings["appendonly"]) == ("300", "no")
        assert "\nappendonly no\n" in local.config(port)
    with clients(local, NEXT) as cluster:
        assert cluster.mget_nonatomic([*KEYS]) == [*KEYS.values()]
    assert (again := play(local, spec)).changed_nothing, again


def test_a_change_by_hand_is_named_but_no_edit_whose_files_an_earlier_role_has_written(tmp_path) -> None:
    with claimed(tmp_path) as local:
        (tmp_path / "parts.yml").write_text(PLAY)
        spec = STANDALONE.format(name=local.name, port=local.ports[0])
        assert (done := play(local, spec + "settings: {maxmemory: 50mb, hz: 20}")).code == 0, done
        client("127.0.0.1", local.ports[0]).config_set("hz", "50")
        edited = "settings: {maxmemory: 60mb, hz: 20}\nusers: {default: {role: operator, rules: [-keys]}}"
        assert (done := play(local, spec + edited)).code == 0, done
        findings = json.loads((tmp_path / "reports/latest.json").read_text())["findings"]
        assert [one["subject"] for one in findings if one["code"].startswith("drift-")] == ["hz"]


def test_nothing_is_written_until_the_role_cluster_has_its_consent(tmp_path) -> None:
    with claimed(tmp_path) as local:

        def files():
            return {path: path.read_bytes() for path in local.base.glob("config/**/*") if path.is_file()}

        (local.directory / "parts.yml").write_text(PLAY)
        assert (done := play(local, local.spec("settings: {min-replicas-to-write: 1}"))).proved, done
        (link,) = local.base.glob("**/current")
        installed, before = link.readlink(), files()
        edited = local.spec("settings: {min-replicas-to-write: 1, tcp-backlog: 300}").replace(*NEW_PASSWORD)
        upgraded = edited.replace("engine: bundled", f"engine: {{product: bundled, bundle: {rebuilt_bundle()}}}")
        for spec in (edited, upgraded):
            refused = play(local, spec)
            assert "pauses-writes" in refused.out, refused
            assert refused.counted("failed") == {"here": 1}
            assert files() == before
            assert link.readlink() == installed
            assert not logs_in("127.0.0.1", local.ports[0], NEXT)

        (local.directory / "parts.yml").write_text(CONSENT_FOR_CLUSTER)
        assert (done := play(local, upgraded)).proved, done
        assert "the hosts are not changed until" in done.err, done
        assert link.readlink() != installed
        for port in local.ports:
            assert redis.Redis("127.0.0.1", port, password=NEXT).config_get("tcp-backlog") == {"tcp-backlog": "300"}
            assert "\ntcp-backlog 300\n" in local.config(port)
        assert (again := play(local, upgraded)).changed_nothing, again

        (local.directory / "parts.yml").write_text(PLAY)
        assert "restart-needed" in play(local, edited, "-e", "shardwright_restart=false").out
        assert link.readlink() == installed
