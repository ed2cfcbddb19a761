"""The header of the guard with Sentinels, word for word, and shellcheck on each guard as a whole.

To change it on purpose: SHARDWRIGHT_UPDATE_GOLDEN=1.
"""

from __future__ import annotations

import os
import subprocess
import sysconfig
from pathlib import Path

import pytest
import yaml
from tests.golden.guard_header import header_of
from tests.kit.pods.pod_specs import SPEC, pods
from tests.kit.projects.specs import BUNDLE

from shardwright.app.environment import Environment
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.rendering import render
from shardwright.spec.load import loads

GOLDEN = Path(__file__).parent / "guard" / "sentinel.sh"
ON_HOSTS = """\
name: cache
mode: {mode}
engine: valkey
service_manager: systemd
security: {{password: {{env: PASSWORD}}}}
hosts:
"""


def on_hosts(mode: str, count: int, more: str = "") -> Blueprint:
    hosts = "".join(f"  - {{name: h{n}, address: 192.0.2.{n}}}\n" for n in range(1, count + 1))
    spec = loads(
        ON_HOSTS.format(mode=mode) + hosts + more,
        env={"PASSWORD": "a-password-of-thirty-two-bytes..", "OTHER": "another-password-of-enough-bytes."},
    )[0]
    return blueprint(spec, Environment(Path("cluster.yml"), spec).mode.processes, "h1", engine_install(spec, BUNDLE))


def guard_on_hosts(mode: str, count: int) -> str:
    found = on_hosts(mode, count)
    return next(file.content for file in found.files if file.path == found.guard)


def sidecar(name: str) -> str:
    section = f"{name}: true\nusers: {{metrics: {{role: exporter, password: {{env: OTHER}}}}}}"
    found = on_hosts("sentinel", 3, section)
    return next(file.content for file in found.files if file.path == found.sidecars[0].config)


def guard_in_pods(mode: str, script: str = "guard.sh") -> str:
    text = SPEC.replace("kubernetes:\n", f"mode: {mode}\nkubernetes:\n  namespace: default\n")
    objects = (yaml.safe_load(manifest.text) for manifest in pods(text))
    return next(one["data"][script] for one in objects if one["kind"] == "ConfigMap")


def test_the_guard_with_sentinels_is_as_it_was() -> None:
    text = header_of(guard_on_hosts("sentinel", 3))
    if os.environ.get("SHARDWRIGHT_UPDATE_GOLDEN"):
        GOLDEN.write_text(text, "utf-8")
    assert text == GOLDEN.read_text("utf-8")


SCRIPTS = {
    "cluster": lambda: guard_on_hosts("cluster", 6),
    "sentinel": lambda: guard_on_hosts("sentinel", 3),
    "standalone": lambda: guard_on_hosts("standalone", 1),
    "cluster in pods": lambda: guard_in_pods("cluster"),
    "sentinel in pods": lambda: guard_in_pods("sentinel"),
    "pod of a cluster": lambda: guard_in_pods("cluster", "pod.sh"),
    "pod with a Sentinel": lambda: guard_in_pods("sentinel", "pod.sh"),
    "pod of a single server": lambda: guard_in_pods("standalone", "pod.sh"),
    "exporter": lambda: sidecar("exporter"),
    "haproxy": lambda: sidecar("haproxy"),
    "volume": lambda: render("kubernetes/volume.sh.j2", {}),
    "module trial": lambda: render(
        "sh/try_modules.sh.j2", {"server": "s", "lines": ["l"], "has_rules": True, "named": [("/m.so", ["m"])]}
    ),
    "policy trial": lambda: render("kubernetes/try-policy.sh.j2", {}),
    "survey": lambda: disk_command(DiskVerb.LOOK, "/data", "valkey-server")[2],
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_shellcheck_finds_no_mistake(name: str) -> None:
    words = [Path(sysconfig.get_path("scripts"), "shellcheck"), "--shell=sh", "--format=gcc", "-"]
    done = subprocess.run(words, input=SCRIPTS[name](), capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "")
