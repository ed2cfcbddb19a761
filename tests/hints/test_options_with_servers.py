"""A command for a running cluster lacks an option or has a wrong one. With what the hint says, it works."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import DEPLOY, HERE, advised
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import logs_in
from tests.kit.projects.quick_project import QuickProject, project_in

pytestmark = [pytest.mark.engine, pytest.mark.long]

PLAN, APPLY, BACKUP = (f"shardwright {verb} {HERE}" for verb in ("plan", "apply", "backup"))


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[QuickProject]:
    with project_in(tmp_path_factory.mktemp("project")) as project:
        project.does(DEPLOY)
        yield project


@pytest.fixture
def me(deployed: QuickProject) -> QuickProject:
    """The cluster with one key, and no backups."""
    deployed.file.write_text(deployed.good)
    deployed.client().set("kept", "yes")
    shutil.rmtree(deployed.directory / "backups", ignore_errors=True)
    return deployed


def only_backup(directory: Path) -> Path:
    (manifest,) = directory.glob("*/manifest.json")
    return manifest.parent


def test_a_plan_that_is_missing_or_cut_short_is_made_again(me: QuickProject) -> None:
    line, file = f"{APPLY} --plan plan.json", me.directory / "plan.json"
    me.does(advised("plan-unreadable", me.says(line), "shardwright"))
    me.does(line)
    file.write_bytes(file.read_bytes()[:300])
    deploy = f"{DEPLOY} --data plan=plan.json"
    me.does(advised("plan-damaged", me.says(deploy), "shardwright"))
    me.does(deploy)


def test_a_file_that_is_no_plan_is_not_overwritten_by_one(me: QuickProject) -> None:
    command = advised("plan-foreign", me.says(f"{APPLY} --plan {HERE}/cluster.yml"), "shardwright")
    option = advised("plan-not-writable", me.says(command.replace("FILE", "config.py/plan.json")), "--out")
    me.does(f"{PLAN} {option} other.json")
    me.does(f"{APPLY} --plan other.json")
    assert me.file.read_text() == me.good


def test_a_backup_goes_to_another_directory_and_is_found_there(me: QuickProject) -> None:
    option = advised("backup-not-written", me.says(f"{BACKUP} --to config.py/backups"), "--to")
    groups = advised("backup-not-written", me.says(f"{BACKUP} {option} backups --group no-such-group"), "id")
    group = me.says(groups).split()[0]
    me.does(f"{BACKUP} {option} backups --group {group}")
    folder = only_backup(me.directory / "backups")
    assert folder.group() == group
    assert advised("backups-unreadable", me.says("shardwright backup list backup"), "give the directory that you named")
    assert folder.name in me.says("shardwright backup list backups")


def test_the_script_for_backups_gets_a_directory_and_a_number(me: QuickProject) -> None:
    line = f"pyinfra -y {HERE}/inventory.py shardwright.deploys.backup"
    line += " " + advised("option-refused", me.says(line), "--data").replace("DIRECTORY", "backups")
    keep = advised("keep-invalid", me.says(f"{line} --data keep=all"), "--data")
    me.does(f"{line} {keep}")
    assert only_backup(me.directory / "backups")


def test_hints_lead_to_a_copy_of_a_backup_on_a_host(me: QuickProject) -> None:
    line, copies = f"{BACKUP} --to backups", me.directory / "copies"
    options = advised("backup-remote-unknown", me.says(f"{line} --copy-to {copies}"), "--copy-to /")
    line += " " + options.replace("/srv/backup", str(copies))
    line = line.replace("HOST", advised("backup-remote-unknown", me.says(line), "one of").split()[-1])
    me.adds(re.findall(r"hint: add  (.*)  to cluster.yml, and deploy", me.says(line))[0])
    me.does(DEPLOY)
    me.does(line)
    assert [file.parent.name for file in copies.rglob("manifest.json")] == [only_backup(me.directory / "backups").name]


def test_a_snapshot_of_a_newer_engine_is_read_by_that_engine(me: QuickProject) -> None:
    me.does(f"{BACKUP} --to backups")
    line = f"shardwright backup check {only_backup(me.directory / 'backups')}"
    older = f"{line} --server {release_or_skip('redis', '7.0')}"
    assert "--server" in me.says(advised("snapshot-refused", me.says(older), "shardwright"))
    option = advised("snapshot-refused", me.explains("snapshot-refused", older), "--server")
    assert "good: 3 shards, 1 key" in me.says(f"{line} {option} {bundled_binary()}")


def test_deleted_keys_come_back_although_no_shard_is_lost(me: QuickProject) -> None:
    me.does(f"{BACKUP} --to backups")
    me.client().delete("kept")
    printed = me.says(f"shardwright restore {HERE} --from backups --into lost-shards --allow loses-shard")
    command = advised("not-restored", printed, "shardwright")
    assert me.client().get("kept") is None
    for shard in ("shard-1", "shard-2", "shard-3"):
        me.does(command.replace("NAME", shard))
    assert me.client().get("kept") == "yes"


def test_the_kind_of_a_drill_is_chosen_from_the_hint(me: QuickProject) -> None:
    line = f"shardwright drill {HERE} --data confirm_drill={me.name} --data drill="
    kind = advised("drill-kind-unknown", me.says(f"{line}server"), "one of").split()[-1]
    before = {server.info()["run_id"] for server in me.servers()}
    me.does(line + kind)
    assert len(before - {server.info()["run_id"] for server in me.servers()}) == 1


def test_hints_lead_from_a_refused_password_to_its_change(tmp_path: Path) -> None:
    old, new = "the old password, of enough length", "the new password, of enough length"
    with project_in(tmp_path) as me:
        me.keep_password("old", old)
        me.keep_password("new", new)
        me.adds("security: {password: {file: old}}")
        me.does(DEPLOY)
        me.adds("security: {password: {file: new}}")
        field = advised("password-refused", me.says(DEPLOY), "security.").split()[0].removeprefix("security.")
        me.adds(f"security: {{password: {{file: new}}, {field}: {{file: old}}}}")
        assert "refuses the password" in me.says(f"{BACKUP} --to backups")
        me.does(advised("password-refused", me.says(f"shardwright status {HERE}"), "shardwright"))
        assert all(logs_in("127.0.0.1", port, new) for port in me.ports)
