"""An image with shardwright and a project, as users build one for CronJobs. It is made of this machine's Python."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sys
import sysconfig
from collections.abc import Iterator, Mapping
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement
from tests.kit.environments import ROOT

from shardwright.platforms.kubernetes.bundled_image import _with_parents
from shardwright.platforms.kubernetes.control.image_libraries import surroundings
from shardwright.platforms.kubernetes.oci_archive import Entry, image

_UNUSED = re.compile(r"^(test|site-packages|config-[^/]*|idlelib|ensurepip)/|\.opt-\d\.pyc$")
"""Large parts of the standard library's directory."""


def tool_image(name: str, project: Mapping[str, str]) -> bytes:
    """The OCI archive. `project` has the texts of the files in its working directory, by path."""
    python, library, around = Path(sys.executable).resolve(), Path(sysconfig.get_path("stdlib")), surroundings()
    paths = {python, *_installed("shardwright", set()), *(ROOT / "src").rglob("*"), *(ROOT / "templates").rglob("*")}
    paths |= {path for path in library.rglob("*") if not _UNUSED.search(str(path.relative_to(library)))}
    linked = [python, *(path for path in paths if path.suffix == ".so")]
    needed = subprocess.run(["ldd", *linked], capture_output=True, text=True, timeout=120).stdout
    paths |= {Path(path) for path in re.findall(r"(/\S+) \(0x", needed)}
    files = {_inside(path): path.read_bytes() for path in paths if path.is_file()} | {**around.libraries}
    files["/bin/shardwright"] = f'#!/bin/sh\nexec {_inside(python)} -m shardwright.frontends.cli "$@"\n'.encode()
    files |= {f"/project/{path}": text.encode() for path, text in project.items()}
    entries = [Entry(path[1:], 0o755, data) for path, data in files.items()]
    entries += [Entry(f"bin/{tool}", link="busybox") for tool in around.applets if tool != "busybox"]
    entries.append(Entry("bin/busybox", 0o755, around.busybox))
    variables = ["PATH=/bin", f"PYTHONPATH={_inside(ROOT / 'src')}:{_inside(Path(sysconfig.get_path('purelib')))}"]
    return image(platform.machine(), _with_parents(entries), {"Env": variables, "WorkingDir": "/project"}).archive(name)


def _inside(path: Path) -> str:
    """The path in the image. Pods mount a volume on /tmp, which would hide a checkout there."""
    return os.path.normpath(f"/opt{path}" if path.parts[1] == "tmp" else path)


def _installed(package: str, seen: set[str]) -> Iterator[Path]:
    """The files of a package, and of all that it requires."""
    seen.add(package)
    found = metadata.distribution(package)
    yield from (Path(str(file.locate())) for file in found.files or () if ".." not in file.parts)
    for wanted in map(Requirement, found.requires or ()):
        if wanted.name not in seen and (wanted.marker is None or wanted.marker.evaluate({"extra": ""})):
            yield from _installed(wanted.name, seen)
