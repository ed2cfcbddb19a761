"""What keeps nodes from being ready for pods, as their own shells would say it."""

from __future__ import annotations

import os
import platform
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from tests.kit.fake_cluster.shell import FakeShell
from tests.kit.loopback.local_shell import local_shell
from tests.kit.privileges import OTHER_USERS, needs_root

from shardwright.app.kubernetes.engine_image import build_image, node_image
from shardwright.errors import ShardwrightError
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.bundle.archive import describe, read_manifest, write_bundle
from shardwright.platforms.hosts.bundle.lookup import default_bundle
from shardwright.platforms.kubernetes.control.nodes.make_directories import make_directories
from shardwright.platforms.kubernetes.control.nodes.prepare_nodes import forecast_nodes, prepare_nodes
from shardwright.platforms.kubernetes.nodes import NodeImage
from shardwright.platforms.kubernetes.static_volumes import StaticVolume
from shardwright.spec.model import HostSpec

NOW = 1_800_000_000.0
IMAGE = NodeImage("shardwright.invalid/valkey:9", ("x86_64",), "build", lambda: b"archive", lambda: "sha256:1")
READY = {
    "hostname": "n1",
    "arch": "x86_64",
    "clock": str(int(NOW)),
    "overcommit": "1",
    "huge_pages": "madvise",
    "nfs": "/usr/sbin/mount.nfs4",
    "image": "sha256:1",
    "pinned": "yes",
}
NODES = tuple(HostSpec(name, name, ()) for name in ("n1", "n2"))


def nodes_with(facts: dict[str, dict[str, str]]) -> FakeShell:
    """Nodes that answer each look with these facts, whatever is changed there."""
    rows = {node: (f"{name}\t{value}" for name, value in found.items()) for node, found in facts.items()}
    return FakeShell({node: Output(True, tuple(lines), ()) for node, lines in rows.items()})


def test_nodes_that_are_ready_are_left_alone() -> None:
    nodes = nodes_with({"n1": READY, "n2": READY | {"hostname": "n2"}})
    assert prepare_nodes(NODES, IMAGE, nodes, lambda: NOW, nfs=True) == []
    assert nodes.changed_on == {}


@pytest.mark.parametrize(
    ("found", "code", "words"),
    [
        ({"clock": str(int(NOW) - 60)}, "node-clock", "n2: its clock is 59 s behind"),
        ({"hostname": "n1"}, "node-hostname", "n1 and n2 both have the hostname n1"),
        ({"containerd": "there is no ctr"}, "node-no-containerd", "n2: containerd does not answer: there is no ctr"),
        ({"arch": "aarch64"}, "node-architecture", "n2: its architecture is aarch64"),
        ({"image": "sha256:2"}, "node-not-ready", "n2: after all changes it still needs: import shardwright.invalid"),
        ({"nfs": ""}, "node-not-ready", "n2: after all changes it still needs: install the NFS client"),
        ({"pinned": "no"}, "node-not-ready", "n2: after all changes it still needs: import shardwright.invalid"),
    ],
)
def test_what_stands_in_the_way_is_named_with_its_node(found: dict[str, str], code: str, words: str) -> None:
    nodes = nodes_with({"n1": READY, "n2": READY | {"hostname": "n2"} | found})
    with pytest.raises(ShardwrightError) as refused:
        prepare_nodes(NODES, IMAGE, nodes, lambda: NOW, nfs=True)
    assert refused.value.code == code
    assert words in refused.value.message


def test_an_image_is_named_without_making_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Commands that only read also need the name, on machines without busybox."""
    monkeypatch.setenv("PATH", str(tmp_path))
    assert node_image().name.startswith("shardwright.invalid/valkey:")


def test_a_node_without_a_bundle_stops_all_changes_until_there_is_one() -> None:
    nodes = nodes_with({"n1": READY | {"overcommit": "0"}, "n2": READY | {"hostname": "n2", "arch": "aarch64"}})
    with pytest.raises(ShardwrightError, match="build --arch aarch64; then add the file to kubernetes\\.bundles"):
        prepare_nodes(NODES, IMAGE, nodes, lambda: NOW)
    assert [error.code for error in forecast_nodes(NODES, IMAGE, nodes, lambda: NOW)[0].refusals] == [
        "node-architecture"
    ]
    assert nodes.changed_on == {}
    assert prepare_nodes(NODES[1:], replace(IMAGE, arches=("x86_64", "aarch64")), nodes, lambda: NOW) == []


@pytest.mark.parametrize(
    ("other", "code"),
    [
        ({}, "image-no-busybox"),
        ({"version": "8.1.1"}, "bundles-unlike"),
        ({"arch": platform.machine()}, "bundles-unlike"),
    ],
)
def test_a_second_bundle_needs_another_architecture_the_same_version_and_a_shell(
    other: dict[str, Any], code: str, tmp_path: Path
) -> None:
    arch = "x86_64" if platform.machine() == "aarch64" else "aarch64"
    usual = read_manifest(default_bundle())
    server = describe(usual.server, b"server", 0o755)
    small = replace(usual, arch=arch, files=(server,), links=(), interpreters=(), licences=(), loader="")
    write_bundle(replace(small, **other), {server.path: b"server"}, tmp_path / "bundle")
    with pytest.raises(ShardwrightError, match="--with-shell --arch") as refused:
        build_image([tmp_path / "bundle", None])
    assert refused.value.code == code


@needs_root(OTHER_USERS)
def test_directories_are_created_once_and_old_data_goes_to_no_other_pod(tmp_path: Path) -> None:
    def make(path: Path, pod: str = "") -> tuple[str, ...]:
        return make_directories({NODES[0]: [StaticVolume("v", NODES[0], str(path), pod)]}, local_shell())

    path = tmp_path / "volume"
    assert (make(path), make(path)) == ((f"n1: create the directory {path}",), ())
    assert (path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o7777) == (999, 999, 0o770)
    (path / "dump.rdb").touch()
    assert make(path, "its-own-pod") == ()
    with pytest.raises(ShardwrightError, match="has the data of an earlier volume"):
        make(path)
    with pytest.raises(ShardwrightError, match="there is no directory"):
        make(tmp_path / "unmounted/volume")


def test_a_directory_that_cannot_be_listed_goes_to_no_new_volume(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (programs := tmp_path / "bin").mkdir()
    (programs / "ls").write_text("#!/bin/sh\necho 'ls: Permission denied' >&2\nexit 2\n")
    (programs / "ls").chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    (path := tmp_path / "volume").mkdir()
    path.chmod(0o770)
    (path / "dump.rdb").touch()
    volume = StaticVolume("v", NODES[0], str(path), owner=f"{os.getuid()}:{os.getgid()}")
    with pytest.raises(ShardwrightError, match="Permission denied"):
        make_directories({NODES[0]: [volume]}, local_shell())
