"""A small blueprint, and the real script that looks at its host."""

from __future__ import annotations

import subprocess
from pathlib import Path

from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.platforms.hosts import bootstrap
from shardwright.platforms.hosts.blueprint.model import (
    Blueprint,
    BundleSource,
    Directory,
    EngineInstall,
    File,
    Instance,
    KernelSetting,
)
from shardwright.platforms.hosts.state import host_questions
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import ServiceManager


def blueprint(base: Path, port: int) -> Blueprint:
    data = base / "data" / "1"
    instance = Instance(
        Seat(f"here:{port}", "here"),
        Endpoint("127.0.0.1", port, port + 1),
        "none",
        f"{base}/conf",
        str(data),
        f"{base}/pid",
        "",
        f"{base}/started",
    )
    source = BundleSource("", "", f"{base}/v1", f"{base}/current", "")
    return Blueprint(
        cluster="c",
        host="here",
        manager=ServiceManager.DIRECT,
        engine=EngineInstall("valkey", "any", source, f"{base}/server"),
        user=None,
        kernel=(KernelSetting("pid_max", "/proc/sys/kernel/pid_max", "1"), KernelSetting("no", "/proc/sys/no", "1")),
        mounts=(),
        directories=(Directory(str(data), "", "", "0700"), Directory(f"{base}/absent/deep", "", "", "0700")),
        files=(File(f"{base}/conf", "", "", "", "0600"), File(f"{base}/a 'b' $c", "", "", "", "0600")),
        instances=(instance,),
        guard=f"{base}/guard",
    )


def look(wanted: Blueprint, path: str) -> HostState:
    done = subprocess.run(
        ["sh", "-c", bootstrap.READ, "shardwright", "plain"],
        input=host_questions.look_script([wanted]),
        env={"PATH": path},
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert done.stderr == ""
    return parse(done.stdout.splitlines())
