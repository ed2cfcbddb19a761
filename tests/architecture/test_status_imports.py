"""`shardwright status` imports only what it runs: imports take most of its time.

If this fails, move what `status` needs out of the module that brings the rest. To see who imports whom:
``python -X importtime -m shardwright.frontends.cli status``.
"""

from __future__ import annotations

import importlib.util
import json
import subprocess
import sys
from pathlib import Path

import pytest
from tests.kit.ports import block

PROGRAM = """
import atexit, json, sys
atexit.register(lambda: json.dump([*sys.modules], open("modules.json", "w")))
from shardwright.frontends.cli import main
main(["status", "."])
"""
SPEC = """\
name: quiet
engine: bundled
{shape}
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
security: {{password: {{file: password}}}}
"""
SHAPES = {
    "cluster": ("shards: 3\nreplicas: 0", 3),
    "sentinel": ("mode: sentinel", 3),
    "standalone": ("mode: standalone", 1),
}

LIBRARIES = ("cryptography.x509", "gevent", "jinja2", "kubernetes", "paramiko", "pyinfra", "rich")
OURS = {
    "frontends": ("ansible", "pyinfra", "cli.backup", "cli.cluster", "cli.requests", "cli.table_commands"),
    "app": (
        "backup",
        "deploy",
        "executor",
        "hosts",
        "imports",
        "kubernetes",
        "options.table",
        "restore",
        "run",
        "run_record",
    ),
    "platforms": ("hosts.blueprint", "hosts.changes", "hosts.control", "hosts.state.model", "kubernetes.control"),
    "report": ("codes", "files", "html_page", "ledger"),
    "modes.cluster": ("plan", "control.converge", "control.migration", "control.phases", "control.run"),
    "modes.sentinel": ("plan", "control.carry_out", "control.converge", "control.run"),
    "members": ("drills", "replication.control.compare_replicas", "security.control.tls_change"),
}
FORBIDDEN = (*LIBRARIES, "shardwright.backups", *(f"shardwright.{room}.{name}" for room in OURS for name in OURS[room]))
"""Modules and packages. The import of any module of a package imports the package, too."""


def test_the_forbidden_modules_exist() -> None:
    assert [name for name in FORBIDDEN if importlib.util.find_spec(name) is None] == []


@pytest.mark.parametrize("mode", SHAPES)
def test_status_imports_nothing_that_plans_changes_or_records(tmp_path: Path, mode: str) -> None:
    """No server runs, so it also looks for the copies of each shard."""
    shape, servers = SHAPES[mode]
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text("only-for-this-test-0123456789")
    with block(servers) as ports:
        (tmp_path / "cluster.yml").write_text(SPEC.format(shape=shape, ports=[*ports]))
        command = [sys.executable, "-c", PROGRAM]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, "nothing listens on that port" in done.stdout + done.stderr) == (1, True), done
    modules = json.loads((tmp_path / "modules.json").read_text())
    assert [name for name in modules if name in FORBIDDEN] == []
