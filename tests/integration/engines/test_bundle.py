"""Bundles for real: made, verified, installed on this machine under temporary prefixes, killed half-way, and run.

The bundle of Debian's packages needs apt, dpkg-deb, patchelf and a Debian mirror; without one of them those tests are
skipped and say which.
"""

from __future__ import annotations

import hashlib
import json
import os
import platform
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import tarfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import redis
from tests.kit.ports import block
from tests.kit.privileges import MOUNT, may
from tests.kit.projects.environments import SHARDWRIGHT

from shardwright.app.kubernetes.engine_image import build_image
from shardwright.errors import ApplyError, SpecError
from shardwright.platforms.hosts.bundle.apt import own_mirrors
from shardwright.platforms.hosts.bundle.archive import describe, verify_bundle, write_bundle
from shardwright.platforms.hosts.bundle.build import BuildRequest, build_bundle
from shardwright.platforms.hosts.bundle.facts import BundleFacts
from shardwright.platforms.hosts.bundle.install import install_script
from shardwright.platforms.hosts.bundle.lookup import default_bundle, facts_for, facts_of
from shardwright.platforms.hosts.bundle.manifest import Manifest
from shardwright.spec.model import EngineChoice, Product

pytestmark = pytest.mark.engine
PLAIN = {"PATH": os.environ["PATH"], "LC_ALL": "C"}


@pytest.fixture(scope="module")
def small() -> Path:
    return default_bundle()


@pytest.fixture(scope="module")
def debian(tmp_path_factory: pytest.TempPathFactory) -> Path:
    for tool in ("apt-get", "dpkg-deb"):
        if shutil.which(tool) is None:
            pytest.skip(f"{tool} is not installed: no bundle of Debian's packages here")
    target = tmp_path_factory.mktemp("debian")
    # A mirror for tests may stand still. The signatures are still checked.
    words = [SHARDWRIGHT, "bundle", "build", "--allow-expired", f"--output={target}"]
    done = subprocess.run(words, capture_output=True, text=True, timeout=500, check=False)
    if re.search(r"\[bundle-(no-mirror|download|no-patchelf|no-keyring)\]", done.stderr):
        pytest.skip(f"no bundle of Debian's packages here: {done.stderr[-300:]}")
    assert done.returncode == 0, done.stderr
    (archive,) = target.glob("*.tar.gz")
    return archive


class Site:
    """A host's directories, and the script as the host gets it."""

    def __init__(
        self,
        directory: Path,
        facts: BundleFacts,
        shell: tuple[str, ...] = ("sh",),
        environment: dict[str, str] = PLAIN,
    ) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.facts = facts
        self.shell = shell
        self.environment = environment
        self.directory = directory
        self.archive = directory / "bundle"
        self.script = directory / "install"
        self.target = directory / "prefix" / f"{facts.name}-{facts.version}-{facts.content[:8]}"
        self.current = directory / "prefix" / "orders" / "current"
        shutil.copyfile(facts.archive, self.archive)
        self.script.write_text(facts.install_script)

    @property
    def command(self) -> list[str]:
        words = [self.script, self.archive, self.facts.sha256, self.target, self.current]
        return [*self.shell, *map(str, words)]

    def install(self) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command, capture_output=True, text=True, timeout=60, env=self.environment)

    def leftovers(self) -> list[str]:
        return [p.name for p in self.target.parent.rglob("*") if ".part." in p.name or ".new." in p.name]

    def server(self) -> Path:
        return self.current / self.facts.server


def said(binary: Path, *words: str) -> str:
    done = subprocess.run([binary, *words], capture_output=True, text=True, timeout=30, env=PLAIN)
    return done.stdout + done.stderr


def digest(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


@pytest.fixture
def site(small: Path, tmp_path: Path) -> Site:
    return Site(tmp_path, facts_of(small))


def test_the_default_bundle_holds_a_server_with_tls_its_client_and_their_licences(small: Path, site: Site) -> None:
    with tarfile.open(small) as tar:
        files = {info.name: tar.extractfile(info).read() for info in tar if info.isreg()}  # type: ignore[union-attr]
    listed = json.loads(files.pop("manifest.json"))
    assert {f["path"]: f["sha256"] for f in listed["files"]} == {
        path: hashlib.sha256(data).hexdigest() for path, data in files.items()
    }
    assert b"BSD-3-clause" in files["licences/valkey-tools.copyright"]
    assert b"Apache-2.0" in files["licences/libssl3t64.copyright"]
    assert (listed["product"], listed["arch"], listed["tls"]) == ("valkey", platform.machine(), True)
    assert listed["version"].startswith("9.1.")
    assert site.install().returncode == 0
    assert said(site.current / "bin/valkey-cli", "--version").startswith("valkey-cli 9.1.")


def test_an_installation_without_an_engine_says_how_to_get_one(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("shardwright.platforms.hosts.bundle.lookup.ENGINE", tmp_path / "none")
    with pytest.raises(ApplyError, match="bundle-not-included") as caught:
        facts_for(EngineChoice(Product.BUNDLED, "any"))
    assert "shardwright bundle build" in caught.value.hint


def test_a_spec_gets_the_default_bundle_if_its_version_fits(small: Path) -> None:
    facts = facts_for(EngineChoice(Product.BUNDLED, ">=9,<10"))
    assert facts.sha256 == digest(Path(facts.archive))
    assert facts_for(EngineChoice(Product.BUNDLED, "any", bundle=str(small))).archive == str(small)
    with pytest.raises(SpecError, match="bundle-version"):
        facts_for(EngineChoice(Product.BUNDLED, "8.1"))


def test_installing_puts_a_running_server_under_the_link(site: Site) -> None:
    done = site.install()
    assert (done.returncode, done.stdout) == (0, f"installed {site.target}\n"), done.stderr
    assert os.readlink(site.current) == str(site.target)
    assert f"v={site.facts.version} " in said(site.server(), "--version")
    assert (
        "Valkey" in said(site.current / "bin/valkey-check-rdb", "--version")
        or (site.current / "bin/valkey-check-rdb").is_symlink()
    )
    assert site.leftovers() == []


def test_installing_again_changes_nothing(site: Site) -> None:
    site.install()
    before = {p: (p.lstat().st_ino, p.lstat().st_mtime_ns) for p in site.target.parent.rglob("*")}
    done = site.install()
    assert (done.returncode, done.stdout) == (0, f"unchanged {site.target}\n"), done.stderr
    assert {p: (p.lstat().st_ino, p.lstat().st_mtime_ns) for p in site.target.parent.rglob("*")} == before


def test_a_damaged_installation_is_replaced(site: Site) -> None:
    site.install()
    server = site.target / site.facts.server
    whole = digest(server)
    data = bytearray(server.read_bytes())
    data[len(data) // 2] ^= 1
    server.write_bytes(data)
    assert site.install().stdout == f"installed {site.target}\n"
    assert digest(server) == whole
    assert [p.name for p in site.target.parent.iterdir() if "damaged" in p.name] == []


@pytest.mark.long
@pytest.mark.parametrize("before", ["tar", "mv"])
def test_an_installation_that_another_overtakes_leaves_its_files_in_place(
    site: Site, tmp_path: Path, before: str
) -> None:
    """That happens on hosts without `flock`, and among these tests. The other one may already use the files."""
    tools, seen = tmp_path / "tools", tmp_path / "inode"
    tools.mkdir()
    other = f"{shlex.join(site.command)} >/dev/null && stat -c %i {site.target} >{seen}"
    (tools / before).write_text(
        f'#!/bin/sh\nPATH={PLAIN["PATH"]}\n[ -e {seen} ] || {{ {other}; }}\nexec {before} "$@"\n'
    )
    (tools / before).chmod(0o755)
    site.environment = {**PLAIN, "PATH": f"{tools}:{PLAIN['PATH']}"}
    done = site.install()
    assert (done.returncode, done.stderr, site.leftovers()) == (0, "", [])
    assert site.target.stat().st_ino == int(seen.read_text())


def test_an_installation_that_cannot_be_moved_into_place_says_why(site, tmp_path):
    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "mv").write_text("#!/bin/sh\necho 'mv: Input/output error' >&2\nexit 1\n")
    (tools / "mv").chmod(0o755)
    site.environment = {**PLAIN, "PATH": f"{tools}:{PLAIN['PATH']}"}
    done = site.install()
    assert done.stderr == "[bundle-in-the-way] mv: Input/output error; hint: run again\n"
    assert (done.returncode, site.target.exists(), site.leftovers()) == (1, False, [])


def test_one_flipped_bit_on_the_way_is_refused_and_nothing_is_touched(site: Site) -> None:
    data = bytearray(site.archive.read_bytes())
    data[len(data) // 2] ^= 1
    site.archive.write_bytes(data)
    done = site.install()
    assert done.returncode == 1
    assert done.stderr.startswith("[bundle-hash]")
    assert site.facts.sha256 in done.stderr
    assert not site.target.exists()
    assert not site.current.is_symlink()


@pytest.mark.long
def test_a_bundle_that_needs_a_newer_libc_says_which_and_which_is_here(small: Path, tmp_path: Path) -> None:
    site = Site(tmp_path, altered(small, tmp_path, b"#!/nonexistent/loader\n", min_glibc="9.99"))
    done = site.install()
    assert done.returncode == 1
    assert done.stderr.startswith("[bundle-does-not-run]")
    assert "needs glibc 9.99 or newer, this host has " in done.stderr
    assert platform.libc_ver()[1] in done.stderr
    assert not site.current.is_symlink()
    assert site.leftovers() == []


@pytest.mark.long
def test_a_server_of_another_version_than_promised_is_refused(small: Path, tmp_path: Path) -> None:
    text = b"#!/bin/sh\necho 'Valkey server v=1.2.3 sha=0'\n"
    done = Site(tmp_path, altered(small, tmp_path, text, loader="", interpreters=())).install()
    assert done.returncode == 1
    assert done.stderr.startswith("[bundle-other-version]")
    assert "v=1.2.3" in done.stderr


@pytest.mark.long
def test_a_bundle_for_another_machine_is_refused(small: Path, tmp_path: Path) -> None:
    done = Site(tmp_path, altered(small, tmp_path, b"x", arch="riscv64")).install()
    assert done.stderr.startswith(f"[bundle-arch] the bundle is for riscv64, this host is {platform.machine()}")


def test_a_directory_where_the_link_should_be_is_refused(site: Site) -> None:
    site.current.mkdir(parents=True)
    done = site.install()
    assert done.stderr.startswith("[path-in-the-way]")
    assert site.current.is_dir()


def altered(small: Path, directory: Path, server: bytes, **changes: object) -> BundleFacts:
    """The small bundle with another file as the server, whole by its own manifest."""
    manifest = verify_bundle(small)
    with tarfile.open(small) as tar:
        contents = {f.path: tar.extractfile(f.path).read() for f in manifest.files}  # type: ignore[union-attr]
    contents["bin/valkey-server"] = server
    files = tuple(describe(path, data, 0o755) for path, data in sorted(contents.items()))
    changed = replace(manifest, files=files, **changes)  # type: ignore[arg-type]
    directory.mkdir(parents=True, exist_ok=True)
    write_bundle(changed, contents, directory / "altered.tar.gz")
    return facts_of(directory / "altered.tar.gz")


@pytest.mark.long
@pytest.mark.parametrize("name", ["with space", "deep/" * 20 + "x", "quote'and$dollar", "ünïcode"])
def test_odd_prefixes_work(small: Path, tmp_path: Path, name: str) -> None:
    site = Site(tmp_path / name, facts_of(small))
    done = site.install()
    assert done.returncode == 0, done.stderr
    assert f"v={site.facts.version} " in said(site.server(), "--version")
    assert site.install().stdout.startswith("unchanged ")


@pytest.mark.long
def test_a_host_with_busybox_alone_installs_it(debian: Path, tmp_path: Path) -> None:
    """Alpine's tools: the shell, tar, mv, dd, sha256sum ... of busybox, and nothing else on the path."""
    busybox = shutil.which("busybox")
    if busybox is None:
        pytest.skip("busybox is not installed")
    tools = tmp_path / "tools"
    tools.mkdir()
    subprocess.run([busybox, "--install", "-s", tools], check=True)
    site = Site(tmp_path / "with space", facts_of(debian), (str(tools / "sh"),), {"PATH": str(tools)})
    for expected in ("installed", "unchanged"):
        done = site.install()
        assert (done.returncode, done.stdout) == (0, f"{expected} {site.target}\n"), done.stderr
    site.current.unlink()
    site.current.symlink_to("/nonexistent")
    assert site.install().returncode == 0
    assert os.readlink(site.current) == str(site.target)
    assert site.leftovers() == []


def test_what_a_killed_run_of_another_version_left_is_removed(site: Site) -> None:
    gone = subprocess.Popen(["true"])
    gone.wait()
    for name in (f"valkey-1.0.0-aaaaaaaa.part.{gone.pid}", f"x.damaged.{gone.pid}"):
        (site.target.parent / name / "bin").mkdir(parents=True)
    living = site.target.parent / f"valkey-1.0.0-bbbbbbbb.part.{os.getpid()}"
    living.mkdir()
    assert site.install().returncode == 0
    assert site.leftovers() == [living.name]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: gives files to another user")
def test_root_does_not_run_a_version_that_another_user_has_put_there(site: Site) -> None:
    planted, witness = site.target / site.facts.server, site.directory / "witness"
    planted.parent.mkdir(parents=True)
    planted.write_text(f"#!/bin/sh\n: >'{witness}'\necho 'v={site.facts.version} '\n")
    planted.chmod(0o755)
    (site.target / "installed.sha256").write_bytes(subprocess.check_output(["sha256sum", planted]))
    shutil.chown(planted, "nobody")
    assert site.install().stdout == f"installed {site.target}\n"
    assert (witness.exists(), site.server().stat().st_uid) == (False, 0)


def kill_after(site: Site, seconds: float) -> bool:
    """Starts the installation and kills its whole group; false if it had ended before."""
    process = subprocess.Popen(
        site.command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
    )
    try:
        process.wait(seconds)
        return False
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait(10)
        return True


def check_whole_or_old(site: Site, old: Path) -> None:
    """At any instant: the link names something whole, and a target that is there is whole."""
    assert os.readlink(site.current) in (str(old), str(site.target))
    if site.target.exists():
        sums = subprocess.run(["sha256sum", "-c", "installed.sha256"], cwd=site.target, capture_output=True)
        assert sums.returncode == 0, sums.stdout
    assert said(site.server(), "--version") != ""


@pytest.mark.parametrize("kind", ["small", "debian"])
@pytest.mark.long
def test_killed_at_any_moment_the_link_is_old_or_new_and_the_next_run_ends_it(
    kind: str, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    facts = facts_of(request.getfixturevalue(kind))
    choose = random.Random(2026)
    measured = Site(tmp_path / "measured", facts)
    start = time.monotonic()
    assert measured.install().returncode == 0
    whole = time.monotonic() - start
    killed = 0
    for number in range(12):
        site = Site(tmp_path / str(number), facts)
        old = site.target.with_name("old")
        shutil.copytree(measured.target, old, symlinks=True)
        site.current.parent.mkdir(parents=True)
        site.current.symlink_to(old)
        for _ in range(3):
            killed += kill_after(site, choose.uniform(0, whole))
            check_whole_or_old(site, old)
        done = site.install()
        assert done.returncode == 0, done.stderr
        assert os.readlink(site.current) == str(site.target)
        assert site.leftovers() == []
        assert f"v={facts.version} " in said(site.server(), "--version")
        assert old.is_dir(), "the old version stays"
        shutil.rmtree(site.directory)
    assert killed, "every installation ended before it could be killed"


def test_a_debian_bundle_names_signers_packages_and_licences(debian: Path) -> None:
    manifest = verify_bundle(debian)
    assert (manifest.product, manifest.min_glibc, manifest.checked) == ("valkey", "any", True)
    assert manifest.tls
    assert manifest.systemd
    assert manifest.allocator.startswith("jemalloc")
    names = {p.name for p in manifest.packages}
    assert {"libc6", "valkey-tools"} <= names
    assert all(len(p.sha256) == 64 for p in manifest.packages)
    assert {f"licences/{n}.copyright" for n in names} == set(manifest.licences)
    assert all(s.release_sha256 and s.date and s.codename for s in manifest.signatures)
    if shutil.which("gpgv") or shutil.which("sqv"):
        assert all(len(print_) == 40 for s in manifest.signatures for print_ in s.fingerprints)
        assert all(s.fingerprints for s in manifest.signatures)
    assert {"bin/valkey-server", "bin/valkey-cli", "bin/valkey-benchmark"} <= {f.path for f in manifest.files}
    assert {"bin/valkey-check-rdb", "bin/valkey-check-aof"} <= dict(manifest.links).keys()


def libraries(pid: int) -> set[str]:
    return {
        line.split()[-1]
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines()
        if line.split()[-1].startswith("/") and (".so" in line)
    }


@pytest.fixture
def installed(debian: Path, tmp_path: Path) -> Site:
    site = Site(tmp_path, facts_of(debian))
    done = site.install()
    assert done.returncode == 0, done.stderr
    return site


@pytest.fixture
def process(installed: Site) -> Iterator[tuple[int, int]]:
    with block(1) as (port,):
        yield from running(installed, port)


def running(installed: Site, port: int) -> Iterator[tuple[int, int]]:
    words = [str(port), "--bind", "127.0.0.1", "--save", "", "--dir", str(installed.directory)]
    server = subprocess.Popen([installed.server(), "--port", *words], stdout=subprocess.DEVNULL, env=PLAIN)
    limit = time.monotonic() + 60
    while socket.socket().connect_ex(("127.0.0.1", port)) != 0:
        assert server.poll() is None
        assert time.monotonic() < limit
        time.sleep(0.02)
    yield server.pid, port
    server.terminate()
    server.wait(20)


def test_a_debian_bundles_server_uses_no_library_of_the_host(process: tuple[int, int], installed: Site) -> None:
    pid, port = process
    assert os.readlink(f"/proc/{pid}/exe") == str(installed.target / installed.facts.server)
    assert {os.path.dirname(p) for p in libraries(pid)} == {str(installed.target / "lib")}
    with redis.Redis(port=port, decode_responses=True) as client:
        client.set("k", "v")
        assert client.get("k") == "v"
        assert client.info("server")["valkey_version"] == installed.facts.version
    assert said(installed.current / "bin/valkey-cli", "-p", str(port), "get", "k") == "v\n"
    assert "rps" in said(installed.current / "bin/valkey-benchmark", "-p", str(port), "-n", "100", "-q", "-t", "get")


def test_a_debian_bundle_runs_where_there_is_no_libc_at_all(installed: Site) -> None:
    """In a root that has nothing but the bundle, as on a host of another libc."""
    if not may(MOUNT):
        pytest.skip("it needs a root that may mount, for a root directory of its own")
    root = installed.directory / "bare"
    inside = root / str(installed.target).lstrip("/")
    shutil.copytree(installed.target, inside, symlinks=True)
    (root / "proc").mkdir()
    steps = 'mount -t proc proc "$1/proc" && exec chroot "$1" "$2" --version'
    binary = str(installed.target / installed.facts.server)
    command = ["unshare", "--mount", "sh", "-c", steps, "sh", str(root), binary]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30)
    assert f"v={installed.facts.version} " in done.stdout, done.stderr


@pytest.mark.parametrize("kind", ["small", "debian"])
def test_an_image_holds_all_that_its_server_and_its_shell_need(
    kind: str, request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    if not may(MOUNT) or shutil.which("busybox") is None:
        pytest.skip("it needs a root that may mount, and busybox for the image's shell")
    bundle: Path = request.getfixturevalue(kind)
    built = build_image([bundle])
    assert build_image([bundle]).digest == built.digest
    (tmp_path / "image.tar").write_bytes(built.archive)
    blobs, root = tmp_path / "blobs/sha256", tmp_path / "root"
    subprocess.run(["tar", "-xf", "image.tar"], cwd=tmp_path, check=True)
    manifest = json.loads((blobs / built.digest.removeprefix("sha256:")).read_text())
    root.mkdir()
    layer = blobs / manifest["layers"][0]["digest"].removeprefix("sha256:")
    subprocess.run(["tar", "-xf", layer, "-C", root], check=True)
    (root / "proc").mkdir()
    steps = 'mount -t proc proc proc && PATH=/usr/local/bin:/bin:$PATH && exec chroot . sh -c "$1"'
    command = ["unshare", "--mount", "sh", "-c", steps, "sh", "valkey-server --version | sed 's/ .*//'"]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=30)
    assert done.stdout == "Valkey\n", done.stderr


@pytest.mark.covers("`bundle`")
def test_a_debian_bundle_speaks_tls(installed: Site) -> None:
    output = said(installed.server(), "--port", "0", "--tls-port", "21099", "--tls-cert-file", "/nonexistent")
    assert "Failed to load certificate" in output or "Failed to configure TLS" in output


def test_a_prefix_that_does_not_fit_is_refused(debian: Path, tmp_path: Path) -> None:
    site = Site(tmp_path / "/".join(["x" * 60] * 4), facts_of(debian))
    done = site.install()
    assert done.returncode == 1
    assert done.stderr.startswith("[bundle-prefix-long]")
    assert "at most 239 fit" in done.stderr
    assert not site.current.is_symlink()


@pytest.mark.long
def test_a_long_prefix_that_fits_works(debian: Path, tmp_path: Path) -> None:
    room = 200 - len(str(tmp_path)) - len("/prefix/valkey-8.1.1-00000000/lib/ld-linux-x86-64.so.2")
    site = Site(tmp_path / ("y" * room), facts_of(debian))
    assert site.install().returncode == 0
    assert f"v={site.facts.version} " in said(site.server(), "--version")


@pytest.mark.long
def test_the_same_packages_give_the_same_bundle(debian: Path, tmp_path: Path) -> None:
    expired = any(s.expired for s in verify_bundle(debian).signatures)
    again = build_bundle(tmp_path / "again.tar.gz", BuildRequest(allow_expired=expired))
    assert verify_bundle(again).content == verify_bundle(debian).content
    assert again.read_bytes() == debian.read_bytes()


@pytest.fixture
def archive_needed() -> None:
    if shutil.which("apt-get") is None:
        pytest.skip("apt-get is not installed")


@pytest.mark.usefixtures("archive_needed")
def test_packages_that_debians_keyring_does_not_vouch_for_are_refused(tmp_path: Path) -> None:
    """The machine's own mirror, but a keyring that holds no key."""
    keyring = tmp_path / "empty.gpg"
    keyring.touch()
    with pytest.raises(ApplyError) as caught:
        build_bundle(tmp_path, BuildRequest(suite="stable", keyring=keyring, allow_expired=True))
    if caught.value.code in ("bundle-no-mirror", "bundle-download"):
        pytest.skip(caught.value.message[:200])
    assert caught.value.code == "bundle-unsigned"
    assert list(tmp_path.glob("*.tar.gz")) == []


@pytest.mark.long
@pytest.mark.usefixtures("archive_needed")
def test_a_suite_that_is_not_there_and_a_version_that_is_not_there_are_named(debian: Path, tmp_path: Path) -> None:
    with pytest.raises(ApplyError, match="bundle-no-suite"):
        build_bundle(tmp_path, BuildRequest(suite="no-such-suite", allow_expired=True))
    with pytest.raises(ApplyError, match="bundle-no-version") as caught:
        build_bundle(tmp_path, BuildRequest(suite="stable", version="6.0", allow_expired=True))
    assert "stable has " in caught.value.message


class Tampering(BaseHTTPRequestHandler):
    """A mirror in the middle that changes the last byte of every package."""

    upstream = ""

    def do_GET(self) -> None:
        url = self.upstream + self.path.removeprefix("/debian")
        try:
            with urllib.request.urlopen(url, timeout=60) as answer:
                data = answer.read()
        except urllib.error.HTTPError as error:
            self.send_error(error.code)
            return
        if self.path.endswith(".deb"):
            data = data[:-1] + bytes([data[-1] ^ 1])
        self.send_response(200)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *args: object) -> None:
        """Silent."""


@pytest.mark.long
@pytest.mark.usefixtures("archive_needed", "debian")
def test_a_package_changed_on_the_way_is_refused(tmp_path: Path) -> None:
    Tampering.upstream = own_mirrors().main
    with ThreadingHTTPServer(("127.0.0.1", 0), Tampering) as mirror:
        threading.Thread(target=mirror.serve_forever, daemon=True).start()
        try:
            place = f"http://127.0.0.1:{mirror.server_port}/debian"
            with pytest.raises(ApplyError) as caught:
                build_bundle(tmp_path, BuildRequest(suite="stable", mirror=place, allow_expired=True))
        finally:
            mirror.shutdown()
    assert caught.value.code == "bundle-download"
    assert re.search("Hash Sum mismatch|unexpected size", caught.value.message)
    assert list(tmp_path.glob("*.tar.gz")) == []


@pytest.mark.long
def test_a_mirror_that_does_not_answer_is_named(tmp_path: Path) -> None:
    if shutil.which("apt-get") is None:
        pytest.skip("apt-get is not installed")
    with block(1) as (port,), pytest.raises(ApplyError, match="bundle-download") as caught:
        build_bundle(tmp_path, BuildRequest(suite="stable", mirror=f"http://127.0.0.1:{port}/debian"))
    assert f"127.0.0.1:{port}" in caught.value.message


def test_the_manifest_names_where_the_host_must_write_its_place(debian: Path) -> None:
    manifest: Manifest = verify_bundle(debian)
    with tarfile.open(debian) as tar:
        for place in manifest.interpreters:
            data = tar.extractfile(place.path).read()  # type: ignore[union-attr]
            assert data[place.offset :].startswith(b"/shardwright-writes-its-own-place-here/")
            assert data[place.offset + place.size - 1] == 0
    assert all(f"{p.offset} {p.size} {p.path}" in install_script(manifest) for p in manifest.interpreters)
