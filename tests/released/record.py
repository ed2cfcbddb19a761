"""Lets the code of a release write what it stores: VERSION.tar.gz, a user's project.

    .venv/bin/python -m tests.released.record 0.2.0

Needs the history of this repository, `age`, `helm`, `cc`, the exporter, and root: the release runs with a host name,
a /srv and a loopback of its own, so that the fixtures say nothing about your machine. What it leaves on hosts comes from a
lab host. Run it once for each release, and never edit what it wrote.
"""

import os
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import tomllib
from pathlib import Path

from tests.released import examples, marks, members, outage, seals
from tests.released.project import BIN, HERE, KEYS, PLACE, Project

from shardwright.platforms.hosts.bundle.lookup import default_bundle

RELEASES = {
    "0.1.0": "bb5b5082562b949aa9fc028f3f6926f01198d907",
    "0.2.0": "526399835cfaea53d3187dc819167c68c1c8e87b",
    "0.3.0": "32e7ae387960752d88c3a5e5a87d83532df0d790",
    "0.4.0": "15d84c56e20b99ce8c748154c1190041f9405601",
    "0.5.0": "02ac0f5118059e522b260d15a9ccc5a81c720da8",
    "0.6.0": "7508721643ad7c9457230ff3f1f93b99e210044c",
    "0.7.0": "94a7b985ade4c686f243c38c4267782eadf9a244",
}
EARLY = ("0.1.0", "0.2.0")
CODE = Path("/srv/release")
ISOLATE = 'hostname control && ip link set lo up && mount --bind "$0" /srv && mount -t tmpfs tmpfs /run && exec "$@"'

SMALL_BUNDLE = """
import importlib, pathlib, sys
archive, m = (importlib.import_module(f"{sys.argv[1]}.{name}") for name in ("archive", "manifest"))
contents = {"bin/valkey-server": b"no real server", "licences/valkey.copyright": b"no real licence"}
manifest = m.Manifest(
    "valkey", "valkey", "9.1.2", "x86_64", "any", "bin/valkey-server", "", True, False, "libc", False,
    files=tuple(archive.describe(path, data, 0o755) for path, data in contents.items()),
    links=(("bin/valkey-check-rdb", "valkey-server"),),
    interpreters=(m.Interpreter("bin/valkey-server", 3, 4),),
    packages=(m.SourcePackage("valkey-tools", "9.1.2-1", "1" * 64, "Debian forky"),),
    signatures=(m.Signature("testing", "forky", "2026-01-01", "2026-01-08", "2" * 64, "3" * 64, ("A" * 40,), True),),
    licences=("licences/valkey.copyright",),
)
archive.write_bundle(manifest, contents, pathlib.Path("bundle.tar.gz"))
pathlib.Path("bundle.directory").write_text(manifest.directory)
"""


def check_out(version, code=CODE):
    """Unpack and install the release. Returns the folder of its package."""
    code.mkdir()
    archive = subprocess.run(
        ["git", "archive", RELEASES[version]], cwd=HERE.parents[1], capture_output=True, check=True
    )
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=code, check=True)
    settings = tomllib.loads((code / "pyproject.toml").read_text())
    wheel = settings["tool"]["hatch"]["build"]["targets"]["wheel"]
    package = code / (wheel["packages"][0] if version in EARLY else "src/shardwright")
    metadata = package.with_name(f"shardwright-{version}.dist-info")
    metadata.mkdir()
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: shardwright\nVersion: {version}\n")
    entry = settings["project"]["scripts"]["shardwright"]
    (metadata / "entry_points.txt").write_text(f"[console_scripts]\nshardwright = {entry}\n")
    if version in EARLY:
        (package.parent / "hiredis.py").write_text("raise ImportError  # 0.1.0 and 0.2.0 fail beside it\n")
    for place in package.glob("platforms/hosts/bundle"):
        shutil.copy(default_bundle(), place / "engine.tar.gz")
    for path in package.glob("server/certificates.py"):  # valid from 2020 for 100 years, so that no test rots
        text = re.sub(r"(?m)^(CA|LEAF)_DAYS = \d+", r"\1_DAYS = 36500", path.read_text())
        path.write_text(text.replace("datetime.now(UTC)", "datetime(2020, 1, 1, tzinfo=UTC)"))
    return package


def write_project(project):
    project.init(more="tls: true\n" if any(CODE.glob("docs/**/tls.md")) else "")
    hosts = [word for n in (1, 2, 3) for word in ("--host", f"cache-{n}=192.0.2.{n}@zone-{n}")]
    project.shardwright("init", "fleet", "--engine", "valkey", *hosts)
    if not (project.directory / "deploy").exists():  # 0.1.0 was used from a checkout
        shutil.copytree(
            CODE / "deploy", project.directory / "deploy", ignore=shutil.ignore_patterns("shardwright*", "hiredis.py")
        )
        shutil.copy(CODE / "config.py", project.directory)
    shutil.copy(default_bundle(), project.directory / "engine.tar.gz")
    project.pyinfra("cluster")
    with project.client() as cluster:
        for key, value in KEYS.items():
            cluster.set(key, value)
        cluster.expireat("key:0", 4_102_444_800)
    if project.version != "0.1.0":
        project.shardwright("backup", project.name, "--to", "backups")
        project.run("age-keygen", "-o", "age.key")
        (project.directory / "age.pub").write_text(project.run("age-keygen", "-y", "age.key").stdout)
        project.shardwright("backup", project.name, "--to", "encrypted", "--recipients", "age.pub")
    if (CODE / "inventories/kubernetes").exists():
        shutil.copytree(CODE / "inventories/kubernetes", project.directory / "inventories/pods")
        project.shardwright("render", "pods", "--out", "manifests")
        volume = project.directory / "volume/6379"
        volume.mkdir(parents=True)
        project.own_volume(project.directory / "manifests", volume, "cache-shard-1-0")


def pack(project):
    def neutral(entry):
        path = Path(entry.name)
        if {"__pycache__", "prefix", "run", "log", "more"} & {*path.parts} or path.name == "engine.tar.gz":
            return None
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    with tarfile.open(HERE / f"{project.version}.tar.gz", "w:gz") as archive:
        archive.add(project.directory, "project", filter=neutral)


def record(version, host_files):
    package = check_out(version)
    for folder in (PLACE, "/srv/home"):
        Path(folder).mkdir()
    user = {"USER": "deploy", "HOME": "/srv/home", "XDG_CACHE_HOME": "/srv/home/.cache"}
    project = Project(PLACE, version, PYTHONPATH=str(package.parent), PATH=f"{BIN}:{os.defpath}", **user)
    assert project.python("import shardwright; print(shardwright.__file__)").stdout.startswith(str(CODE))
    old = version == "0.1.0"
    project.python(SMALL_BUNDLE, "shardwright.engines.bundle" if old else "shardwright.platforms.hosts.bundle")
    try:
        write_project(project)
        with project.edited():
            project.shardwright("plan", project.name, "--out", "plan.json", exits=(0, 4))
    finally:
        project.stop()
    if version not in EARLY:
        examples.write_all(project)
        shutil.copytree(host_files, project.directory / "host")
    if version not in (*EARLY, "0.3.0"):
        marks.write_all(project)
    if version not in (*EARLY, "0.3.0", "0.4.0"):
        outage.write_all(project)
    if version not in (*EARLY, "0.3.0", "0.4.0", "0.5.0"):
        members.write_all(project)
    if version not in (*EARLY, "0.3.0", "0.4.0", "0.5.0", "0.6.0"):
        seals.write_all(project)
    pack(project)


def record_host(version, scratch):
    """Returns a folder with the files that the release has left on a lab host."""
    package = check_out(version, scratch / "release")
    (scratch / "project").mkdir()
    examples.write_host(Project(scratch / "project", version, PYTHONPATH=str(package.parent)), scratch / "host")
    return scratch / "host"


def record_isolated(version, host_files):
    again = [sys.executable, "-m", "tests.released.record", version, "isolated", host_files]
    # On tmpfs, the guard would keep no copy of nodes.conf.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as disk:
        Path(disk).chmod(0o755)
        return subprocess.call(["unshare", "--uts", "--net", "--mount", "sh", "-c", ISOLATE, disk, *again])


if __name__ == "__main__":
    release = sys.argv[1]
    if sys.argv[2:3] == ["isolated"]:
        assert socket.gethostname() == "control"
        record(release, sys.argv[3])
    else:
        with tempfile.TemporaryDirectory() as folder:
            sys.exit(record_isolated(release, "" if release in EARLY else record_host(release, Path(folder))))
