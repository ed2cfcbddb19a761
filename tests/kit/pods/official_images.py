"""Stand-ins for the official images of Valkey and Redis, made without a registry.

They follow the Dockerfiles of valkey-io/valkey-container and redis/docker-library-redis: the user 999, with the group 999
on Debian and 1000 on Alpine; no `USER`; `/data` as the working directory; an entry point that drops root. Debian's has dash,
bash and mawk, but no busybox or nc. Alpine's has only busybox, which is built here against musl, with Alpine's kind of nc.

Their tags name the exact version, so that no deploy looks for a security patch.
"""

from __future__ import annotations

import hashlib
import io
import platform
import re
import shutil
import tarfile
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.engines.modules import build_module
from tests.kit.engines.releases import release_or_skip
from tests.kit.engines.releases import version as version_of
from tests.kit.kubernetes import KubernetesLab
from tests.kit.lab import sources
from tests.kit.lab.common import LabError, apt_get, cache_dir, install_missing, locked, run

from shardwright.app.kubernetes.engine_image import build_image
from shardwright.platforms.hosts.bundle.archive import read_manifest
from shardwright.platforms.hosts.bundle.lookup import default_bundle
from shardwright.platforms.kubernetes.control.images.image_libraries import needed, place_in_image
from shardwright.platforms.kubernetes.oci_archive import Entry, image

DEBIAN_PACKAGES = ("coreutils", "sed", "grep", "mawk", "dash", "bash", "findutils", "hostname")
DEBIAN_PROGRAMS = ("getent", "flock", "setpriv")
BUSYBOX_OPTIONS = """
BUSYBOX STATIC DESKTOP LFS LONG_OPTS SHOW_USAGE FEATURE_IPV6 FLOAT_DURATION
SH_IS_ASH ASH ASH_INTERNAL_GLOB ASH_BASH_COMPAT ASH_ECHO ASH_PRINTF ASH_TEST ASH_CMDCMD ASH_ALIAS ASH_JOB_CONTROL
FEATURE_SH_MATH FEATURE_SH_MATH_64 FEATURE_FANCY_ECHO FEATURE_TEST_64 FEATURE_FANCY_HEAD FEATURE_FANCY_TAIL
NC NC_SERVER NC_EXTRA NC_110_COMPAT NSLOOKUP FEATURE_NSLOOKUP_BIG
AWK SED GREP FEATURE_GREP_CONTEXT FIND CMP FLOCK BASENAME CAT CHMOD CHOWN CP CUT DATE DD DIRNAME ECHO ENV HEAD ID LN LS MKDIR
MKTEMP MV OD READLINK RM SHA256SUM SLEEP FEATURE_FANCY_SLEEP SORT STAT FEATURE_STAT_FORMAT FEATURE_STAT_FILESYSTEM SYNC
FEATURE_SYNC_FANCY FEATURE_DD_IBS_OBS FEATURE_READLINK_FOLLOW TAIL TIMEOUT TOUCH TR FEATURE_TR_CLASSES TRUE FALSE WC
"""
"""A part of the options of Alpine's busybox. All of them would take minutes to compile."""
TALLY = "/usr/local/lib/redis/modules/tally.so"
COMPILERS = {"musl-gcc": "musl-tools", "make": "make", "gcc": "gcc", "bzip2": "bzip2"}
ENTRY_POINT = b"""#!/bin/sh
[ "$(id -u)" != 0 ] || exec setpriv --reuid=valkey --regid=valkey --clear-groups -- "$@"
exec "$@"
"""


def import_stand_in(lab: KubernetesLab, directory: Path, system: str) -> str:
    """Import the stand-in for ``debian`` or ``alpine`` on all nodes, with the bundled engine. Returns its name."""
    return _import(lab, directory, system, f"valkey:{_bundled_version()}", [*_engine()])


def import_posing(lab: KubernetesLab, directory: Path, tag: str, version: str) -> str:
    """Import Debian's stand-in under this tag. Its engine is the bundled one, but reports `version`. Returns its name."""
    real, posed = _bundled_version().encode(), version.encode()
    assert len(posed) == len(real), "the programs keep their size"
    entries = []
    for entry in _engine():
        is_engine = entry.data is not None and "valkey" in entry.path.rpartition("/")[2]
        entries.append(replace(entry, data=entry.data.replace(real, posed)) if is_engine else entry)
    return _import(lab, directory, "debian", f"valkey:{tag}", entries)


def _bundled_version() -> str:
    return read_manifest(default_bundle()).version


def import_redis_8(lab: KubernetesLab, directory: Path) -> str:
    """`import_redis` for the newest series."""
    return import_redis(lab, directory, "8.8")


def import_redis(lab: KubernetesLab, directory: Path, series: str) -> str:
    """Import Debian's stand-in with conda-forge's Redis, and the module of `tally.c` at `TALLY`. Returns its name."""
    server = release_or_skip("redis", series)
    programs = [server, server.with_name("redis-cli")]
    entries = [Entry(f"usr/local/bin/{path.name}", 0o755, path.read_bytes()) for path in programs]
    entries += [Entry(f"usr/local/bin/redis-check-{kind}", link="redis-server") for kind in ("rdb", "aof")]
    for path in map(Path, needed(programs, "install it")):
        place = f"usr/local/lib/{path.name}" if path.is_relative_to(server.parents[1]) else str(path)[1:]
        entries.append(Entry(place, 0o755, path.read_bytes()))
    entries.append(Entry(TALLY[1:], 0o755, build_module(directory / "tally.so").read_bytes()))
    return _import(lab, directory, "debian", f"redis:{version_of(server)}", entries)


def _import(lab: KubernetesLab, directory: Path, system: str, tag: str, engine: list[Entry]) -> str:
    group, tools = (999, _debian()) if system == "debian" else (1000, _alpine())
    accounts = {
        "etc/passwd": f"root:x:0:0::/root:/bin/sh\nvalkey:x:999:{group}::/home/valkey:/bin/sh\n",
        "etc/group": f"root:x:0:\nvalkey:x:{group}:\n",
    }
    entries = [*engine, *tools, *(Entry(path, 0o644, text.encode()) for path, text in accounts.items())]
    entries += [Entry("usr/local/bin/docker-entrypoint.sh", 0o755, ENTRY_POINT), Entry("data"), Entry("tmp", 0o1777)]
    container = {"Env": ["PATH=/usr/local/bin:/usr/bin:/bin"], "WorkingDir": "/data"}
    container |= {"Entrypoint": ["docker-entrypoint.sh"], "Cmd": [f"{tag.partition(':')[0]}-server"]}
    name = f"docker.io/local/{tag}-{system}"
    (archive := directory / f"{system}.tar").write_bytes(image(platform.machine(), entries, container).archive(name))
    lab.import_image(archive)
    return name


def _engine() -> Iterator[Entry]:
    """The files of the bundled engine's image, without its shell."""
    with tarfile.open(fileobj=io.BytesIO(build_image().archive)) as archive:
        layer = archive.extractfile(max(archive.getmembers(), key=lambda member: member.size))
        with tarfile.open(fileobj=layer) as files:
            for one in files:
                if not one.isdir() and not one.name.startswith(("bin/", "etc/")):
                    yield Entry(
                        one.name, one.mode, files.extractfile(one).read() if one.isfile() else None, one.linkname
                    )


def _debian() -> Iterator[Entry]:
    listed = run("dpkg", "--listfiles", *DEBIAN_PACKAGES).stdout.splitlines()
    paths = [Path(line) for line in listed if re.fullmatch(r"(/usr)?/bin/.+", line)]
    paths += [Path("/usr/bin", name) for name in DEBIAN_PROGRAMS]
    programs = [path for path in paths if path.read_bytes().startswith(b"\x7fELF")]
    yield from (Entry(f"bin/{path.name}", 0o755, path.read_bytes()) for path in programs)
    libraries = needed(programs, "install it")
    yield from (Entry(place_in_image(path, libraries)[1:], 0o755, Path(path).read_bytes()) for path in libraries)
    yield from (Entry("bin/sh", link="dash"), Entry("bin/awk", link="mawk"))


def _alpine() -> Iterator[Entry]:
    busybox = musl_busybox()
    yield Entry("bin/busybox", 0o755, busybox.read_bytes())
    yield from (Entry(f"bin/{name}", link="busybox") for name in run(busybox, "--list").stdout.split())


def musl_busybox() -> Path:
    """The program. The first call builds it from Debian's source, in half a minute. Without that, the test is skipped."""
    final = cache_dir() / f"busybox-musl-{hashlib.sha256(BUSYBOX_OPTIONS.encode()).hexdigest()[:8]}" / "busybox"
    with locked(cache_dir() / "busybox.lock", limit=1800), tempfile.TemporaryDirectory() as work:
        if not final.exists():
            try:
                source = _fetch_source(Path(work))
            except LabError as error:
                pytest.skip(f"musl or the source of busybox can't be fetched: {error}")
            _compile(source)
            final.parent.mkdir(exist_ok=True)
            Path(shutil.copy(source / "busybox", final.with_name("new"))).rename(final)
    return final


def _fetch_source(work: Path) -> Path:
    """Uses package lists of its own, so that those of this machine stay as they are."""
    install_missing(COMPILERS)
    archive = sources.debian_archive()
    (work / "sources.list").write_text(f"deb-src [signed-by={archive.keyring}] {archive.mirror} bookworm main\n")
    (work / "lists/partial").mkdir(parents=True)
    own = {
        "Etc::SourceList": work / "sources.list",
        "Etc::SourceParts": "-",
        "State::Lists": work / "lists",
        "Cache": work,
    }
    options = [f"-oDir::{name}={path}" for name, path in own.items()]
    apt_get(*options, "update")
    apt_get(*options, "source", "--download-only", "busybox", cwd=work)
    run("tar", "-xf", next(work.glob("busybox_*.orig.tar.bz2")), "-C", work, timeout=300)
    return next(work.glob("busybox-*/"))


def _compile(source: Path) -> None:
    make = ("make", "-C", source, "CC=musl-gcc", "EXTRA_CFLAGS=-O0 -w")
    run(*make, "allnoconfig", timeout=900)
    text = (source / ".config").read_text()
    for option in BUSYBOX_OPTIONS.split():
        text = text.replace(f"# CONFIG_{option} is not set", f"CONFIG_{option}=y")
    (source / ".config").write_text(text)
    run(*make, "oldconfig", stdin="\n" * 2000, timeout=900)
    run(*make, "busybox", timeout=1800)
