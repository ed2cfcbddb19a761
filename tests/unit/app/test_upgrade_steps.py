"""Which release a guard is from, and which steps of an upgrade apply to a deployment."""

import subprocess

import pytest
from tests.kit.projects.environments import ROOT
from tests.released.record import RELEASES

from shardwright.app import environment
from shardwright.app.upgrade_steps import Upgrade, upgrade_steps
from shardwright.platforms.guard_header import GuardHeader

HOSTS = [{"name": f"h{n}", "address": f"192.0.2.{n}", "zone": f"z{n}", "instances": 2} for n in (1, 2, 3)]
ON_HOSTS = {"name": "cache", "engine": "valkey", "hosts": HOSTS}
IN_PODS = {"name": "cache", "engine": "valkey", "platform": "kubernetes", "shards": 3, "kubernetes": {"image": "v:9"}}
ON_NFS = {"image": "v:9", "namespace": "a", "storage": {"nfs": {"server": "nfs.example", "path": "/export"}}}
WITHOUT_ZONES = ("0.1.0", "0.2.0", "0.3.0", "0.4.0")
ROLL = "rolling restarts"
SINCE_0_5 = [ROLL, "cluster bus", "older copies", "members", "host keys"]


@pytest.mark.parametrize(
    ("release", "version"),
    [(release, "0.4.0 or earlier" if release in WITHOUT_ZONES else release) for release in RELEASES],
)
def test_the_guard_of_each_release_tells_its_version(release, version):
    words = ["git", "show", f"{RELEASES[release]}:templates/sh/guard.sh.j2"]
    shown = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    if shown.returncode:
        pytest.skip(f"this user can't read the history with {release}")
    assert GuardHeader.of(shown.stdout).version == version


def test_a_guard_whose_version_line_was_deleted_is_not_taken_for_an_old_one():
    guard = "".join((ROOT / "templates/sh" / part).read_text() for part in ("guard.sh.j2", "guard/hold.sh"))
    assert GuardHeader.of(guard.replace("# version: ", "# was: ")).version == ""


def test_a_first_deploy_has_no_earlier_version():
    assert GuardHeader.of("").version == ""


@pytest.mark.parametrize(
    ("version", "fields", "facts", "subjects"),
    [
        ("0.7.0", IN_PODS | {"kubernetes": ON_NFS}, {}, [ROLL, "lost volumes"]),
        ("0.7.0", ON_HOSTS, {}, [ROLL, "cluster bus"]),
        ("0.7.0", ON_HOSTS | {"firewall": {"clients": []}}, {}, [ROLL]),
        ("0.6.0", ON_HOSTS, {}, [ROLL, "cluster bus"]),
        ("0.6.0", ON_HOSTS | {"exporter": True}, {}, ["alerts", ROLL, "cluster bus"]),
        ("0.8.0", ON_HOSTS | {"exporter": True}, {}, ["alerts"]),
        ("0.6.0", IN_PODS | {"exporter": {"image": "e:1"}}, {"by_chart": True}, [ROLL]),
        ("0.5.0", ON_HOSTS, {}, SINCE_0_5),
        ("0.5.0", ON_HOSTS, {"allowed": ["starts-empty"]}, [*SINCE_0_5, "starts-empty"]),
        ("0.5.0", IN_PODS, {"allowed": ["starts-empty"]}, [ROLL, "older copies", "members"]),
        ("0.5.0", IN_PODS, {"by_chart": True, "on_openshift": True}, [ROLL, "members", "global values", "OpenShift"]),
        ("0.4.0 or earlier", ON_HOSTS, {}, [*SINCE_0_5, "backups"]),
        ("0.4.0 or earlier", IN_PODS, {}, [ROLL, "older copies", "members", "backups", "workingDir"]),
    ],
)
def test_only_the_steps_that_apply_are_said(version, fields, facts, subjects):
    secured = fields | {"security": {"password": {"env": "PASSWORD"}}}
    spec = environment.read(secured, passwords=False).spec
    assert [step.subject for step in upgrade_steps(version, Upgrade(spec, **facts))] == subjects
