"""Staging and production have one spec, one name and one place for backups. Each keeps and gets its own."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import engine
from tests.kit.hints.advice import advised
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block
from tests.kit.processes import kill_working_in
from tests.kit.projects.environments import SHARDWRIGHT

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
PASSWORD = "one password for all of them"
SPEC = """\
name: shared-{number}
mode: standalone
engine: {{product: valkey, program: {program}}}
hosts: {{group: cache}}
service_manager: direct
user: ""
paths: {{base: {base}}}
security: {{password: {{env: PASSWORD}}}}
settings: {{repl-diskless-sync-delay: 0}}
backup: {{to: sets, keep: 2}}
"""


class Project:
    """One spec and three inventories. Only one of them is deployed at a time, because they share this machine."""

    def __init__(self, directory: Path, ports: range) -> None:
        self.directory, self.base = directory, directory / "host"
        self.ports = dict(zip(("production", "staging", "new"), ports, strict=True))
        (directory / "cache.yml").write_text(SPEC.format(number=ports[0], program=bundled_binary(), base=self.base))
        for name, port in self.ports.items():
            data = {"shardwright_host": "cache-1", "shardwright_address": "127.0.0.1", "shardwright_ports": [port]}
            (directory / f"{name}.py").write_text(f"cache = [('@local', {data})]\n")

    def type(self, line: str, code: int = 0) -> str:
        variables = {"PATH": f"{SHARDWRIGHT.parent}:/usr/bin:/bin", "HOME": str(self.directory), "PASSWORD": PASSWORD}
        words = ["sh", "-c", f"{line} 2>&1"]
        done = subprocess.run(words, cwd=self.directory, env=variables, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stdout
        return done.stdout

    def run(self, inventory: str, verb: str, *options: str, code: int = 0) -> str:
        return self.type(f"shardwright {verb} cache.yml --inventory {inventory}.py {' '.join(options)}", code)

    def back_up(self, inventory: str) -> Path:
        return Path(self.run(inventory, "backup", *engine()).split()[-1])

    def server(self, inventory: str) -> redis.Redis:
        return redis.Redis("127.0.0.1", self.ports[inventory], password=PASSWORD, decode_responses=True)

    def reimage(self) -> None:
        kill_working_in(self.directory)
        shutil.rmtree(self.base)
        shutil.rmtree(self.directory / "reports")


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    with block(3) as ports:
        try:
            yield Project(tmp_path, ports)
        finally:
            kill_working_in(tmp_path)


def back_up_both(project: Project, times: int) -> tuple[Path, list[Path]]:
    """Staging starts as a copy of production. Return the backups of both. Nothing else is left of them."""
    project.run("production", "deploy")
    project.server("production").set("whose", "production")
    production = project.back_up("production")
    project.reimage()
    project.run("staging", "restore", "--from sets")
    assert project.server("staging").set("whose", "staging", get=True) == "production"
    staging = [project.back_up("staging") for _ in range(times)]
    project.reimage()
    return production, staging


@pytest.mark.covers("backups of two deployments in one place")
def test_each_keeps_and_gets_its_own_backups(project: Project) -> None:
    production, staging = back_up_both(project, 3)
    assert {*production.parent.iterdir()} == {production, *staging[1:]}
    preview = project.run("production", "restore", "--from sets --dry")
    assert ("[backup-of-another]" in preview, f"own {production.name} is used" in preview) == (True, True), preview
    project.run("production", "restore", "--from sets")
    assert project.server("production").get("whose") == "production"


@pytest.mark.long
def test_new_hosts_are_asked_whose_backup_they_want(project: Project) -> None:
    production, (staging,) = back_up_both(project, 1)
    refusal = project.run("new", "restore", "--from sets", code=4)
    assert [
        word for word in (production.name, "production.py", staging.name, "staging.py") if word not in refusal
    ] == []
    assert not project.base.exists()
    command = advised("backup-ambiguous", refusal, "shardwright restore").replace("FOLDER", str(production))
    for _ in range(2):
        project.type(command)
        assert project.server("new").get("whose") == "production"


@pytest.mark.long
def test_the_backups_and_drills_of_staging_do_not_count_for_production(project: Project) -> None:
    production, _ = back_up_both(project, 1)
    project.run("production", "restore", "--from sets")
    project.run("production", "backup drill", "--server /bin/false", code=5)
    project.run("staging", "backup drill", *engine())
    report = project.run("production", "verify", code=1)
    assert (f"a restore of {production.name}" in report, "[backup-drill-failed]" in report) == (True, True), report
    assert f"1 key of {production.name}" in project.run("production", "backup drill", *engine())
    project.run("production", "verify")
