"""`scripts/lock-engine` on a small Debian archive. The build of the package must accept the lock that it writes."""

from __future__ import annotations

import runpy
import shutil
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.backups.commands import program
from tests.kit.engines.debian_archive import ARCHES, OWN, Archive, archive_in, libraries_of
from tests.kit.projects.environments import ROOT
from tests.scripts.checkout import Checkout

from shardwright.platforms.hosts.bundle.archive import read_manifest, sha256_of

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="it needs apt-get")
LOCK = "requirements/engine.toml"
SERVER = '#include <stdio.h>\nint main(void) { puts("Valkey server v=9.1.99 malloc=jemalloc-9.9"); }\n'


@pytest.fixture(scope="module")
def debian(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Archive]:
    """Its lists have expired. Its server only tells its version."""
    server = tmp_path_factory.mktemp("server") / "server"
    server.with_suffix(".c").write_text(SERVER)
    program("cc", "-std=gnu23", "-o", server, server.with_suffix(".c"))
    libraries = {f"usr/lib/{name}": path for name, path in libraries_of(server).items()}
    with archive_in(tmp_path_factory.mktemp("debian")) as archive:
        entries = []
        for arch in ARCHES:
            entries += archive.valkey("9.1.99-1", server, {}, arch, depends="liball")
            entries += [archive.package("liball", "1:2", libraries, arch), archive.package("libunused", "1", {}, arch)]
        archive.publish(tomllib.loads((ROOT / LOCK).read_text())["suite"], entries, until=2001)
        yield archive


def test_the_engine_is_built_from_the_new_lock(checkout: Checkout, debian: Archive, tmp_path: Path) -> None:
    ran = checkout.run("scripts/lock-engine", *debian.options.split())
    assert ran.code == 0, ran
    assert "Valkey 9.1.99, from Debian's lists of 2000-01-01" in ran.said
    assert "have expired" in ran.said
    lock = tomllib.loads(checkout.read(LOCK))
    assert lock["snapshot"] == "20000101T000000Z"
    assert lock["allocator"] == "jemalloc-9.9"
    for arch in ARCHES:
        files = [file for file in debian.root.glob(f"*_{arch}.deb") if "unused" not in file.name]
        assert lock["packages"][arch] == {file.name: sha256_of(file) for file in files}
    assert str(debian.root) not in checkout.read(LOCK)

    build_engine = runpy.run_path(str(ROOT / "hatch_build.py"))["build_engine"]
    assert build_engine(tmp_path / "engine.tar.gz", lock, OWN, tmp_path, [debian.root.as_uri()])
    assert read_manifest(tmp_path / "engine.tar.gz").version == "9.1.99"


def test_lists_that_another_key_has_signed_leave_the_lock_as_it_is(
    checkout: Checkout, debian: Archive, tmp_path: Path
) -> None:
    with archive_in(tmp_path) as other:
        ran = checkout.run("scripts/lock-engine", f"--mirror=file:{debian.root}", f"--keyring={other.keyring}")
    assert ran.code == 1, ran
    assert "\nhint: " in ran.said
    assert "Traceback" not in ran.said
    assert checkout.read(LOCK) == (ROOT / LOCK).read_text()
