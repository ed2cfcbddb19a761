"""With `restore.from` in the spec, the ordinary deploy rebuilds bare hosts, and no others. Each job is a fresh clone."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from signal import SIGKILL

import pytest
import redis
from tests.integration.restore.rebuilds import clients_at_the_door, lose_all_hosts
from tests.kit.failures.signalled_run import signalled
from tests.kit.hints.advice import advised
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, INVENTORY, Result, client
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(900)]

KEYS = {f"key-{number}": "saved" for number in range(300)}
ORDER = "restore: {from: ./sets}\n"
QUICK = "settings: {repl-diskless-sync-delay: 0}\n"
SENTINELS = "mode: sentinel\nsentinel: {primary_name: cache}\n"
PARTS = """\
- hosts: shardwright
  gather_facts: false
  vars: {ansible_python_interpreter: "{{ ansible_playbook_python }}"}
  roles: [shardwright.deploy.storage, shardwright.deploy.host, shardwright.deploy.cluster]
"""


class Project:
    """A deployment on this machine, and the jobs of its CI."""

    def __init__(self, local: Local) -> None:
        self.local, self.mode = local, "standalone"
        self.sets = local.directory / "sets"

    @property
    def ports(self) -> list[int]:
        return self.local.ports[: {"standalone": 1, "sentinel": 3, "cluster": 6}[self.mode]]

    @property
    def spec(self) -> str:
        return (self.local.directory / "cluster.yml").read_text()

    def write(self, more: str = ORDER) -> None:
        local = self.local
        spec = STANDALONE.format(name=local.name, port=", ".join(map(str, self.ports)))
        if self.mode == "sentinel":
            spec = spec.replace("mode: standalone\n", f"{SENTINELS}spread: none\n{QUICK}")
        local.write((local.spec(QUICK) if self.mode == "cluster" else spec) + more)

    def job(self, line: str, code: int = 0) -> str:
        """What a command prints, on one line."""
        shutil.rmtree(self.local.directory / "reports", ignore_errors=True)
        done = self.local.shardwright(*line.removeprefix("shardwright ").split())
        print(f"$ {line}\n{done.err}{done.out}")
        assert done.code == code, done
        return " ".join(f"{done.err} {done.out}".split())

    def deploy_by(self, front_end: str) -> Result:
        directory = self.local.directory
        shutil.rmtree(directory / "reports", ignore_errors=True)
        if front_end == "pyinfra":
            (directory / "inventory.py").write_text(INVENTORY)
            return self.local.run()
        if front_end == "command line":
            return self.local.shardwright("deploy", ".")
        (directory / "parts.yml").write_text(PARTS)
        playbook = "parts.yml" if front_end == "roles in parts" else "shardwright.deploy.site"
        return Played(directory, self.spec).play(playbook=playbook, timeout=600)

    def fill(self, mode: str = "standalone", more: str = ORDER) -> None:
        self.mode = mode
        self.write(more)
        self.job("deploy . --allow starts-empty")
        self.set(KEYS)
        self.job("backup . --to sets")

    def primaries(self) -> list[redis.Redis]:
        servers = [client("127.0.0.1", port) for port in self.ports]
        return [server for server in servers if server.info()["role"] == "master"]

    def set(self, keys: dict[str, str]) -> None:
        if self.mode != "cluster":
            self.primaries()[0].mset(keys)
            return
        with redis.RedisCluster("127.0.0.1", self.ports[0], password=CANARY) as cluster:
            cluster.mset_nonatomic(keys)

    def keys(self) -> dict[str, str]:
        return {key: primary.get(key) for primary in self.primaries() for key in primary.scan_iter()}

    def newest_set(self) -> Path:
        return max(self.sets.glob("*/manifest.json"), key=lambda file: file.stat().st_mtime).parent

    def edit_newest_set(self, **fields: object) -> None:
        manifest = self.newest_set() / "manifest.json"
        manifest.write_text(json.dumps(json.loads(manifest.read_text()) | fields))

    def kill_deploy(self, effect: str, *options: str, nth: int = 1) -> None:
        killed = signalled(self.local, SIGKILL, effect, "shardwright", "deploy", ".", *options, nth=nth)
        assert killed.code == -SIGKILL, killed


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    with claimed(tmp_path) as local:
        (tmp_path / "inventory.py").unlink()  # with it, the command line would call pyinfra
        yield Project(local)


@pytest.mark.covers("`deploy` with a standing order to rebuild")
def test_bare_hosts_get_their_keys_back_after_a_kill_and_no_later_run_restores(project: Project) -> None:
    project.fill()
    mounts = json.loads((project.newest_set() / "manifest.json").read_text())["data_mounts"]
    found = subprocess.check_output(["stat", "--format=%m", project.local.base], text=True)
    assert [*mounts.values()] == found.split()
    lose_all_hosts(project.local)
    project.edit_newest_set(data_mounts=dict.fromkeys(mounts, str(project.local.base)))
    assert "data-dir-missing" in project.job("deploy . --allow starts-empty", 4)
    project.edit_newest_set(data_mounts=mounts)
    project.kill_deploy("start here")

    with clients_at_the_door(project.ports) as entered:
        printed = project.job("deploy . --allow starts-empty")
    assert project.keys() == KEYS
    assert {keys for _, keys in entered} == {len(KEYS)}
    assert re.search(rf"{re.escape(str(project.newest_set()))}, which has 300 keys and is 0 h \d+ min old", printed)
    assert "let clients in" in printed.lower()
    assert "new password" not in printed
    assert "old password" not in printed
    listed = json.loads((project.local.directory / "reports/latest.json").read_text())["run"]
    assert [change["name"] for change in listed["changes"]] == ["data", "processes"]
    assert listed["other_steps"] > 0

    project.primaries()[0].flushall()
    project.sets.rename(project.sets.with_name("away"))
    assert "nothing was changed" in project.job("deploy .")
    assert project.keys() == {}


@pytest.mark.long
@pytest.mark.parametrize(
    ("mode", "front_end"),
    [
        ("cluster", "pyinfra"),
        ("cluster", "roles in parts"),
        ("sentinel", "command line"),
        ("sentinel", "playbook"),
        ("standalone", "pyinfra"),
        ("standalone", "playbook"),
    ],
)
def test_each_front_end_rebuilds_and_its_second_run_changes_nothing(
    project: Project, mode: str, front_end: str
) -> None:
    project.fill(mode)
    lose_all_hosts(project.local)
    done = project.deploy_by(front_end)
    print(done)
    assert done.code == 0, done
    assert project.newest_set().name in done.out + done.err
    assert project.keys() == KEYS
    again = project.deploy_by(front_end)
    assert again.changed_nothing, again


@pytest.mark.long
def test_the_roles_in_parts_continue_a_rebuild_and_ask_before_they_start_empty(project: Project) -> None:
    project.fill()
    lose_all_hosts(project.local)
    project.kill_deploy("start here")
    done = project.deploy_by("roles in parts")
    assert done.code == 0, done
    assert project.keys() == KEYS

    lose_all_hosts(project.local)
    shutil.rmtree(project.sets)
    refused = project.deploy_by("roles in parts")
    assert "starts-empty" in refused.out
    assert not project.local.base.exists()


KILLS = (
    "install the bundle",
    r"write \S+\.conf",
    "mark here",
    "its snapshot",
    "note the restore",
    "unmark",
    "ACL SETUSER",
)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["standalone", "sentinel", "cluster"])
def test_each_job_is_killed_a_step_later_and_the_last_one_ends_the_rebuild(project: Project, mode: str) -> None:
    project.fill(mode)
    lose_all_hosts(project.local)
    with clients_at_the_door(project.ports) as entered:
        for effect in (*KILLS, r"rewrite \S+\.conf"):
            project.kill_deploy(effect)
        project.set({"key-0": "newer"})
        assert "continue the rebuild" in project.job("deploy .").lower()
    assert all(keys for _, keys in entered)
    assert project.keys() == KEYS | {"key-0": "newer"}
    for port in project.ports:
        assert len(client("127.0.0.1", port).acl_getuser("default")["passwords"]) == 1
    assert "nothing was changed" in project.job("deploy .")


@pytest.mark.long
def test_an_interrupted_rebuild_keeps_its_backup_and_never_starts_empty(project: Project) -> None:
    project.fill()
    chosen = project.newest_set()
    project.set({"key-0": "unwanted"})
    project.job("backup . --to sets")
    lose_all_hosts(project.local)
    project.kill_deploy("mark here", "--from-backup", str(chosen))

    away = chosen.rename(project.local.directory / "away")
    assert "restore-unfinished" in project.job("deploy . --allow starts-empty", 4)
    away.rename(chosen)
    project.job("deploy .")
    assert project.keys() == KEYS


@pytest.mark.long
def test_half_a_rebuild_that_survives_a_second_reinstall_is_not_served(project: Project) -> None:
    project.fill()
    lose_all_hosts(project.local)
    project.kill_deploy("start here")
    project.local.end()
    for folder in project.local.base.iterdir():
        if folder.name != "data":
            shutil.rmtree(folder)
    refused = project.local.shardwright("deploy", ".")
    assert "serves-partial-data" in refused.err
    assert project.local.servers() == []
    project.job(advised("hazard-not-allowed", refused.err, "shardwright remove"))
    project.job("deploy .")
    assert project.keys() == KEYS


@pytest.mark.long
def test_the_backup_of_staging_is_listed_but_never_taken(project: Project, tmp_path: Path) -> None:
    with claimed(tmp_path / "staging") as other:
        other.name = project.local.name
        staging = Project(other)
        staging.write(f"restore: {{from: {project.sets}}}\n")
        (other.directory / "inventory.py").unlink()
        project.fill()
        of_production = project.newest_set()

        for line in ("deploy . --dry", "deploy ."):
            printed = staging.job(line, 4)
            assert f"{of_production} with 300 keys" in printed
        assert not other.base.exists()
        assert "starts empty" in staging.job("deploy . --allow starts-empty")
        assert staging.keys() == {}
        staging.set({"test": "data"})
        staging.job(f"backup . --to {project.sets}")

    lose_all_hosts(project.local)
    assert f"would rebuild from {of_production}" in project.job("plan .")
    assert not project.local.base.exists()
    project.job("deploy .")
    assert project.keys() == KEYS


@pytest.mark.long
def test_the_backups_have_moved_and_the_order_has_not(project: Project) -> None:
    project.fill()
    project.write(f"{ORDER}backup: {{to: ./moved}}\n")
    project.set({"key-0": "newer"})
    project.job("backup .")
    lose_all_hosts(project.local)
    project.kill_deploy("mark here")
    project.job("deploy .")
    assert project.keys() == KEYS | {"key-0": "newer"}


@pytest.mark.long
def test_after_a_move_the_hint_names_the_backup(project: Project) -> None:
    project.fill()
    lose_all_hosts(project.local)
    project.local.ports.pop(0)
    project.write()
    refused = project.local.shardwright("deploy", ".")
    project.job(advised("hazard-not-allowed", refused.err, "shardwright deploy"))
    assert project.keys() == KEYS


@pytest.mark.long
def test_an_unmounted_or_unreadable_place_is_no_reason_to_start_empty(project: Project) -> None:
    project.write(f"{ORDER}persistence: {{aof: false, save: []}}\n")
    assert "can't be read" in project.job("deploy .", 4)
    project.sets.mkdir()
    assert "not mounted" in project.job("deploy .", 4)
    assert not project.local.base.exists()


@pytest.mark.long
def test_a_stopped_cache_is_no_bare_host_and_its_deploy_opens_no_backup(project: Project) -> None:
    project.fill(more=f"{ORDER}persistence: {{aof: false, save: []}}\n")
    project.local.end()
    manifest = project.newest_set() / "manifest.json"
    manifest.unlink()
    os.mkfifo(manifest)  # a reader would refuse the deploy
    project.job("deploy .")
    assert project.keys() == {}


@pytest.mark.long
def test_data_that_has_survived_is_used_again_and_a_deletion_says_what_follows(project: Project) -> None:
    project.fill()
    project.set({"key-0": "newer"})
    assert "bring the data back" not in project.job("remove . --allow stops-servers")
    assert "is used again" in project.job("deploy . --dry")
    assert "is used again" in project.job("deploy .")
    assert project.keys() == KEYS | {"key-0": "newer"}

    removal = f"remove . --delete-data {project.local.name}"
    assert "The next deploy will bring the data back" in project.job(f"{removal} --dry")
    assert "The next deploy will bring the data back" in project.job(removal)
    assert "is used again" not in project.job("deploy .")
    assert project.keys() == KEYS


@pytest.mark.long
def test_an_overdue_backup_gets_a_warning_and_an_emptied_one_is_not_taken(project: Project) -> None:
    project.fill()
    made = datetime.now(UTC) - timedelta(days=3)
    project.edit_newest_set(made=f"{made:%Y-%m-%dT%H:%M:%SZ}")
    lose_all_hosts(project.local)
    printed = project.job("deploy .")
    assert "the backup is 3 days 0 h old" in printed
    assert "backup-too-old" in printed

    project.primaries()[0].flushall()
    project.job("backup . --to sets")
    lose_all_hosts(project.local)
    assert "backup-keys-collapsed" in project.job("deploy .", 4)
    assert not project.local.base.exists()


@pytest.mark.long
def test_a_backup_that_does_not_fit_is_refused_before_the_first_change(project: Project) -> None:
    project.fill()
    project.set({f"large-{number}": os.urandom(50_000).hex() for number in range(300)})
    project.job("backup . --to sets")
    lose_all_hosts(project.local)
    project.write(f"{ORDER}settings: {{maxmemory: 20mb, maxmemory-policy: allkeys-lru}}\n")
    for line in ("deploy . --dry", "deploy ."):
        assert "hazard-not-allowed" in project.job(line, 4)
    assert not project.local.base.exists()


@pytest.mark.long
def test_without_the_order_the_hint_names_it(project: Project) -> None:
    project.fill(more="backup: {to: ./sets}\n")
    lose_all_hosts(project.local)
    (order,) = re.findall(r"restore: \{.*?\}", project.job("deploy .", 4))
    project.write(f"backup: {{to: ./sets}}\n{order}\n")
    project.job("deploy .")
    assert project.keys() == KEYS


@pytest.mark.long
def test_a_rebuild_with_tls_and_named_users_asks_for_no_consent(project: Project) -> None:
    users = "users: {default: {role: none}, admin: {role: operator, password: {env: SHARDWRIGHT_PASSWORD}}}"
    project.write(f"{ORDER}tls: true\n")
    project.local.write(re.sub(r"(?m)^security: .*", users, project.spec))
    login = {"username": "admin", "password": CANARY, "decode_responses": True, "ssl_check_hostname": False}
    project.job("deploy . --allow starts-empty")
    authority = str(project.local.directory / "tls/ca.crt")
    redis.Redis("127.0.0.1", project.ports[0], ssl=True, ssl_ca_certs=authority, **login).mset(KEYS)
    project.job("backup . --to sets")

    lose_all_hosts(project.local)
    project.job("deploy .")
    assert redis.Redis("127.0.0.1", project.ports[0], ssl=True, ssl_ca_certs=authority, **login).dbsize() == len(KEYS)
    assert "nothing was changed" in project.job("deploy .")
