"""Builds the image of shardwright with `shardwright image tool`, and gives it to the nodes of a Kubernetes lab."""

from __future__ import annotations

import subprocess
import tarfile
from pathlib import Path

import pytest
from tests.kit.engines.releases import CACHE
from tests.kit.kubernetes import KubernetesLab, worker
from tests.kit.projects.environments import ROOT, SHARDWRIGHT
from tests.released.record import RELEASES, check_out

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


def import_release(lab: KubernetesLab, directory: Path, version: str) -> tuple[Path, str]:
    """Give the nodes the image of an earlier release. Returns its chart and the name of the image."""
    if subprocess.run(["git", "cat-file", "-e", RELEASES[version]], cwd=ROOT, check=False).returncode:
        pytest.skip(f"this checkout lacks the history with {version}")
    package, program = check_out(version, directory / version), directory / "shardwright"
    # `check_out` has stopped the clock in this file, so each new certificate would count as not valid yet.
    original = ["git", "show", f"{RELEASES[version]}:src/shardwright/server/certificates.py"]
    (package / "server/certificates.py").write_bytes(subprocess.check_output(original, cwd=ROOT, timeout=60))
    metadata = package.with_name(f"shardwright-{version}.dist-info")  # the image gets the files that pip would list
    (metadata / "RECORD").write_text("".join(f"{metadata.name}/{file.name},,\n" for file in metadata.iterdir()))
    program.write_text(f'#!/bin/sh\nPYTHONPATH={package.parent} exec {SHARDWRIGHT} "$@"\n')
    program.chmod(0o755)
    return directory / version / "charts/shardwright", import_tool(lab, directory, program=program)
