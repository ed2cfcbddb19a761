"""An option has a wrong value. The user corrects it as the hint says, and the command works. No server runs."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.hints.advice import DEPLOY, HERE, advised
from tests.kit.projects.quick_project import QuickProject, project_in

ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
DRY = f"{DEPLOY} --dry"


@pytest.fixture
def me(tmp_path: Path) -> Iterator[QuickProject]:
    with project_in(tmp_path) as project:
        yield project


def addresses(me: QuickProject) -> list[str]:
    return re.findall(r"address: ([\d.]+)", (me.directory / "inventories/new/cluster.yml").read_text())


def last_group(printed: str) -> str:
    return re.findall(r"a group with hosts: .*?(\w+)\n", printed)[0]


def test_a_malformed_host_is_written_like_the_example(me: QuickProject) -> None:
    line = "shardwright init new --host 10.0.0.2 --host 10.0.0.3 --host"
    example = advised("host-malformed", me.says(f"{line} root@10.0.0.1@a"), "cache-1=")
    me.does(f"{line} {example}")
    assert sorted(addresses(me)) == ADDRESSES


def test_an_empty_file_is_written_again(me: QuickProject) -> None:
    me.file.write_text("# nothing yet\n")
    me.does(advised("spec-empty", me.says("shardwright render cache"), "shardwright"))
    assert "cluster-enabled yes" in me.says("shardwright render cache")


@pytest.mark.long
def test_a_group_of_a_pyinfra_inventory_is_chosen_from_the_message(me: QuickProject) -> None:
    (me.directory / "hosts.py").write_text(f"redis = {ADDRESSES}\nother = ['10.9.9.9']\n")
    line = "shardwright init new --from-pyinfra hosts.py"
    wrong = f"{line} --group reddis"
    option = advised("pyinfra-group-unknown", me.explains("pyinfra-group-unknown", wrong), "--group")
    me.does(f"{line} {option} {last_group(me.says(wrong))}")
    assert addresses(me) == ADDRESSES


def test_hints_lead_from_a_wrong_ansible_inventory_to_its_hosts(me: QuickProject) -> None:
    line = "shardwright init new --from-ansible hosts.ini"
    look = advised("ansible-inventory-failed", me.says(line), "ansible-inventory")
    assert "Unable to parse" in me.says(look)
    (me.directory / "hosts.ini").write_text(
        "[caches]\n" + "".join(f"c{at[-1]} ansible_host={at}\n" for at in ADDRESSES)
    )
    wrong = f"{line} --group cache"
    option = advised("ansible-group-unknown", me.explains("ansible-group-unknown", wrong), "--group")
    me.does(f"{line} {option} {last_group(me.says(wrong))}")
    assert addresses(me) == ADDRESSES


def test_a_user_is_chosen_from_the_hint(me: QuickProject) -> None:
    option, *_, user = advised("user-unknown", me.says("shardwright connect cache --user shop"), "--user").split()
    assert f"redis://127.0.0.1:{me.ports[0]}\n" in me.says(f"shardwright connect cache {option} {user}")


def test_timers_are_written_once_there_is_a_schedule_and_a_directory(me: QuickProject) -> None:
    line = "shardwright backup schedule cache"
    me.adds(advised("backup-not-scheduled", me.says(f"{line} --out timers"), "backup:"))
    option = advised("render-unwritable", me.says(f"{line} --out config.py/timers"), "--out")
    me.does(f"{line} {option} timers")
    assert "OnCalendar=" in me.found(f"shardwright-backup-{me.name}.timer").read_text()


def test_a_ledger_in_another_directory_is_named(me: QuickProject) -> None:
    line = f"shardwright verify {HERE}"
    option = advised("reports-not-writable", me.says(f"{line} --reports config.py/reports"), "--reports")
    assert "[reports-not-writable]" not in me.says(f"{line} {option.split()[0]} elsewhere")
    command = advised("ledger-unreadable", me.says("shardwright ledger verify"), "shardwright")
    assert "1 run" in me.says(command.replace("FILE", str(me.found("elsewhere/ledger.jsonl"))))


def assert_would_deploy(me: QuickProject, line: str) -> None:
    done = me.types(line)
    assert (done.returncode, "forms the cluster" in done.stdout, "ERROR" in done.stdout) == (0, True, False), (
        done.stdout
    )


@pytest.mark.long
def test_hints_correct_one_option_of_a_deploy_after_the_other(me: QuickProject) -> None:
    hazard = advised("consent-unknown", me.says(f"{DRY} --data allow=evict-keys"), "evicts")
    line = f"{DRY} --data allow={hazard}"
    remedy = me.explains("seconds-unreadable", f"{line} --data apt_lock_wait=5m")
    line += " " + advised("seconds-unreadable", remedy, "--apt-lock-wait")
    line += " " + advised("limit-matches-nothing", me.says(f"{line} --limit localhost"), "--limit")
    assert_would_deploy(me, line)


@pytest.mark.long
def test_an_option_that_is_refused_is_left_out(me: QuickProject) -> None:
    line = f"pyinfra --dry {HERE}/inventory.py deploy/cluster.py"
    assert advised("option-refused", me.says(f"{line} --serial"), "run the same command without it")
    assert_would_deploy(me, line)


@pytest.mark.long
@pytest.mark.skipif(shutil.which("unshare") is None, reason="unshare is not installed")
def test_maxclients_is_lowered_to_what_the_limit_of_open_files_allows(me: QuickProject) -> None:
    limited = "ulimit -n 1024; unshare --map-user=1000 --map-group=1000"
    if me.types(f"{limited} true").returncode:
        pytest.skip("it needs a user namespace, to deploy as another user than root")
    me.file.write_text(me.good.replace("settings: {", "settings: {maxclients: 2000, "))
    printed = me.says(f"{limited} {DEPLOY}")
    setting = advised("open-files-low", printed, "lower").split()[1]
    (most,) = set(re.findall(r"would accept (\d+) clients", printed))
    me.file.write_text(me.good.replace("settings: {", f"settings: {{{setting}: {most}, "))
    me.does(f"{limited} {DEPLOY}")
    assert me.setting("maxclients") == {most}
