"""The files of a project that go into an image: its specs, and what they name. Everybody can read an image.

The specs are searched as text, because they need not load on the machine that builds the image: it may lack their
passwords, programs and inventories.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from shardwright.model.backup_place import cluster_of
from shardwright.model.input_limits import SPEC_BYTES
from shardwright.model.wording import count, listed
from shardwright.platforms.kubernetes.control.images.image_libraries import read_image_file

_MADE_BY_PROGRAMS = ("__pycache__", "reports")
_SPEC_KEYS = (r"(?m)^name:", r"(?m)^(hosts|platform|kubernetes|engine|backup):")
_PATH = r"[\w./@+~-]+"
_PASSWORD_FILE = re.compile(rf"""\bfile["']?:\s*["']?({_PATH})""")
_INVENTORY = re.compile(rf"""\binventory["']?:\s*["']?({_PATH})""")
_OF_INVENTORIES = ("ansible.cfg", "group_data", "group_vars", "host_vars", "*.py")
_DATA = re.compile(r".*\.(rdb|aof|acl)(\.(age|gz))?")
_PRIVATE_KEY = re.compile(rb"PRIVATE KEY-----\s+[A-Za-z0-9+/-]{4}|AGE-SECRET-KEY-1[A-Z0-9]{58}|client-key-data: *\S")
_SHARED = 0o044


@dataclass
class ProjectFiles:
    """What goes into the image, and what does not. All paths start at the project.

    Attributes:
        packed: the files of the image.
        refused: files that a spec names but no image may have, each with the reason.
        unneeded: the other files.
    """

    packed: dict[str, Path] = field(default_factory=dict)
    refused: dict[str, str] = field(default_factory=dict)
    unneeded: list[str] = field(default_factory=list)

    @property
    def lines(self) -> Iterator[str]:
        """All of this in words."""
        yield from (f"left out {path}: {why}, but everybody can read an image" for path, why in self.refused.items())
        yield from (f"packed {path}" for path in self.packed)
        if self.unneeded:
            yield f"left out {count(len(self.unneeded), 'file')} that no spec names: {listed(self.unneeded)}"
        if not self.packed:
            yield "warning: the image has no file of the project; give the directory with your cluster.yml files"


def project_files(top: Path, without: Sequence[Path | None] = ()) -> ProjectFiles:
    """Choose the files of a project. Hidden files, reports, virtual environments and `without` are passed over.

    Raises:
        ApplyError: ``image-source-missing``: a file can't be read.
    """
    top = top.resolve()
    outputs = {path.resolve() for path in without if path}
    files = sorted(_walk(top, outputs))
    needed: set[Path] = set()
    passwords: set[Path] = set()
    for spec in filter(_is_spec, files):
        text = re.sub(r"(?m)(^|\s)#.*", "", read_image_file(spec).decode("utf-8", "replace"))
        needed |= {spec, *_needs(spec, text, top)}
        passwords |= {path.resolve() for path in _places(_PASSWORD_FILE.findall(text), spec.parent)}
    chosen = ProjectFiles()
    for file in files:
        name = str(file.relative_to(top))
        if needed.isdisjoint((file, *file.parents)):
            chosen.unneeded.append(name)
        elif reason := _why_private(file, top, passwords):
            chosen.refused[name] = reason
        else:
            chosen.packed[name] = file
    return chosen


def _walk(top: Path, outputs: set[Path]) -> Iterator[Path]:
    for directory, below, names in os.walk(top):
        paths = [Path(directory, name) for name in below + names if not name.startswith(".")]
        paths = [path for path in paths if os.path.exists(path) and path.resolve() not in outputs]
        below[:] = [path.name for path in paths if path.is_dir() and not _is_made(path)]
        yield from filter(Path.is_file, paths)


def _is_made(directory: Path) -> bool:
    return directory.name in _MADE_BY_PROGRAMS or os.path.exists(directory / "pyvenv.cfg")


def _is_spec(file: Path) -> bool:
    if file.suffix not in (".yml", ".yaml") or cluster_of(file.parent.name):  # a backup has a copy of its spec
        return False
    if file.name == "cluster.yml":
        return True
    may_be_spec = os.access(file, os.R_OK) and file.stat().st_size <= SPEC_BYTES
    text = read_image_file(file).decode("utf-8", "replace") if may_be_spec else ""
    return all(re.search(keys, text) for keys in _SPEC_KEYS)


def _needs(spec: Path, text: str, top: Path) -> Iterator[Path]:
    """The files and directories that jobs read. Paths start at the spec; those in `backup.options` at the project."""
    for file in filter(os.path.isfile, _places(re.findall(_PATH, text), spec.parent, top)):
        yield file
        if file.stat().st_mode & 0o100 and top in file.parents and file.parent not in spec.parents:
            yield file.parent  # a password command may use its neighbours
    yield from (path for pattern in ("tls", "tls-*") for path in spec.parent.glob(pattern))
    for inventory in _places(_INVENTORY.findall(text), spec.parent):
        if inventory != top and inventory not in top.parents:
            yield inventory
        for directory in {top, inventory, inventory.parent}:
            yield from (path for pattern in _OF_INVENTORIES for path in directory.glob(pattern))


def _places(words: Sequence[str], *directories: Path) -> list[Path]:
    return [Path(os.path.normpath(directory / word)) for word in words for directory in directories]


def _why_private(file: Path, top: Path, passwords: set[Path]) -> str:
    """Why no image may have this file; empty if it may. A link counts as the file that it leads to."""
    target = file.resolve()
    way = {path for end in (file, target) for path in (end, *end.parents)} - {top, *top.parents}
    if not target.stat().st_mode & _SHARED:
        return "only its owner may read it"
    if any(not path.stat().st_mode & _SHARED for path in way):
        return "it is in a directory that only its owner may read"
    if target in passwords or any(path.name == "secrets" or path.name.startswith(".") for path in way):
        return "it may hold a password"
    if any(cluster_of(path.name) or _DATA.fullmatch(path.name) for path in way):
        return "it holds data of servers"
    return "it holds a private key" if _PRIVATE_KEY.search(read_image_file(file)) else ""
