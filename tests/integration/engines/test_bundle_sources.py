"""Engines that are newer than the locked one: from Valkey's makers, and from Debian once the locked packages are gone.

Both sources are signed repositories in a directory.
"""

import hashlib
import runpy
import shutil
import subprocess
from dataclasses import replace

import pytest
from click.testing import CliRunner
from tests.kit.engines.debian_archive import OWN, archive_in
from tests.kit.engines.releases import version
from tests.kit.loopback.servers import bundled_binary, install_engine
from tests.kit.projects.environments import ROOT

from shardwright.engines.repositories import MAKERS
from shardwright.frontends.cli.bundle import bundle
from shardwright.platforms.hosts.bundle import valkey_repository
from shardwright.platforms.hosts.bundle.archive import read_manifest

pytestmark = [
    pytest.mark.engine,
    pytest.mark.skipif(not all(map(shutil.which, ("apt-get", "gpg"))), reason="it needs apt-get and gpg"),
]
SERIES = "valkey-9.1/deb/debian13"


@pytest.fixture(scope="module")
def debian(tmp_path_factory):
    """Its Valkey claims to be newer than the makers'."""
    server = bundled_binary()
    libraries = {f"usr/lib/{file.name}": file for file in server.parents[1].glob("lib/*")}
    with archive_in(tmp_path_factory.mktemp("debian")) as archive:
        entries = [archive.package("liball", "1", libraries), *archive.valkey("9.1.99", server, {}, depends="liball")]
        archive.publish("stable", entries)
        yield archive


@pytest.fixture(scope="module")
def published(tmp_path_factory):
    """The makers' site and its fingerprint. It also offers a newer library, which is empty."""
    site = tmp_path_factory.mktemp("site")
    (site / SERIES).mkdir(parents=True)
    with archive_in(site / SERIES) as archive:
        entries = archive.valkey("9.1.5-1", bundled_binary(), {}, depends="liball")
        archive.publish_flat([*entries, archive.package("liball", "2", {})])
        shutil.copy(archive.keyring, site / "GPG-KEY-valkey.asc")
        return site, archive.fingerprint


@pytest.fixture
def site(published, tmp_path, monkeypatch):
    """A copy of the site, which takes the place of Valkey's."""
    copy = shutil.copytree(published[0], tmp_path / "site")
    layout = replace(MAKERS["valkey"].apt, fingerprints=(published[1],))
    monkeypatch.setattr(
        valkey_repository, "MAKERS", {"valkey": replace(MAKERS["valkey"], site=copy.as_uri(), apt=layout)}
    )
    return copy


def build(debian, output, *more):
    words = ["build", "--repository=valkey", "--version=9.1", f"--output={output}", *debian.options.split(), *more]
    return CliRunner().invoke(bundle, words, catch_exceptions=False)


def test_the_server_comes_from_its_makers_and_the_libraries_from_debian(debian, site, tmp_path):
    result = build(debian, tmp_path / "fixed.tar.gz")
    assert result.exit_code == 0, result.output
    packages = {(p.name, p.version, p.origin) for p in read_manifest(tmp_path / "fixed.tar.gz").packages}
    assert packages == {("valkey-server", "9.1.5-1", "Valkey's repository"), ("liball", "1", "Debian stable")}
    assert version(install_engine(tmp_path / "fixed.tar.gz", tmp_path / "engines")) == version(bundled_binary())


@pytest.mark.parametrize("fault", ["key", "signer", "package"])
def test_what_the_pinned_key_has_not_signed_is_refused(debian, site, tmp_path, fault):
    if fault == "key":
        shutil.copy(debian.keyring, site / "GPG-KEY-valkey.asc")
    elif fault == "signer":
        shutil.copy(debian.root / "dists/stable/InRelease", next(site.rglob("InRelease")))
    else:
        shutil.copy(next(debian.root.glob("valkey-server*")), next(site.rglob("valkey-server*")))
    result = build(debian, tmp_path / "fixed.tar.gz")
    assert ("bundle-download" if fault == "package" else "bundle-unsigned") in result.output
    assert (result.exit_code, (tmp_path / "fixed.tar.gz").exists()) == (5, False)


@pytest.mark.parametrize(
    ("option", "words"),
    [
        ("--version=any", "--version 9.1"),
        ("--version=9.0", "that it has this series"),
        ("--version=9.1.7", "Valkey's repository has 9.1.5-1"),
        ("--product=redis", "has only Valkey"),
        ("--repository=redis", "--repository valkey"),
    ],
)
def test_a_wrong_option_is_explained(debian, site, tmp_path, option, words):
    result = build(debian, tmp_path / "fixed.tar.gz", option)
    assert (result.exit_code, words in result.output) == (5, True), result.output


@pytest.mark.long
def test_only_the_demo_and_the_tests_replace_locked_packages_that_are_gone(debian, tmp_path, monkeypatch):
    build_engine = runpy.run_path(str(ROOT / "hatch_build.py"))["build_engine"]
    build_engine.__globals__["KEYRING"] = debian.keyring
    engine = tmp_path / "src/shardwright/platforms/hosts/bundle/engine.tar.gz"
    engine.parent.mkdir(parents=True)

    def build_with(file):
        lock = {"suite": "stable", "snapshot": "", "allocator": "", "packages": {OWN: {file: "0" * 64}}}
        return build_engine(engine, lock, OWN, tmp_path, [debian.root.as_uri()])

    monkeypatch.setenv("SHARDWRIGHT_ENGINE_UNLOCKED", "")
    with pytest.raises(OSError, match="could not get"):
        build_with("valkey-server_gone.deb")
    monkeypatch.setenv("SHARDWRIGHT_ENGINE_UNLOCKED", "1")
    with pytest.raises(OSError, match="could not get"):
        build_with(next(debian.root.glob("valkey-server*")).name)
    assert not engine.exists()
    assert build_with("valkey-server_gone.deb") is False
    assert "9.1.99" in [package.version for package in read_manifest(engine).packages]

    (tmp_path / ".venv").symlink_to(ROOT / ".venv")
    (tmp_path / "requirements").mkdir()
    hashes = " ".join(hashlib.sha256(file.read_bytes()).hexdigest() for file in debian.root.glob("*.deb"))
    for lock, status in (("", 0), (hashes, 1)):
        (tmp_path / "requirements/engine.toml").write_text(lock)
        words = ["sh", "-c", '. "$0" && has_unlocked_engine', ROOT / "scripts/common"]
        done = subprocess.run(words, cwd=tmp_path, capture_output=True, timeout=60, check=False)
        assert (done.returncode, done.stderr) == (status, b"")
