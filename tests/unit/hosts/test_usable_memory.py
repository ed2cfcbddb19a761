"""Which limit a share of memory refers to, on a stand-in for /proc, /sys and systemctl. Sizes are in MiB."""

import re
import subprocess

import pytest
from tests.kit.loopback.host_changes import sh

from shardwright.app.environment import read
from shardwright.backups.control.snapshot_server import available_memory
from shardwright.platforms.hosts.state.usable_memory import memory_script, read_memory

__all__ = ["sh"]
SPEC = {
    "name": "c",
    "engine": "valkey",
    "mode": "sentinel",
    "replicas": 1,
    "spread": "none",
    "security": {"open": True},
    "settings": {"maxmemory": "50%"},
    "hosts": [{"name": "h1", "address": "192.0.2.1", "ports": [7000, 7001]}],
}
SLICE = r"system-shardwright\x2dc.slice"
SYSTEMCTL = r"""
timeout() { for unit; do :; done; cat "units/$unit" 2>/dev/null || printf 'Slice=\nMemoryMax=infinity\n'; }
escape() { printf '%s\n' 'shardwright\x2dc'; }
"""


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{text}\n")


def machine(root, version, limits):
    """8,000 MiB. Returns the start of a line in /proc/PID/cgroup."""
    write(root / "proc/meminfo", f"MemTotal: {8000 << 10} kB\nMemAvailable: {6000 << 10} kB")
    top, name, prefix = ("", "memory.max", "0::") if version == 2 else ("memory", "memory.limit_in_bytes", "4:memory:")
    for group, size in limits.items():
        write(root / "sys/fs/cgroup" / top / group / name, size << 20)
    write(root / "proc/self/cgroup", f"{prefix}/user/login")
    write(root / "proc/1/cgroup", f"{prefix}/box/init.scope")
    return prefix


def share(root, sh, monkeypatch, manager):
    monkeypatch.chdir(root)
    spec = read(SPEC | {"service_manager": manager}, env={}).spec
    system_paths = r"(?<=[ \"=])/(proc/|sys/fs|run/|var/lib)"
    script = re.sub(system_paths, rf"{root}/\1", memory_script(spec, spec.hosts[0]))
    script = SYSTEMCTL + script.replace("systemd-escape", "escape").replace("own_uid=$(id -u)", "own_uid=7")
    done = subprocess.run([sh / "sh", "-c", script], capture_output=True, text=True, check=True)
    assert done.stderr == ""
    return read_memory(spec, spec.hosts[0], done.stdout.splitlines()).maxmemory >> 20


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(
    ("manager", "running", "limits", "each"),
    [
        pytest.param("direct", (), {}, 2000, id="no limit"),
        pytest.param("direct", (), {"": 4000}, 1000, id="container"),
        pytest.param("direct", (), {"": 9000}, 2000, id="above the machine"),
        pytest.param("direct", (), {"user": 2000, "user/login": 3000}, 500, id="where they would start"),
        pytest.param("direct", ("a/1", "a/2"), {"a": 1200, "user": 400}, 300, id="where they run"),
        pytest.param("direct", ("a/1", "a/2"), {"a/1": 1200, "a/2": 1400}, 600, id="a limit for each"),
        pytest.param("direct", ("user/1",), {"user": 2000}, 500, id="one is down"),
        pytest.param("systemd", (), {"user": 400, "box/init.scope": 400}, 2000, id="not the login's"),
        pytest.param("systemd", (), {"box": 4000}, 1000, id="above systemd"),
        pytest.param("systemd", ("box/system.slice/1",), {"box/system.slice": 2000}, 500, id="all services"),
        pytest.param("openrc", (), {"user": 400, "box": 4000}, 1000, id="above OpenRC"),
    ],
)
def test_the_tightest_limit_of_the_servers_counts(tmp_path, sh, monkeypatch, version, manager, running, limits, each):
    prefix = machine(tmp_path, version, limits)
    for port, group in enumerate(running, 7000):
        (data := tmp_path / f"var/lib/shardwright/c/{port}").mkdir(parents=True)
        write(tmp_path / f"run/shardwright/c/{port}/server.pid", port)
        write(tmp_path / f"proc/{port}/cgroup", f"{prefix}/{group}")
        (tmp_path / f"proc/{port}/cwd").symlink_to(data)
    assert share(tmp_path, sh, monkeypatch, manager) == each


def test_an_old_pidfile_names_no_server(tmp_path, sh, monkeypatch):
    machine(tmp_path, 2, {"other": 100})
    write(tmp_path / "run/shardwright/c/7000/server.pid", 9)
    write(tmp_path / "proc/9/cgroup", "0::/other")
    assert share(tmp_path, sh, monkeypatch, "direct") == 2000


@pytest.mark.parametrize(
    ("units", "each"),
    [
        pytest.param({SLICE: f"MemoryMax={2000 << 20}"}, 500, id="before the first deploy"),
        pytest.param({SLICE: "Slice=system.slice", "system.slice": f"MemoryLimit={400 << 20}"}, 100, id="above"),
        pytest.param({"shardwright-c@7001.service": f"MemoryMax={600 << 20}\nSlice=-.slice"}, 300, id="one unit"),
    ],
)
def test_systemd_knows_the_limits_of_stopped_servers(tmp_path, sh, monkeypatch, units, each):
    machine(tmp_path, 2, {})
    for name, shown in units.items():
        write(tmp_path / "units" / name, shown)
    assert share(tmp_path, sh, monkeypatch, "systemd") == each


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(("limits", "room"), [({"other": 10}, 6000), ({"": 900}, 900), ({"user": 500, "": 900}, 500)])
def test_a_throw_away_server_has_the_limits_of_this_process(tmp_path, version, limits, room):
    machine(tmp_path, version, limits)
    assert available_memory(tmp_path) == room << 20
