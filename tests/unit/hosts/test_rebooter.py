"""The refusals of a reboot, and how a host is asked whether it needs one. No script that reboots is ever run here."""

from __future__ import annotations

import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.shell import FakeShell
from tests.kit.projects.specs import lab, local

from shardwright.app.front_end import FrontEnd
from shardwright.app.request import Request
from shardwright.app.run import run
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.progress import no_progress
from shardwright.model.run import Command
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.control.rebooter import Rebooter
from shardwright.platforms.hosts.state.host_questions import script_text


def rebooter(answer: Output | ObservationError, does: Output | None = None) -> Rebooter:
    host = lab().hosts[0]
    return Rebooter(lab(), host, FakeShell({host.name: answer}, does), tuple, VirtualClock(), no_progress)


def booted(boot: str) -> Output:
    return Output(True, (f"boot\t{boot}", "end\t"), ())


@pytest.mark.skipif(not Path("/proc/sys/kernel/random/boot_id").exists(), reason="only Linux has a boot ID")
def test_a_host_with_the_boot_id_of_this_machine_gets_no_script() -> None:
    own = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    host = rebooter(booted(own))
    with pytest.raises(PlanError, match="reboot-own-machine"):
        host.reboot(own)
    assert host.shell.changed_on == {}


def test_a_host_without_a_boot_id_gets_no_script() -> None:
    host = rebooter(booted(""))
    with pytest.raises(ObservationError, match="boot ID could not be read"):
        host.reboot("")
    assert host.shell.changed_on == {}


def test_local_hosts_and_pods_are_refused_before_any_contact() -> None:
    def preview(spec: object) -> None:
        run(SimpleNamespace(spec=spec, place=".", worded=str), Request(Command.REBOOT, dry=True), FrontEnd())

    with pytest.raises(PlanError, match="reboot-own-machine"):
        preview(local())
    with pytest.raises(PlanError, match="kubectl drain"):
        preview(replace(lab(), kubernetes=object()))


def test_a_host_that_has_already_rebooted_is_not_rebooted_again() -> None:
    host = rebooter(booted("second"))
    host.reboot("first")
    assert (host.await_boot("first", 60), host.shell.changed_on) == ("second", {})


def test_a_refused_reboot_is_quoted() -> None:
    host = rebooter(booted("first"), Output(True, ("refused\t",), ("Unit reboot.target is masked.",)))
    with pytest.raises(ApplyError, match=r"does not reboot: Unit reboot\.target is masked"):
        host.reboot("first")


@pytest.mark.parametrize(
    ("answer", "words"),
    [(booted("first"), "has not gone down yet"), (ObservationError("host-unreachable", "No route"), "No route")],
)
def test_the_wait_for_a_host_has_a_limit(answer: Output | ObservationError, words: str) -> None:
    with pytest.raises(ApplyError, match=f"not back after 60 s.*{words}"):
        rebooter(answer).await_boot("first", 60)


@pytest.mark.parametrize(
    ("program", "words", "code", "answer"),
    [
        ("needs-restarting", "Reboot is required to fully utilize these updates.", 1, "needed\tyes"),
        ("dnf", "Reboot should not be necessary.", 0, "needed\tno"),
        ("dnf", "No such command: needs-restarting.", 1, "unknown\tNo such command: needs-restarting."),
        ("dpkg", "", 0, "needed\tno"),
    ],
)
def test_the_system_is_asked_whether_it_needs_a_reboot(
    tmp_path: Path, program: str, words: str, code: int, answer: str
) -> None:
    (tmp_path / program).write_text(f"#!/bin/sh\necho '{words}'\nexit {code}\n")
    (tmp_path / program).chmod(0o755)
    for tool in ("grep", "head"):
        (tmp_path / tool).symlink_to(shutil.which(tool))
    flag = tmp_path / "reboot-required"
    script = script_text("reboot.sh").replace("/run/reboot-required", str(flag)) + "needs_reboot"

    def asked() -> str:
        return subprocess.check_output(["/bin/sh", "-c", script], env={"PATH": str(tmp_path)}, text=True).strip()

    assert asked() == answer
    flag.touch()
    assert asked() == "needed\tyes"
