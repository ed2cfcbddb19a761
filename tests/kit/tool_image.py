"""Builds the image of shardwright with `shardwright image tool`, and gives it to the nodes of a Kubernetes lab."""

from __future__ import annotations

import subprocess
import tarfile
from pathlib import Path

from tests.kit.environments import SHARDWRIGHT
from tests.kit.kubernetes import KubernetesLab, worker
from tests.kit.releases import CACHE

LAYERS = CACHE / "image-layers"


def build_tool(archive: Path, *options: str, program: Path = SHARDWRIGHT) -> str:
    """Write the archive. Returns the name of the image."""
    words = [str(program), "image", "tool", f"--out={archive}", f"--cache={LAYERS}", *options]
    done = subprocess.run(words, capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()[0]


def import_tool(lab: KubernetesLab, directory: Path, *options: str, program: Path = SHARDWRIGHT) -> str:
    """Build the image with these options, and send each node the layers that it lacks. Returns the name of the image."""
    whole, part = directory / "tool.tar", directory / "tool-part.tar"
    name = build_tool(whole, *options, program=program)
    for node in lab.nodes:
        stored = node.exec("ctr", "--namespace=k8s.io", "content", "ls", "--quiet").stdout
        with tarfile.open(whole) as source, tarfile.open(part, "w") as target:
            for member in source:
                if member.size < 1_000_000 or Path(member.name).name not in stored:
                    target.addfile(member, source.extractfile(member))
        worker.import_image(node, part)
    whole.unlink()
    part.unlink()
    return name
