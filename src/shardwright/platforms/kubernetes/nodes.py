"""What a Kubernetes node needs before it gets a pod: kernel settings, the NFS client, the engine's image. Pure.

`look` and `prepare` make scripts for `ports.Shell`; `node_state` reads their output. Only a check decides whether a
node is ready, never the output of a change.
"""

from __future__ import annotations

import base64
import gzip
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from importlib.resources import files
from shlex import quote

from shardwright.model.report import Finding, Severity
from shardwright.spec.model import ClusterSpec

SKEW = 5.0
"""Largest allowed clock difference in seconds. Soon after that, certificates and tokens are rejected."""


@dataclass(frozen=True, slots=True)
class NodeImage:
    """The image that nodes must have. It is only built if a node lacks it, or if the nodes differ.

    Attributes:
        name: its name on the nodes.
        arches: the architectures that it runs on, as `uname -m` names them.
        build_command: the command that builds a bundle for another architecture, without its `--arch`.
        archive: builds the OCI archive.
        digest: builds it, and gives its ``sha256:...``.
    """

    name: str
    arches: tuple[str, ...]
    build_command: str
    archive: Callable[[], bytes] = field(repr=False)
    digest: Callable[[], str] = field(repr=False)


@dataclass(frozen=True, slots=True)
class NodeState:
    """The result of checking a node.

    Attributes:
        hostname: its hostname. NFS servers identify clients by it.
        arch: its architecture, as `uname -m` names it.
        skew: how many seconds its clock is ahead of ours, at least; negative if it is behind.
        overcommit: the value of ``vm.overcommit_memory``.
        huge_pages: ``always``, ``madvise`` or ``never``; empty if the kernel does not support them.
        nfs: path of the NFS client's mount program; empty if it is not installed.
        image: digest of the image with the wanted name; empty if there is none.
        pinned: whether the kubelet keeps the image even if no pod uses it.
        silent: why containerd did not answer; empty if it did.
    """

    hostname: str
    arch: str
    skew: float
    overcommit: str
    huge_pages: str
    nfs: str
    image: str
    pinned: bool
    silent: str


@dataclass(frozen=True, slots=True)
class Lack:
    """Something that a node lacks: the function in `node.sh` that adds it, and a short description."""

    function: str
    text: str


def look(image: NodeImage | None) -> str:
    """The script that checks a node. It changes nothing."""
    return f"{library(image)}\nlook\n"


def prepare(image: NodeImage | None, lacks: Iterable[Lack]) -> str:
    """The script that adds what a node lacks, then checks the node again."""
    functions = [lack.function for lack in lacks]
    calls = "\n".join(f'{name} "$1" || exit 1' for name in functions)
    tail = ""
    if image is not None and "import_image" in functions:
        packed = base64.encodebytes(gzip.compress(image.archive(), 6, mtime=0)).decode()
        tail = f"#payload\n{packed}#end of payload"
    return f"{library(image)}\n{calls}\nlook\nexit 0\n{tail}"


def node_state(lines: Iterable[str], began: float, ended: float) -> NodeState:
    """Parse the output of a check. `began` and `ended` are its start and end by our own clock, in seconds since 1970.

    Raises:
        ValueError: the output is incomplete.
    """
    rows: Mapping[str, str] = dict(line.split("\t", 1) for line in lines if "\t" in line)
    if "image" not in rows and "containerd" not in rows:
        raise ValueError("the look ended early")
    clock = float(rows["clock"])
    return NodeState(
        hostname=rows["hostname"],
        arch=rows["arch"],
        skew=min(0.0, clock + 1 - began) + max(0.0, clock - ended),
        overcommit=rows["overcommit"],
        huge_pages=rows["huge_pages"],
        nfs=rows["nfs"],
        image=rows.get("image", ""),
        pinned=rows.get("pinned") == "yes",
        silent=rows.get("containerd", ""),
    )


def lacks(image: NodeImage | None, state: NodeState, *, nfs: bool, digest: str) -> Iterator[Lack]:
    """What the node lacks, in the order in which to add it.

    Args:
        image: the image that the node must have; None if pods use an image from a registry.
        state: the result of the check.
        nfs: whether the volumes of its pods are on an NFS server.
        digest: the digest that the image must have.
    """
    if state.overcommit != "1" or state.huge_pages == "always":
        yield Lack("set_kernel", "set vm.overcommit_memory to 1 and transparent huge pages to madvise")
    if nfs and not state.nfs:
        yield Lack("install_nfs", "install the NFS client")
    if image is not None and not state.silent and not (state.image == digest and state.pinned):
        yield Lack("import_image", f"import {image.name}")


def unchecked_nodes(spec: ClusterSpec) -> Iterator[Finding]:
    """A note about what a deploy can't check without ssh."""
    if spec.kubernetes is not None and not spec.kubernetes.nodes:
        text = "not checked on the nodes: vm.overcommit_memory, transparent huge pages, NFS client, hostnames, clocks"
        hint = "if ssh reaches the nodes, list them in kubernetes.nodes"
        yield Finding("nodes-not-checked", Severity.INFO, spec.name, text, hint)


def library(image: NodeImage | None) -> str:
    """The shell functions that scripts for nodes call."""
    text = (files(__package__) / "scripts/node.sh").read_text("utf-8")
    return f"image={quote(image.name if image else 'none')}\n{text}"
