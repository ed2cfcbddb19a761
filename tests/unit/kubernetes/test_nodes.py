"""What keeps nodes from being ready for pods, as their own shells would say it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from tests.kit.fake_cluster.shell import FakeShell

from shardwright.app.engine_image import node_image
from shardwright.errors import ShardwrightError
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.kubernetes.control.make_directories import make_directories
from shardwright.platforms.kubernetes.control.prepare_nodes import prepare_nodes
from shardwright.platforms.kubernetes.nodes import NodeImage
from shardwright.platforms.kubernetes.static_volumes import StaticVolume
from shardwright.spec.model import HostSpec

NOW = 1_800_000_000.0
IMAGE = NodeImage("shardwright.invalid/valkey:9", "x86_64", lambda: b"archive", lambda: "sha256:1")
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
    assert [one.changes for one in prepare_nodes(NODES, IMAGE, nodes, lambda: NOW, nfs=True)] == [(), ()]
    assert nodes.changed_on == {}


@pytest.mark.parametrize(
    ("found", "code", "words"),
    [
        ({"clock": str(int(NOW) - 60)}, "node-clock", "n2: its clock is 59 s behind"),
        ({"hostname": "n1"}, "node-hostname", "n1 and n2 both have the hostname n1"),
        ({"containerd": "there is no ctr"}, "node-no-containerd", "n2: containerd does not answer: there is no ctr"),
        ({"arch": "aarch64"}, "node-architecture", "n2: its processor is aarch64"),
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


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give directories to user 999")
def test_directories_are_created_once_and_old_data_goes_to_no_other_pod(tmp_path: Path) -> None:
    def make(path: Path, pod: str = "") -> tuple[str, ...]:
        return make_directories({NODES[0]: [StaticVolume("v", NODES[0], str(path), pod)]}, HostShell(None))

    path = tmp_path / "volume"
    assert (make(path), make(path)) == ((f"n1: create the directory {path}",), ())
    assert (path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o7777) == (999, 999, 0o770)
    (path / "dump.rdb").touch()
    assert make(path, "its-own-pod") == ()
    with pytest.raises(ShardwrightError, match="has the data of an earlier volume"):
        make(path)
    with pytest.raises(ShardwrightError, match="there is no directory"):
        make(tmp_path / "unmounted/volume")
