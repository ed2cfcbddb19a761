"""Finds the parts of an image that come from this machine: busybox, and the libraries of programs."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from shardwright.errors import ApplyError
from shardwright.model.input_limits import IMAGE_FILE_BYTES
from shardwright.platforms.kubernetes.bundled_image import Surroundings
from shardwright.spec.local_files.regular_files import read_regular

_LOADED_LATER = ("libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2")
"""Libraries that glibc before 2.34 loads only when it looks up a name, so `ldd` does not list them."""


def surroundings(busybox: Path | None = None) -> Surroundings:
    """The shell of an image, with its libraries.

    Args:
        busybox: the program to use; None to search for it in PATH.

    Raises:
        ApplyError: ``image-no-busybox``; ``image-source-missing``; or ``image-no-library`` if this machine lacks a
            library that it needs.
    """
    found = busybox or shutil.which("busybox")
    if found is None:
        hint = "install it (Debian: apt-get install busybox), or name one: --busybox FILE"
        raise ApplyError(
            "image-no-busybox", "the image's shell is busybox, and there is none on this machine", hint=hint
        )
    shell, hint = Path(found), "name a busybox that is linked statically: --busybox FILE"
    program = read_image_file(shell)
    paths = needed([shell], hint)
    libraries = {place_in_image(path, paths): Path(path).read_bytes() for path in paths}
    return Surroundings(program, tuple(sorted(_run(str(shell), "--list").split())), libraries)


def read_image_file(file: Path) -> bytes:
    """The content of a file that the user wants in an image.

    Raises:
        ApplyError: ``image-source-missing``: it can't be read, or is too large.
    """
    try:
        return read_regular(file, IMAGE_FILE_BYTES)[0]
    except OSError as error:
        hint = "make it readable, or leave it out"
        raise ApplyError("image-source-missing", f"{file}: {error.strerror}", hint=hint) from None


def needed(programs: Sequence[Path], hint: str = "") -> list[str]:
    """Paths of the loader and the libraries of programs; empty if they are statically linked.

    Args:
        programs: executables or libraries.
        hint: what to do about a library that this machine lacks. Without a hint, such a library is left out.

    Raises:
        ApplyError: ``image-no-library``, ``image-tool-failed``.
    """
    text = _run("ldd", *map(str, programs))
    if hint and (missing := re.findall(r"(\S+) => not found", text)):
        found = f"{', '.join(map(str, programs))} needs {', '.join(missing)}, which this machine does not have"
        raise ApplyError("image-no-library", found, hint=hint)
    paths = re.findall(r"(?:^\s|=> )(/.*) \(0x", text, re.MULTILINE)
    beside = {Path(path).parent for path in paths if path.endswith("/libc.so.6")}
    later = [str(at / name) for at in beside for name in _LOADED_LATER if (at / name).exists()]
    return list(dict.fromkeys([*paths, *later]))


def place_in_image(library: str, among: Sequence[str]) -> str:
    """Where the loader of an image will find one of these libraries: beside libc, since it has no cache.

    The loader itself stays at the path that programs name.
    """
    name = Path(library).name
    home = next((Path(path).parent for path in among if path.endswith("/libc.so.6")), Path("/lib"))
    return library if name.startswith("ld-") else str(home / name)


def _run(*words: str) -> str:
    try:
        done = subprocess.run(words, capture_output=True, text=True, timeout=120, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ApplyError("image-tool-failed", f"{' '.join(words)}: {error}", hint="run it by hand") from None
    return done.stdout
