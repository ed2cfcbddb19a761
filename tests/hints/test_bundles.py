"""A bundle can't be built or used. The user builds one as the hint says, from a small archive on this machine."""

from __future__ import annotations

import json
import re
import shutil
import sys
import tarfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from tests.kit.backups.commands import program
from tests.kit.engines.debian_archive import OTHER, OWN, Archive, archive_in, libraries_of
from tests.kit.engines.releases import release_or_skip, version
from tests.kit.hints.advice import DEPLOY, HERE, advised
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.quick_project import QuickProject, project_in

from shardwright.platforms.hosts.bundle.archive import describe, read_manifest, write_bundle
from shardwright.platforms.hosts.bundle.lookup import default_bundle

pytestmark = [
    pytest.mark.engine,
    pytest.mark.long,
    pytest.mark.skipif(not all(map(shutil.which, ("apt-get", "busybox"))), reason="it needs apt-get and busybox"),
]

BUILD, PLAN, IMAGE = "shardwright bundle build", f"shardwright plan {HERE}", "shardwright image build --out image.tar"
BUSYBOX = Path(shutil.which("busybox") or "")


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Archive]:
    """It has the default bundle's engine in that bundle's suite, in stable, in trixie, and in an expired suite."""
    server = bundled_binary()
    libraries = libraries_of(BUSYBOX) | {file.name: file for file in server.parents[1].glob("lib/*")}
    with archive_in(tmp_path_factory.mktemp("archive")) as made:
        entries = []
        for arch in (OWN, OTHER):
            entries += made.valkey(version(server), server, libraries, arch)
            entries.append(made.package("busybox", "1", {"usr/bin/busybox": BUSYBOX}, arch))
        origins = {package.origin.split()[-1] for package in read_manifest(default_bundle()).packages}
        for suite in {"stable", "trixie", *origins}:
            made.publish(suite, entries)
        made.publish("expired", entries, until=2001)
        yield made


@pytest.fixture
def me(tmp_path: Path) -> Iterator[QuickProject]:
    with project_in(tmp_path) as project:
        yield project


def builds(me: QuickProject, line: str) -> dict[str, Any]:
    """Type a line that builds a bundle. Returns its manifest, and under "printed" what was printed."""
    done = me.types(line)
    assert done.returncode == 0, f"{line}\n{done.stdout}"
    with tarfile.open(me.directory / re.findall(r"built (\S+)", done.stdout)[0]) as tar:
        manifest = tar.extractfile("manifest.json")
        assert manifest is not None
        return {**json.load(manifest), "printed": done.stdout}


def assert_builds_valkey(me: QuickProject, line: str) -> None:
    built = builds(me, line)
    assert (built["product"], built["version"], built["arch"]) == ("valkey", version(bundled_binary()), OWN)


def hiding(me: QuickProject, mount: str) -> str:
    """The start of a line that runs with a mount of its own."""
    start = f"""unshare -rm sh -c 'mount {mount} && exec "$@"' sh"""
    if me.types(f"{start} true").returncode:
        pytest.skip("it needs a mount namespace")
    return start


def test_hints_lead_to_an_architecture_a_mirror_a_keyring_a_suite_and_a_version(
    me: QuickProject, archive: Archive
) -> None:
    start = f"{hiding(me, '-t tmpfs none /etc/apt')} {BUILD} --keyring none.gpg --suite stabel --version 6.0"
    line = f"{start} --arch " + advised("bundle-arch", me.says(f"{start} --arch amd64"), "one of").split()[-1]
    line += f" {advised('bundle-no-mirror', me.says(line), '--mirror').split()[0]} file:{archive.root}"
    line += " " + advised("bundle-no-keyring", me.says(line), "--keyring").replace("FILE", str(archive.keyring))
    line += " " + advised("bundle-no-suite", me.says(line), "--suite")
    printed = me.says(line)
    (offered,) = re.findall(r"trixie has (\S+)", printed)
    built = builds(me, f"{line} {advised('bundle-no-version', printed, '--version')} {offered}")
    assert (built["version"], built["arch"]) == (offered, "x86_64")


def test_hints_lead_from_bad_mirrors_to_an_old_snapshot(me: QuickProject, archive: Archive, tmp_path: Path) -> None:
    line = f"{BUILD} {archive.options} --suite expired"
    forged, early = (archive.mirror_without_packages(tmp_path / name) for name in ("forged", "early"))
    signed = forged / "dists/expired/InRelease"
    signed.write_text(signed.read_text().replace("2001", "2999"))
    option = advised("bundle-no-suite", me.says(f"{line} --mirror file:{forged}/dists"), "--mirror").split()[0]
    option = advised("bundle-unsigned", me.says(f"{line} {option} file:{forged}"), "--mirror")
    line += f" {option} file:{early}"
    line += " " + advised("bundle-release-expired", me.says(line), "--allow-expired")
    assert_builds_valkey(me, f"{line} {advised('bundle-download', me.says(line), '--mirror')} file:{archive.root}")


def test_another_suite_has_a_whole_valkey(me: QuickProject, archive: Archive) -> None:
    redis, true = release_or_skip("redis", "7.0"), Path("/bin/true")
    archive.publish("bare", archive.valkey("1.0", true, {}))
    archive.publish("other", archive.valkey("2.0", true, libraries_of(true)))
    archive.publish("redis", archive.valkey("3.0", redis, libraries_of(redis)))
    line = f"{BUILD} {archive.options}"
    option = advised("bundle-incomplete", me.says(f"{line} --suite bare"), "--suite")
    option = advised("engine-unrecognised", me.says(f"{line} {option} other"), "--suite")
    option = advised("bundle-other-product", me.says(f"{line} {option} redis"), "--suite")
    assert_builds_valkey(me, f"{line} {option} stable")


def write_small_bundle(path: Path, **changes: Any) -> None:
    """A bundle that is whole, and says of itself what the default one says, with `changes`."""
    usual = read_manifest(default_bundle())
    server = describe(usual.server, b"server", 0o755)
    small = replace(usual, files=(server,), links=(), interpreters=(), licences=(), loader="")
    write_bundle(replace(small, **changes), {server.path: b"server"}, path)


def names(me: QuickProject, bundle: str, fields: str = "") -> None:
    """Name a bundle in `cluster.yml`."""
    engine = f"engine: {{product: bundled, bundle: {bundle}{fields}}}"
    me.file.write_text(re.sub(r"(?m)^engine:.*", engine, me.file.read_text()))


def builds_and_names(me: QuickProject, line: str, fields: str = "") -> dict[str, Any]:
    """Build a bundle, and name it by the path that the build prints for `cluster.yml`."""
    built = builds(me, line)
    names(me, re.findall(r"its path is (\S+)", built["printed"])[0], fields)
    return built


def test_a_missing_bundle_is_built_where_it_is_named(me: QuickProject, archive: Archive) -> None:
    names(me, "engines/valkey.tar.gz")
    assert_builds_valkey(me, f"{advised('bundle-missing', me.says(PLAN), 'shardwright')} {archive.options}")
    me.does(PLAN)


def test_another_archive_is_replaced_by_a_bundle(me: QuickProject, archive: Archive) -> None:
    me.does(f"tar -czf {HERE}/sources.tar.gz config.py")
    names(me, "sources.tar.gz")
    builds_and_names(me, f"{advised('bundle-manifest', me.says(PLAN), 'shardwright')} {archive.options}")
    me.does(PLAN)


def test_a_bundle_of_the_wanted_version_is_built(me: QuickProject, archive: Archive) -> None:
    write_small_bundle(me.file.with_name("old.tar.gz"), version="8.1.1")
    names(me, "old.tar.gz", wanted := ", version: '>=9,<10'")
    command = advised("bundle-version", me.says(PLAN), "shardwright")
    assert "--version '>=9,<10'" in command
    builds_and_names(me, f"{command} {archive.options}", wanted)
    me.does(PLAN)


def test_a_bundle_with_tls_is_built(me: QuickProject, archive: Archive) -> None:
    write_small_bundle(me.file.with_name("plain.tar.gz"), tls=False)
    me.adds("tls: true")
    names(me, "plain.tar.gz")
    command = advised("engine-without-tls", me.says(PLAN), "shardwright")
    assert builds_and_names(me, f"{command} {archive.options}")["tls"]
    me.does(PLAN)


def test_a_bundle_for_the_architecture_of_the_host_is_built_and_deployed(me: QuickProject, archive: Archive) -> None:
    write_small_bundle(me.file.with_name("other.tar.gz"), arch=OTHER)
    names(me, "other.tar.gz")
    builds_and_names(me, f"{advised('bundle-arch', me.says(DEPLOY), 'shardwright')} {archive.options}")
    me.does(DEPLOY)
    assert me.client().set("kept", "yes")


def test_an_installation_without_an_engine_deploys_and_backs_up(me: QuickProject, archive: Archive) -> None:
    without = hiding(me, f"--bind /dev/null {default_bundle()}")
    command = advised("bundle-not-included", me.says(f"{without} {PLAN}"), "shardwright")
    builds_and_names(me, f"{without} {command} {archive.options}")
    me.does(f"{without} {DEPLOY}")
    line = f"{without} shardwright backup {HERE} --to backups"
    option = advised("bundle-not-included", me.says(line), "--server")
    me.does(f"{line} {option.replace('FILE', str(me.found('valkey-*/bin/valkey-server')))}")
    assert me.found("backups/*/manifest.json")


def architectures(me: QuickProject) -> set[str]:
    """Those that the blobs of the image name."""
    return set(re.findall(r'"architecture": ?"(\w+)"', me.says("tar -xOf image.tar | grep -ao '\"architecture[^,]*'")))


def test_an_image_gets_the_same_version_and_a_shell_for_another_architecture(
    me: QuickProject, archive: Archive
) -> None:
    line = f"{IMAGE} --bundle {default_bundle()} --bundle other.tar.gz"
    write_small_bundle(me.directory / "other.tar.gz", arch=OTHER)
    command = advised("image-no-busybox", me.says(line), "shardwright")
    write_small_bundle(me.directory / "other.tar.gz", arch=OTHER, version="8.1.1")
    assert advised("bundles-unlike", me.says(line), "shardwright") == command
    builds(me, f"{command} {archive.options} --output other.tar.gz")
    me.does(line)
    assert architectures(me) == {"amd64", "arm64"}


def test_an_image_gets_a_busybox_that_runs_here(me: QuickProject, tmp_path: Path) -> None:
    broken = shutil.copy("/bin/true", tmp_path / "busybox")
    program(Path(sys.executable).with_name("patchelf"), "--add-needed", "libnowhere.so.1", broken)
    option = advised("image-no-busybox", me.says(f"PATH=${{PATH%%:*}} {IMAGE}"), "--busybox")
    option = advised("image-no-library", me.says(f"{IMAGE} {option.replace('FILE', str(broken))}"), "--busybox")
    me.does(f"{IMAGE} {option.replace('FILE', str(BUSYBOX))}")
    assert len(architectures(me)) == 1
