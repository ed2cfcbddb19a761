"""The build hook gets each package of the bundled engine from an archive that has it, and takes no other file for it."""

from __future__ import annotations

import base64
import hashlib
import importlib.util
import os
import shutil
import subprocess
import sys
import threading
import zipfile
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import ModuleType

import pytest
from tests.kit.projects.environments import ROOT

NAME, CONTENT = "pool/main/v/valkey/valkey-tools_9.1.2-1_amd64.deb", b"a package"


@pytest.fixture
def hook() -> ModuleType:
    spec = importlib.util.spec_from_file_location("hatch_build", ROOT / "hatch_build.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture
def archives(tmp_path: Path, hook: ModuleType, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A mirror that has nothing, and an archive of everything, by date."""
    kept = tmp_path / "20261030" / NAME
    kept.parent.mkdir(parents=True)
    kept.write_bytes(CONTENT)
    handler = partial(SimpleHTTPRequestHandler, directory=str(tmp_path))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        place = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setattr(hook, "ARCHIVES", (f"{place}/mirror", f"{place}/{{snapshot}}"))
        yield kept
        server.shutdown()


def locked(hook: ModuleType, directory: Path) -> object:
    lock = {
        "suite": "forky",
        "snapshot": "20261030",
        "packages": {"x86_64": {NAME: hashlib.sha256(CONTENT).hexdigest()}},
    }
    return hook.LockedPackages(lock, "x86_64", directory, hook.ARCHIVES)


def test_a_package_that_the_mirror_dropped_comes_from_the_snapshot(
    hook: ModuleType, archives: Path, tmp_path: Path
) -> None:
    (path,) = locked(hook, tmp_path).download("valkey-tools", "libnot-locked")  # type: ignore[attr-defined]
    assert (path.name, path.read_bytes()) == (Path(NAME).name, CONTENT)


def test_another_file_under_the_same_name_ends_the_build(hook: ModuleType, archives: Path, tmp_path: Path) -> None:
    archives.write_bytes(b"another")
    with pytest.raises(OSError, match=r"mirror: HTTP Error 404.*20261030: sha256 ") as refused:
        locked(hook, tmp_path).download("valkey-tools")  # type: ignore[attr-defined]
    assert NAME in str(refused.value)
    assert not list(tmp_path.glob("*.deb"))


def test_a_mirror_gets_its_password_and_no_message_shows_it(hook, tmp_path: Path) -> None:
    class Guarded(SimpleHTTPRequestHandler):
        def do_GET(self) -> None:
            known = self.headers["Authorization"] == f"Basic {base64.b64encode(b'ops:s3/cret').decode()}"
            self.send_response(200 if known else 401)
            self.end_headers()
            self.wfile.write(CONTENT)

    with ThreadingHTTPServer(("127.0.0.1", 0), Guarded) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        hook.ARCHIVES = (f"http://ops:s3%2Fcret@127.0.0.1:{server.server_port}/debian/",)
        assert locked(hook, tmp_path).download("valkey-tools")[0].read_bytes() == CONTENT
        hook.ARCHIVES = (f"http://ops:wr0ng@127.0.0.1:{server.server_port}",)
        with pytest.raises(OSError, match="401") as refused:
            locked(hook, tmp_path).download("valkey-tools")
        server.shutdown()
    assert "wr0ng" not in str(refused.value)


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A fresh one: without an engine."""
    place = tmp_path_factory.mktemp("fresh") / "checkout"
    left_out = shutil.ignore_patterns("engine.tar.gz", "__pycache__", ".git", ".venv", ".*_cache", ".hypothesis")

    def ignored(directory: str, names: list[str]) -> set[str]:
        return left_out(directory, names) | ({"build", "tests", "reports"} if Path(directory) == ROOT else set())

    return shutil.copytree(ROOT, place, ignore=ignored, ignore_dangling_symlinks=True)


def build_offline(checkout: Path, output: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """All requests go to a proxy of this test, which refuses them."""
    with ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as proxy:  # it knows no CONNECT
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        env = {"PATH": os.defpath, "https_proxy": f"http://127.0.0.1:{proxy.server_port}", **variables}
        line = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(output)]
        done = subprocess.run(line, cwd=checkout, env=env, capture_output=True, text=True, timeout=120, check=False)
        proxy.shutdown()
    assert "Traceback" not in done.stderr
    return done


def test_without_a_route_to_debian_the_package_has_no_engine_and_says_so(checkout: Path, tmp_path: Path) -> None:
    done = build_offline(checkout, tmp_path)
    assert (done.returncode, "WITHOUT its bundled engine" in done.stderr) == (0, True), done.stderr
    (wheel,) = tmp_path.glob("*-py3-none-any.whl")
    zipfile.ZipFile(wheel).extractall(tmp_path / "site")

    def shardwright(*words: str) -> subprocess.CompletedProcess[str]:
        line = [Path(sys.executable).with_name("shardwright"), *words]
        env = {"PATH": os.defpath, "PYTHONPATH": str(tmp_path / "site")}
        return subprocess.run(line, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120, check=False)

    assert "no bundled engine" in shardwright("init", "engineless").stderr
    refused = shardwright("deploy", "engineless")
    assert (refused.returncode, "[bundle-not-included]" in refused.stderr) == (5, True), refused.stderr


@pytest.mark.parametrize(
    ("variable", "value", "words"),
    [
        ("SHARDWRIGHT_DEBIAN_MIRROR", "file:///no/mirror", "file:///no/mirror: "),
        ("SHARDWRIGHT_ENGINE_ARCH", "aarch64", "_arm64.deb"),
        ("SHARDWRIGHT_ENGINE_ARCH", "amd64", "wanted one of x86_64, aarch64, none"),
    ],
)
def test_an_engine_that_was_asked_for_is_never_left_out(checkout, tmp_path, variable, value, words) -> None:
    done = build_offline(checkout, tmp_path, **{variable: value})
    assert (done.returncode, words in done.stderr, list(tmp_path.iterdir())) == (1, True, []), done.stderr
