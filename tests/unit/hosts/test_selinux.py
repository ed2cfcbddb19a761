"""SELinux, without a kernel that has it."""

from __future__ import annotations

import re
import shutil
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from shardwright.app.environment import Environment
from shardwright.platforms.hosts.blueprint.model import Blueprint, Directory
from shardwright.platforms.hosts.changes import change_script
from shardwright.platforms.hosts.changes.plan import Change, Stage, changes
from shardwright.platforms.hosts.state import drift_rows
from shardwright.platforms.hosts.state.model import HostState

DENIAL = (
    'type=AVC msg=audit({0}.120:77): avc:  denied  {{ write }} for  pid=412 comm="redis-server" name="{1}" '
    "scontext=system_u:system_r:redis_t:s0 tcontext=system_u:object_r:var_lib_t:s0 tclass=dir permissive={2}\n"
)


def test_only_hosts_with_selinux_start_their_services_through_env(environment: Environment, bare: HostState) -> None:
    def programs(state: HostState) -> set[str]:
        files = environment.blueprints.fitting(environment.spec.hosts[0], state).files
        return {program for file in files for program in re.findall(r"(?m)^ExecSt\w+=-?(\S+)", file.content)}

    assert programs(replace(bare, selinux="permissive")) == {"/usr/bin/env"}
    assert programs(bare) == {"/opt/shardwright/captured/shardwright-guard", "/bin/sh"}


def test_a_wrong_label_is_drift_that_needs_no_restart(blueprint: Blueprint, running: HostState) -> None:
    state = replace(running, mislabeled=((blueprint.guard, "user_home_t", "usr_t"),))
    found = changes(blueprint, state)
    assert [change.text for change in found.changes] == [f"restore the SELinux label of {blueprint.guard}"]
    assert found.restart_needed == ()
    (row,) = drift_rows.rows(blueprint, state)
    assert (row.name, row.wanted, row.found) == (blueprint.guard, "label usr_t", "label user_home_t")


@pytest.mark.parametrize("shell", ["sh", "busybox sh"])
def test_a_failure_quotes_the_denials_of_its_own_time(shell: str, blueprint: Blueprint, tmp_path: Path) -> None:
    if not shutil.which(shell.split()[0]):
        pytest.skip(f"no {shell} here")
    past, future = int(time.time()) - 60, int(time.time()) + 3600
    log = [(future, "6379", 0), (future, "6379", 0), (future, "tolerated", 1), (past, "old", 0)]
    (tmp_path / "audit.log").write_text("".join(DENIAL.format(*line) for line in log))
    found = [Change(Stage.OWNERSHIP, "make", Directory(f"{tmp_path}/audit.log", "", "", "0700"))]
    script = change_script.batch_script(found, blueprint, "debian", "", lock_wait=0)
    script = re.sub(r"(?m)^has_selinux\(\).*", "has_selinux() { :; }\njournalctl() { :; }", script)
    script = script.replace("/var/log/audit/audit.log", "audit.log").replace("timeout 10 journalctl", "journalctl")
    done = subprocess.run(
        [*shell.split(), "-c", script, "sh", "."], cwd=tmp_path, capture_output=True, text=True, check=False
    )

    failure = change_script.read_result(done.stdout.splitlines(), found, False, ()).failure
    assert (failure.code, failure.hint.partition(";")[0]) == ("path-in-the-way", "move it away")
    assert failure.seen.partition("SELinux logged: ")[2] == (
        'avc: denied { write } for comm="redis-server" name="6379" '
        "scontext=system_u:system_r:redis_t:s0 tcontext=system_u:object_r:var_lib_t:s0 tclass=dir"
    )
