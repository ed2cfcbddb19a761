"""The image of shardwright, unpacked and run without a container engine. test_releases.py runs it in pods."""

from __future__ import annotations

import json
import re
import shutil
import ssl
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.pods.tool_image import LAYERS
from tests.kit.privileges import CHROOT, needs_root
from tests.kit.projects.environments import ROOT, SHARDWRIGHT

from shardwright.frontends.cli import main

pytestmark = pytest.mark.skipif(not shutil.which("busybox"), reason="the image needs busybox")
OPENSSL = "/usr/bin/openssl"
PROJECT = {
    "inventories/shop/cluster.yml": 0o644,
    "inventories/shop/tls/ca.key": 0o600,
    "reports/last.json": 0o644,
    ".env": 0o644,
    "env/pyvenv.cfg": 0o644,
}


class Unpacked:
    """The files and settings of an image, and what its build wrote to stderr."""

    def __init__(self, archive: Path, root: Path, notes: str) -> None:
        self.root, self.notes = root, notes
        with tarfile.open(archive) as outer:

            def blob(descriptor):
                return outer.extractfile(f"blobs/{descriptor['digest'].replace(':', '/')}")

            manifest = json.load(blob(json.load(outer.extractfile("index.json"))["manifests"][0]))
            self.settings = json.load(blob(manifest["config"]))["config"]
            for layer in manifest["layers"]:
                subprocess.run(["tar", "-xpC", root], input=blob(layer).read(), check=True, timeout=300)
        self.variables = dict(line.split("=", 1) for line in self.settings["Env"])

    def run(self, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run a program as a user that the image does not know."""
        line = [shutil.which("chroot"), "--userspec=1000650000:0", self.root, *words]
        return subprocess.run(line, env=self.variables | variables, capture_output=True, text=True, timeout=120)


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory):
    project, root = tmp_path_factory.mktemp("project"), tmp_path_factory.mktemp("root")
    for path, mode in PROJECT.items():
        (project / path).parent.mkdir(parents=True, exist_ok=True)
        (project / path).touch()
        (project / path).chmod(mode)
    root.chmod(0o755)
    archive = project / "tool.tar"
    archive.write_text("of an earlier build")
    words = [SHARDWRIGHT, "image", "tool", "--out=tool.tar", "--project=.", f"--cache={LAYERS}"]
    words += ["--program=find", f"--program={OPENSSL}"]
    done = subprocess.run(words, cwd=project, capture_output=True, text=True, timeout=500)
    assert done.returncode == 0, done.stderr
    yield Unpacked(archive, root, done.stderr)
    archive.unlink()
    shutil.rmtree(root)


@needs_root(CHROOT)
def test_any_user_runs_it_without_compiling_a_module(image: Unpacked) -> None:
    done = image.run(*image.settings["Entrypoint"], "schema", PYTHONVERBOSE="1")
    assert "engine" in json.loads(done.stdout)["properties"], done.stderr[-2000:]
    loaded = re.findall(r"^# code object from '?(.*?)'?$", done.stderr, re.MULTILINE)
    assert len(loaded) > 100
    assert [file for file in loaded if not file.endswith(".pyc")] == []


@needs_root(CHROOT)
def test_it_has_the_pages_the_engine_of_drills_and_added_programs(image: Unpacked) -> None:
    assert "kind: Role" in image.run("shardwright", "explain", "kubernetes-role").stdout
    assert "GNU findutils" in image.run("find", "--version").stdout
    code = "import ssl, sys, kubernetes, websocket, pyinfra.api, paramiko, shardwright.app.backup_drill.drill"
    code += "; print(sys.version)"
    done = image.run("python3", "-c", code)
    assert done.stdout == f"{sys.version}\n", done.stderr
    assert [*image.root.rglob("engine.tar.gz")]


@needs_root(CHROOT)
def test_python_and_an_added_program_each_keep_their_own_openssl(image: Unpacked) -> None:
    done = image.run("python3", "-c", "import ssl; print(ssl.OPENSSL_VERSION)")
    assert done.stdout == f"{ssl.OPENSSL_VERSION}\n", done.stderr
    assert image.run("openssl", "version").stdout == subprocess.check_output(
        [OPENSSL, "version"], text=True, timeout=60
    )


def test_it_has_no_path_of_this_machine(image: Unpacked) -> None:
    paths = {f"{ROOT}/src", f"{sys.prefix}/lib", f"{sys.base_prefix}/lib"} - {"/usr/lib", "/usr/local/lib"}
    found = subprocess.run(["grep", "-rlF", "\n".join(paths), image.root], capture_output=True, text=True, timeout=300)
    assert (found.returncode, found.stdout) == (1, "")


def test_it_has_the_project_without_its_secrets(image: Unpacked) -> None:
    project = image.root / image.settings["WorkingDir"][1:]
    files = [str(path.relative_to(project)) for path in project.rglob("*") if path.is_file()]
    assert files == ["inventories/shop/cluster.yml"]
    assert image.notes.startswith("left out inventories/shop/tls/ca.key:")


@pytest.mark.parametrize(
    ("option", "code", "text"),
    [
        ("--name=shardwright:1", 2, "wanted registry, path and tag"),
        ("--name=registry.example.com/shardwright", 2, "wanted registry, path and tag"),
        ("--program=no-such-program", 5, "[image-source-missing]"),
        ("--out=/no/such/directory/tool.tar", 5, "[image-unwritable]"),
    ],
)
def test_wrong_options_are_refused(option: str, code: int, text: str, tmp_path: Path) -> None:
    done = CliRunner().invoke(main, ["image", "tool", f"--out={tmp_path}/tool.tar", f"--cache={LAYERS}", option])
    assert (done.exit_code, text in done.output, [*tmp_path.iterdir()]) == (code, True, []), done.output


def test_the_containerfile_copies_all_of_the_package_and_starts_it_in_the_same_way(image: Unpacked) -> None:
    text = (ROOT / "Containerfile").read_text()
    copied = [name for line in re.findall(r"^COPY (?!--)(.*) \S+$", text, re.MULTILINE) for name in line.split()]
    wheel = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    wanted = [*wheel["only-include"], *wheel["force-include"], "hatch_build.py", "requirements/engine.toml"]
    assert [name for name in copied if not (ROOT / name).exists()] == []
    assert [name for name in wanted if not any(Path(name).is_relative_to(one) for one in copied)] == []
    said = dict(re.findall(r"^(USER|WORKDIR|ENTRYPOINT) (.*)$", text, re.MULTILINE))
    ours = [image.settings[name] for name in ("User", "WorkingDir", "Entrypoint")]
    assert [said["USER"], said["WORKDIR"], json.loads(said["ENTRYPOINT"])] == ours
