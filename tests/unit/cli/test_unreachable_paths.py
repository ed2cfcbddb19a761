"""Each path of a spec that names a file of this machine gets a message with the reason, if the user can't reach it."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from tests.kit.ports import block
from tests.kit.privileges import OBEYING_MODES
from tests.kit.projects.environments import ROOT

from shardwright.spec.schema.json_schema import json_schema

LOCAL = (
    "{engine: bundled, paths: {base: base}, hosts: [{name: h1, address: 127.0.0.1, connect: '@local', ports: [PORT]}]}"
)
SSH = "{hosts: [{name: h1, address: 192.0.2.1, connect: 127.0.0.1, ssh: {port: PORT}}]}"
"""Only for commands that connect to nothing."""
PODS = "{platform: kubernetes}"
RENDER, STATUS, PLAN, DEPLOY = (f"shardwright {verb} cluster.yml" for verb in ("render", "status", "plan", "deploy"))
PYINFRA = "pyinfra inventory.py debug-inventory"
CASES = {
    "Backup.to": (LOCAL, "backup: {to: PATH}", "shardwright backup metrics cluster.yml", "backups-unreadable"),
    "Engine.bundle": (LOCAL, "engine: {product: bundled, bundle: PATH}", PLAN, "bundle-missing"),
    "Inventory.inventory": (SSH, "hosts: {inventory: PATH, group: cache}", RENDER, "inventory-missing"),
    "Kubernetes.bundles": (PODS, "{engine: bundled, kubernetes: {bundles: [PATH]}}", RENDER, "bundle-missing"),
    "Kubernetes.kubeconfig": (
        PODS,
        "kubernetes: {kubeconfig: PATH, namespace: a, image: 'valkey:9.1'}",
        STATUS,
        "kubeconfig-missing",
    ),
    "Module.local": (SSH, "modules: [{path: /opt/a.so, local: PATH}]", RENDER, "module-file-missing"),
    "Password.command": (LOCAL, "security: {password: {command: [PATH]}}", STATUS, "password-command"),
    "Password.file": (LOCAL, "security: {password: {file: PATH}}", STATUS, "password-file"),
    "Paths.base": (LOCAL, "paths: {base: PATH}", DEPLOY, "not-permitted"),
    "Repository.key": (SSH, "engine: {product: valkey, repository: {key: PATH}}", RENDER, "repository-key-unreadable"),
    "Ssh.config": (SSH, "ssh: {config: PATH}", PYINFRA, "host-unreachable"),
    "Ssh.key": (SSH, "ssh: {key: PATH}", PYINFRA, "ssh-key-missing"),
    "Ssh.known_hosts": (SSH, "ssh: {known_hosts: PATH}", RENDER, "ssh-known-hosts-missing"),
    "Tls.ca": (LOCAL, "tls: {ca: PATH, cert: a, key: b}", STATUS, "tls-file"),
    "Tls.cert": (LOCAL, "tls: {ca: a, cert: PATH, key: b}", STATUS, "tls-file"),
    "Tls.key": (LOCAL, "tls: {ca: a, cert: b, key: PATH}", STATUS, "tls-file"),
    "Tls.ca_key": (LOCAL, "tls: {ca_key: PATH}", PLAN, "tls-directory"),
}
"""By section and field: the platform, the lines with the path, a command that needs it, and the code."""
IN_EVERY_RUN = ("Engine.bundle", "Ssh.config", "Ssh.key")
ON_HOSTS = {
    *("Engine.program", "Exporter.program", "Haproxy.program", "Module.path", "Mount.target"),
    *("Export.path", "Export.directory", "Storage.path", "Storage.export", "Volume.local"),
    *("Paths.prefix", "Paths.config", "Paths.data", "Paths.run", "Paths.log"),
}
"""Scripts on the hosts use these, and their errors quote the host, as for `Paths.base`."""
DESCRIBES_A_PATH = re.compile("path |URL or path|an absolute path|a directory|its file|bundles")


@pytest.fixture
def closed(tmp_path):
    """A folder that can't be entered."""
    folder = tmp_path / "closed"
    folder.mkdir(mode=0)
    yield folder
    folder.chmod(0o700)


def run(folder, platform, lines, command, search_path=os.defpath):
    """The messages of a command for a spec with one server. Nothing listens on its port."""
    spec = {"name": "paths", "mode": "standalone", "engine": "valkey", "settings": {"maxmemory": "64mb"}}
    spec["security"] = {"password": {"env": "PASSWORD"}}
    variables = {"PATH": search_path, "HOME": str(folder), "LC_ALL": "C.UTF-8", "PASSWORD": "hTq0-Zr7w.correct-horse"}
    program, *words = command.split()
    shutil.copy(ROOT / "inventories/local/inventory.py", folder)
    with block() as ports:
        spec |= yaml.safe_load(platform.replace("PORT", str(ports[0]))) | yaml.safe_load(lines)
        (folder / "cluster.yml").write_text(yaml.safe_dump(spec))
        line = [*OBEYING_MODES, Path(sys.executable).with_name(program), *words]
        done = subprocess.run(line, cwd=folder, env=variables, capture_output=True, text=True, timeout=300)
    assert not re.search("Traceback|PermissionError", done.stderr), done.stderr
    return done.stderr


def test_each_path_of_the_schema_has_a_case():
    paths = set()
    for section, schema in json_schema()["$defs"].items():
        for name, field in schema.get("properties", {}).items():
            if DESCRIBES_A_PATH.match(field.get("description", "")):
                paths.add(f"{section.removesuffix('Section')}.{name}")
    assert paths | {"Password.command"} == CASES.keys() | ON_HOSTS


@pytest.mark.parametrize(
    "field", [pytest.param(name, marks=() if name in IN_EVERY_RUN else pytest.mark.long) for name in CASES]
)
def test_a_path_in_a_folder_that_cannot_be_entered(field, closed, tmp_path):
    platform, lines, command, code = CASES[field]
    messages = run(tmp_path, platform, lines.replace("PATH", f"{closed}/file"), command)
    assert f"[{code}]" in messages
    assert re.search(f"{closed}.*Permission denied", messages), messages


@pytest.mark.long
@pytest.mark.parametrize(
    "field", ["Engine.bundle", "Inventory.inventory", "Module.local", "Ssh.config", "Ssh.key", "Ssh.known_hosts"]
)
def test_a_file_that_cannot_be_read(field, tmp_path):
    platform, lines, command, _ = CASES[field]
    file = tmp_path / "file"
    file.touch(mode=0)
    messages = run(tmp_path, platform, lines.replace("PATH", str(file)), command)
    assert f"{file}: Permission denied" in messages
    assert "run this as a user who may read it" in messages


@pytest.mark.long
def test_a_kubeconfig_in_the_home_of_an_unknown_user(tmp_path):
    platform, lines, command, code = CASES["Kubernetes.kubeconfig"]
    assert f"[{code}]" in run(tmp_path, platform, lines.replace("PATH", "~no-such-user/config"), command)


def test_a_spec_in_a_folder_that_cannot_be_entered(closed, tmp_path):
    messages = run(tmp_path, LOCAL, "{}", "shardwright render closed/cluster.yml")
    assert "[spec-unreadable]" in messages
    assert f"you can't enter {closed}" in messages


def test_a_ca_that_cannot_be_reached_does_not_count_as_missing(closed, tmp_path):
    (tmp_path / "tls").symlink_to(closed)
    assert "[tls-directory]" in run(tmp_path, LOCAL, "tls: true", STATUS)


def test_a_closed_folder_in_the_search_path_does_not_hide_that_a_program_is_missing(closed, tmp_path):
    lines = "security: {password: {command: [no-such-program]}}"
    assert "no-such-program: No such file" in run(tmp_path, LOCAL, lines, STATUS, f"{closed}:{os.defpath}")
