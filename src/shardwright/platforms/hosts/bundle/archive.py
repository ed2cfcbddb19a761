"""Writes and reads bundles. The same content always gives the same archive, and a reader trusts nothing in it.

A bundle is a gzipped tar. zstandard would make it a sixth smaller, but not every host has zstd. Verifying a bundle
unpacks nothing to disk.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import posixpath
import tarfile
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from shardwright.errors import Problem, SpecError
from shardwright.model.input_limits import BUNDLE_BYTES, BUNDLE_MANIFEST_BYTES
from shardwright.platforms.hosts.bundle.manifest import MANIFEST, BundledFile, Manifest
from shardwright.spec.local_files.file_access import ACCESS_HINT, denial
from shardwright.whole_files import write_whole

_READ_ERRORS = (tarfile.TarError, zlib.error, gzip.BadGzipFile, EOFError, OSError, UnicodeError, ValueError)


def describe(path: str, data: bytes, mode: int) -> BundledFile:
    """The entry of a file in the manifest."""
    return BundledFile(path, len(data), f"{mode:04o}", hashlib.sha256(data).hexdigest())


def write_bundle(manifest: Manifest, contents: Mapping[str, bytes], output: Path) -> None:
    """Write the archive, completely or not at all.

    The manifest comes first, then the files, sorted. All belong to root and have the time 0, so that the archive
    depends only on its content.
    """
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        _add(tar, MANIFEST, manifest.to_json().encode(), 0o644)
        for file in sorted(manifest.files, key=lambda f: f.path):
            _add(tar, file.path, contents[file.path], int(file.mode, 8))
        for path, target in sorted(manifest.links):
            link = tarfile.TarInfo(path)
            link.type, link.linkname, link.mode = tarfile.SYMTYPE, target, 0o777
            tar.addfile(link)
    output.parent.mkdir(parents=True, exist_ok=True)
    write_whole(output, gzip.compress(raw.getvalue(), 9, mtime=0))


def verify_bundle(path: Path) -> Manifest:
    """Read a whole bundle and compare every byte with its manifest.

    A match proves that the bundle is complete, not who made it: whoever can replace the archive can replace the
    manifest, too. To prove its origin, compare the sha256 of the archive with a copy that is kept elsewhere.

    Raises:
        SpecError: ``bundle-unreadable``, ``bundle-manifest``, ``bundle-path`` or ``bundle-tampered``, with every
            difference.
    """
    with _opened(path) as (whole, members):
        manifest = _manifest(path, members)
        problems = list(_differences(manifest, members, str(path)))
        _read_out(whole)
    if problems:
        raise SpecError(problems, file=str(path))
    return manifest


def read_manifest(path: Path) -> Manifest:
    """Read only the manifest, without verifying the rest of the bundle: the host compares every file with it later.

    Raises:
        SpecError: ``bundle-unreadable`` or ``bundle-manifest``.
    """
    with _opened(path) as (_, members):
        return _manifest(path, members)


def read_bundle(path: Path) -> tuple[Manifest, dict[str, bytes]]:
    """The manifest of a bundle, and the content of every file that it lists, by path.

    Raises:
        SpecError: see `verify_bundle`.
    """
    manifest = verify_bundle(path)
    listed = {file.path for file in manifest.files}
    with gzip.open(path) as whole, tarfile.open(fileobj=whole, mode="r:") as tar:
        return manifest, {info.name: data for info, data in _members(tar, str(path)) if info.name in listed}


@contextmanager
def _opened(path: Path) -> Iterator[tuple[gzip.GzipFile, Iterator[tuple[tarfile.TarInfo, bytes]]]]:
    """The decompressed archive and its members. Turns all read errors into `SpecError`."""
    try:
        with gzip.open(path) as whole, tarfile.open(fileobj=whole, mode="r:") as tar:
            yield whole, _members(tar, str(path))
    except FileNotFoundError:
        raise _refused(path, "bundle-unreadable", "no such file", "a gzipped tar") from None
    except _READ_ERRORS as error:
        if reason := denial(path):
            problem = Problem("bundle-unreadable", "engine.bundle", reason, "a bundle", ACCESS_HINT)
            raise SpecError([problem], file=str(path)) from None
        raise _refused(path, "bundle-unreadable", f"{type(error).__name__}: {error}", "a gzipped tar") from None


def _manifest(path: Path, members: Iterator[tuple[tarfile.TarInfo, bytes]]) -> Manifest:
    first = next(members, None)
    if first is None or first[0].name != MANIFEST:
        raise _refused(path, "bundle-manifest", "no manifest.json at the start", "a bundle")
    return Manifest.from_json(first[1].decode(), source=str(path))


def _read_out(whole: gzip.GzipFile) -> None:
    """Read the archive to its end, because gzip compares its checksum only there.

    Without that check, a change in the manifest itself could go unnoticed: no file's hash covers it.
    """
    left = BUNDLE_BYTES
    while left > 0 and (got := whole.read(2**16)):
        left -= len(got)


def sha256_of(path: Path) -> str:
    """The sha256 of a file, in hex."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _add(tar: tarfile.TarFile, path: str, data: bytes, mode: int) -> None:
    info = tarfile.TarInfo(path)
    info.size, info.mode = len(data), mode
    tar.addfile(info, io.BytesIO(data))


def _members(tar: tarfile.TarFile, source: str) -> Iterator[tuple[tarfile.TarInfo, bytes]]:
    """Every member with its data. Rejects members that would be written outside the bundle's directory."""
    total, seen = 0, set[str]()
    for info in tar:
        name = info.name
        if _escapes(name) or name in seen or not (info.isreg() or info.issym()):
            kind = "twice" if name in seen else "neither file nor link" if not _escapes(name) else "outside"
            raise _refused(Path(source), "bundle-path", f"{name!a}: {kind}", "files and links inside the bundle")
        if info.issym() and ("/" in info.linkname or info.linkname in ("", ".", "..")):
            found = f"{name!a} links to {info.linkname!a}"
            raise _refused(Path(source), "bundle-path", found, "links to a name in the same directory")
        seen.add(name)
        total += info.size
        limit = BUNDLE_MANIFEST_BYTES if name == MANIFEST else BUNDLE_BYTES
        if total > BUNDLE_BYTES or info.size > limit:
            found = f"{name} is {info.size:,} bytes, and the files up to it are {total:,}"
            raise _refused(Path(source), "bundle-tampered", found, f"at most {limit:,}")
        file = tar.extractfile(info) if info.isreg() else None
        yield info, file.read() if file else b""


def _escapes(name: str) -> bool:
    odd = not name.isprintable() or not name.isascii() or "\\" in name
    return odd or name.startswith("/") or posixpath.normpath(name) != name or name.split("/")[0] in ("..", ".")


def _differences(
    manifest: Manifest, members: Iterator[tuple[tarfile.TarInfo, bytes]], source: str
) -> Iterator[Problem]:
    files, links = {f.path: f for f in manifest.files}, dict(manifest.links)
    for info, data in members:
        if info.issym():
            if links.pop(info.name, None) != info.linkname:
                yield _problem(f"{info.name} -> {info.linkname}", "no such link in the manifest")
            continue
        listed = files.pop(info.name, None)
        if listed is None:
            yield _problem(info.name, "no file that the manifest does not list")
            continue
        found = describe(info.name, data, info.mode & 0o7777)
        if found != listed:
            yield _problem(f"{found.path}: {_shown(found)}", _shown(listed))
    for path in (*files, *links):
        yield _problem(f"no {path}", "every file that the manifest lists")
    inside = {f.path for f in manifest.files}
    named = [
        manifest.server,
        *filter(None, [manifest.loader]),
        *manifest.licences,
        *(i.path for i in manifest.interpreters),
    ]
    for path in named:
        if path not in inside and path not in dict(manifest.links):
            yield _problem(f"{path!a} named in the manifest", f"a file of {source}")


def _shown(file: BundledFile) -> str:
    return f"{file.size} bytes, mode {file.mode}, sha256 {file.sha256}"


def _problem(found: str, wanted: str) -> Problem:
    hint = "don't use it: fetch or build the bundle again"
    return Problem("bundle-tampered", "engine.bundle", found, wanted, hint)


def _refused(path: Path, code: str, found: str, wanted: str) -> SpecError:
    hint = "build one and name it in engine.bundle: shardwright bundle build"
    return SpecError([Problem(code, "engine.bundle", found, wanted, hint)], file=str(path))
