"""What a release publishes works without the checkout."""

from __future__ import annotations

import json
import os
import platform
import re
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest
import redis
import yaml
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from scripts.releasing import debian
from tests.kit.lab.common import install_missing
from tests.kit.pods.helm import HELM
from tests.kit.ports import block
from tests.kit.projects.certificates import Authority
from tests.kit.projects.environments import ROOT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(2400)]
EMULATOR = "qemu-aarch64-static"
DEPLOY = 'from shardwright.deploys import cluster\n\ncluster("cache.yml")\n'
SPEC = """
name: {name}
engine: bundled
service_manager: direct
spread: none
paths: {{prefix: {home}/prefix, config: {home}/config, data: {home}/data, run: {home}/run, log: {home}/log}}
hosts:
  - {{name: here, connect: "@local", address: 127.0.0.1, ports: {ports}}}
security: {{password: {{env: CACHE_PASSWORD}}}}
"""
PASSWORD = "hTq0-Zr7w.correct-horse"


def one(directory: Path, pattern: str) -> Path:
    (found,) = directory.glob(pattern)
    return found


def run(*words: object, **options: object) -> str:
    done = subprocess.run([*map(str, words)], stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def unpack_image(dist: Path, architecture: str, root: Path) -> None:
    install_missing({"skopeo": "skopeo"})
    layout = root.with_name(f"{root.name}-layers")
    archive = one(dist, "shardwright-image-*.tar")
    run("skopeo", f"--override-arch={architecture}", "copy", f"oci-archive:{archive}", f"dir:{layout}")
    root.mkdir()
    for layer in json.loads((layout / "manifest.json").read_text())["layers"]:
        run("tar", "-xf", layout / layer["digest"].removeprefix("sha256:"), cwd=root)


def test_each_file_has_its_checksum(dist: Path) -> None:
    checked = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=dist)
    assert sorted(checked.splitlines()) == sorted(f"{f.name}: OK" for f in dist.iterdir() if f.name != "SHA256SUMS")


@pytest.mark.parametrize("pattern", [f"*_{platform.machine()}.whl", "*.tar.gz"], ids=["wheel", "sdist"])
def test_the_main_job_runs_in_an_empty_folder(dist: Path, pattern: str, tmp_path: Path) -> None:
    run(sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv")
    run(sys.executable, "-m", "pip", "--python", tmp_path / "venv", "install", "--no-compile", one(dist, pattern))
    project = tmp_path / "project"
    project.mkdir()
    variables = {"HOME": str(tmp_path), "PATH": f"{tmp_path}/venv/bin:/usr/bin:/bin", "CACHE_PASSWORD": PASSWORD}
    there = {"cwd": project, "env": variables}
    with block(6) as ports:
        name = f"release-{ports[0]}"
        (project / "cache.yml").write_text(SPEC.format(name=name, home=tmp_path, ports=list(ports)))
        (project / "inventory.py").write_text('hosts = ["@local"]\n')
        (project / "deploy.py").write_text(DEPLOY)
        try:
            run("pyinfra", "-y", "inventory.py", "deploy.py", **there)
            with redis.RedisCluster("127.0.0.1", ports[0], password=PASSWORD) as client:
                client.mset_nonatomic({f"key-{n}": n for n in range(100)})
                assert client.dbsize(target_nodes=client.PRIMARIES) == 100
            roles = [redis.Redis("127.0.0.1", port, password=PASSWORD).role()[0] for port in ports]
            assert sorted(roles) == [b"master"] * 3 + [b"slave"] * 3
        finally:
            run("shardwright", "remove", "cache.yml", "--data", f"delete_data={name}", **there)


def test_the_engine_for_aarch64_starts(dist: Path, tmp_path: Path) -> None:
    install_missing({EMULATOR: "qemu-user-static"})
    with zipfile.ZipFile(one(dist, "*_aarch64.whl")) as wheel:
        (name,) = (name for name in wheel.namelist() if name.endswith("engine.tar.gz"))
        run("tar", "-xf", wheel.extract(name, tmp_path), cwd=tmp_path)
    loader, socket = one(tmp_path, "lib/ld-linux-aarch64*"), tmp_path / "socket"
    options = ("--port", "0", "--unixsocket", socket, "--save", "", "--ignore-warnings", "ARM64-COW-BUG")
    with subprocess.Popen([EMULATOR, loader, tmp_path / "bin/valkey-server", *options], cwd=tmp_path) as server:
        try:
            wait_for(socket.exists, "the server listens", limit=120)
            with redis.Redis(unix_socket_path=str(socket)) as client:
                assert (client.set("key", "value"), client.get("key")) == (True, b"value")
                assert client.info()["os"].endswith("aarch64")
        finally:
            server.kill()


def test_the_image_for_aarch64_runs_the_tool_and_its_programs(dist: Path, tmp_path: Path) -> None:
    install_missing({EMULATOR: "qemu-user-static"})
    root = tmp_path / "root"
    unpack_image(dist, "arm64", root)
    emulated = (EMULATOR, "-L", root)
    variables = {"PATH": os.environ["PATH"], "PYTHONHOME": f"{root}/usr", "PYTHONPATH": f"{root}/opt/shardwright"}
    python = (*emulated, root / "usr/bin/python3")
    assert "shards" in json.loads(run(*python, root / "usr/bin/shardwright", "schema", env=variables))["properties"]
    native = "import cryptography.x509, gevent, nacl.public, bcrypt, ssl, platform; print(platform.machine())"
    assert run(*python, "-c", native, env=variables) == "aarch64\n"
    assert run(*python, "--version", env=variables).startswith(f"Python {debian.PYTHON}.")
    for program, option in (("age", "--version"), ("restic", "version"), ("rclone", "version"), ("ssh", "-V")):
        run(*emulated, root / "usr/bin" / program, option)


def test_the_sbom_is_valid_and_has_what_is_in_the_image(dist: Path, tmp_path: Path) -> None:
    text = one(dist, "*.cdx.json").read_text()
    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(text) is None
    listed = {(re.sub(r"[-_.]", "-", part["name"]), part.get("version")) for part in json.loads(text)["components"]}
    root = tmp_path / "root"
    unpack_image(dist, "amd64", root)
    files = [*root.glob("opt/shardwright/*.dist-info/METADATA"), *root.glob("var/lib/dpkg/status.d/*")]
    texts = [file.read_text() for file in files]
    found = {(re.search(r"(?m)^(?:Name|Package): (.*)", t)[1], re.search(r"(?m)^Version: (.*)", t)[1]) for t in texts}
    found = {(re.sub(r"[-_.]", "-", name.lower()), version) for name, version in found if name != "shardwright"}
    assert len(found) > 50
    assert found - listed == set()
    assert "valkey-tools" in {name for name, _ in listed}


def test_the_workflow_pushes_the_image_that_the_chart_names(dist: Path, tmp_path: Path) -> None:
    """The step of the workflow, as written, against a registry on this machine. Only image.txt names another registry."""
    install_missing({"skopeo": "skopeo"})
    run("apt-get", "download", "docker-registry", cwd=tmp_path)  # installing it would start a service
    run("dpkg", "--extract", one(tmp_path, "*.deb"), tmp_path / "package")
    steps = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]["publish"]["steps"]
    (script,) = (step["run"] for step in steps if step.get("id") == "push")
    reference = (dist / "image.txt").read_text().strip()
    version, digest = re.fullmatch(r".*:(.*)@(.*)", reference).groups()
    with tarfile.open(one(dist, "shardwright-chart-*.tgz")) as chart:
        assert yaml.safe_load(chart.extractfile("shardwright/values.yaml"))["image"] == reference

    authority = Authority(tmp_path)
    certificate, key = authority.leaf("registry", "127.0.0.1")
    files = tmp_path / "files"
    files.mkdir()
    for file in dist.glob("shardwright-*"):
        (files / file.name).symlink_to(file)
    variables = {
        "HOME": str(tmp_path),
        "PATH": f"{Path(HELM).parent}:/usr/bin:/bin",
        "SSL_CERT_FILE": str(authority.cert),
    }
    variables |= {"TOKEN": PASSWORD, "GITHUB_ACTOR": "owner", "GITHUB_OUTPUT": str(tmp_path / "output")}
    with block(1) as (port,):
        repository = f"127.0.0.1:{port}/owner/shardwright"
        (files / "image.txt").write_text(f"{repository}:{version}@{digest}\n")
        (files / "SHA256SUMS").write_text(run("sh", "-c", "sha256sum *", cwd=files))
        listen = {"addr": f"127.0.0.1:{port}", "tls": {"certificate": str(certificate), "key": str(key)}}
        settings = {
            "version": 0.1,
            "storage": {"filesystem": {"rootdirectory": str(tmp_path / "stored")}},
            "http": listen,
        }
        (tmp_path / "registry.yml").write_text(yaml.safe_dump(settings))
        log = tmp_path / "registry.log"
        serve = [tmp_path / "package/usr/bin/docker-registry", "serve", tmp_path / "registry.yml"]
        with log.open("w") as output, subprocess.Popen(serve, stdout=output, stderr=output) as registry:
            try:
                wait_for(lambda: "listening on" in log.read_text(), "the registry listens", limit=60)
                run("bash", "-e", "-c", script, cwd=files, env=variables)
                index = json.loads(run("skopeo", "inspect", "--raw", f"docker://{repository}@{digest}", env=variables))
                values = run(HELM, "show", "values", f"oci://{repository}/charts/shardwright", env=variables)
            finally:
                registry.kill()
    assert [part["platform"]["architecture"] for part in index["manifests"]] == ["arm64", "amd64"]
    assert f"image: {reference}" in values.replace('"', "")
    outputs = dict(line.split("=") for line in (tmp_path / "output").read_text().splitlines())
    assert (outputs["repository"], outputs["version"], outputs["image"]) == (repository, version, digest)
    revisions = (
        tmp_path / "stored/docker/registry/v2/repositories/owner/shardwright/charts/shardwright/_manifests/revisions"
    )
    assert (revisions / outputs["chart"].replace(":", "/")).is_dir()
