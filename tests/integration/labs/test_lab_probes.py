"""On a machine that lacks something, the labs give the reason, and tests skip. Each test takes one thing away."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from tests.kit.lab import Lab
from tests.kit.lab.common import missing_tools, run
from tests.kit.projects.environments import ROOT

pytestmark = pytest.mark.lab

CAPABILITIES_IN_DOCKER = (
    "-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service,+net_raw,+sys_chroot,"
    "+mknod,+audit_write,+setfcap"
)
REASONS = """
from tests.kit.kubernetes import KubernetesLab
from tests.kit.lab import Lab
print(Lab.available(), KubernetesLab.available(), sep="\\n")
"""
NEEDY_TESTS = """
from tests.kit.lab import Lab
from tests.kit.lab.common import install_missing
from tests.kit.lab.guest import install_guest_tools

def test_disk(): Lab().faults.mount_disk("h1", "/srv")
def test_guest(): install_guest_tools()
def test_package(): install_missing({"absent-program": "absent-package"})
"""


@pytest.fixture(autouse=True)
def able_machine() -> None:
    if reason := Lab.available():
        pytest.skip(reason)


def python_after(script: str, cache: Path, *words: str | Path) -> str:
    """The output of Python with mounts of its own. `script` ends with the command that starts it."""
    variables = {**os.environ, "SHARDWRIGHT_LAB_CACHE": str(cache), "PYTHONPATH": str(ROOT)}
    shell = ("sh", "-ec", f'cd "$0"; {script} "$@"', cache)
    return run("unshare", "--mount", "--net", *shell, sys.executable, *words, env=variables, timeout=240).stdout


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        (f"setpriv --bounding-set={CAPABILITIES_IN_DOCKER}", "CAP_SYS_ADMIN"),
        (f"setpriv --bounding-set={CAPABILITIES_IN_DOCKER},+sys_admin", "CAP_NET_ADMIN"),
        ("mount -t tmpfs -o ro tmpfs /sys/fs/cgroup; exec", "/sys/fs/cgroup"),
        ("mount -o bind,ro /proc/sys /proc/sys; exec", "/proc/sys"),
        ("mount -t tmpfs -o ro tmpfs .; exec", "set SHARDWRIGHT_LAB_CACHE"),
    ],
    ids=["container", "container-that-mounts", "cgroups", "sysctl", "cache"],
)
def test_both_labs_say_what_they_lack(tmp_path: Path, script: str, reason: str) -> None:
    lines = python_after(script, tmp_path, "-c", REASONS).splitlines()
    assert [reason in line for line in lines] == [True, True], lines
    assert list(tmp_path.iterdir()) == []


def test_tests_skip_without_a_device_or_a_package(tmp_path: Path) -> None:
    if missing_tools(["apt-get"]):
        pytest.skip("no apt-get here")
    (tmp_path / "test_needs.py").write_text(NEEDY_TESTS)
    script = (
        "for place in /dev /etc/apt /var/lib/apt /var/cache/apt /var/lib/dpkg; do mount -t tmpfs tmpfs $place; done;"
        "mknod -m 666 /dev/null c 1 3; touch /var/lib/dpkg/status; env PYTEST_DISABLE_PLUGIN_AUTOLOAD=1"
    )
    output = python_after(script, tmp_path, "-m", "pytest", "-rs", "test_needs.py")
    for words in ("3 skipped", "needs a loop device", "needs /dev/net/tun", "have no package absent-package"):
        assert words in output, output
