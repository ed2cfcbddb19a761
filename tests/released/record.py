"""Lets the code of a release write its fixtures: VERSION.tar.gz (a user's project) and VERSION.json (public names).

    .venv/bin/python -m tests.released.record 0.2.0

Needs the history of this repository, `age`, `helm`, `cc`, and root: the release runs with a host name, a /srv and a
loopback of its own, so that the fixtures say nothing about your machine. What it leaves on hosts comes from a lab host.
Run it once for each release, and never edit what it wrote.
"""

import json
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

import yaml
from tests.released import examples, marks, members, outage
from tests.released.project import BIN, COLLECTION, HERE, KEYS, PLACE, Project, helm_values

from shardwright.platforms.hosts.bundle.lookup import default_bundle

RELEASES = {
    "0.1.0": "bb5b5082562b949aa9fc028f3f6926f01198d907",
    "0.2.0": "526399835cfaea53d3187dc819167c68c1c8e87b",
    "0.3.0": "32e7ae387960752d88c3a5e5a87d83532df0d790",
    "0.4.0": "15d84c56e20b99ce8c748154c1190041f9405601",
    "0.5.0": "02ac0f5118059e522b260d15a9ccc5a81c720da8",
    "0.6.0": "7508721643ad7c9457230ff3f1f93b99e210044c",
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


def write_project(project, commands):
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
    if "shardwright backup" in commands:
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


def imports():
    """What users' files import. The page on `shardwright.testing` is left out: that package is gone since 0.2.0."""
    patterns = (
        "*.md",
        "config.py",
        "docs/**/*.md",
        "docs/ci/*",
        "deploy/*.py",
        "inventories/*/*.py",
        "roles/*/tasks/*",
    )
    paths = [path for pattern in patterns for path in CODE.glob(pattern) if path.name != "testing-kit.md"]
    found = [one for path in paths for one in re.findall(r"from (shardwright\S*) import ([\w, ]+)", path.read_text())]
    return sorted({f"from {module} import {name.strip()}" for module, names in found for name in names.split(",")})


CONSENTS = "from shardwright.model.hazard_kind import HazardKind; print(*sorted(HazardKind))"


def constant(package, name):
    """The words of a set in the release's source."""
    source = "\n".join(path.read_text() for path in package.rglob("*.py"))
    return sorted(re.findall(r'"([\w-]+)"', re.search(rf"^{name} = frozenset\(\n.*?^\)", source, re.M | re.S)[0]))


def step_kinds(package):
    """The values of `kind` in plans. Up to 0.2.0, they were the names of classes."""
    union = re.search(r"^Step = \((.*?)\)", (package / "model/plan.py").read_text(), re.M | re.S)
    return sorted(re.findall(r"\w+", union[1]))


def later_names(project):
    """What releases offer since 0.3.0."""
    steps = "from shardwright.report.step_kinds import KINDS; print(*sorted(KINDS.values()))"
    return {
        "steps": project.python(steps).stdout.split(),
        "options": project.options(),
        "functions": project.functions(),
        "fact": project.fact(),
        "helm": helm_values(CODE / "charts/shardwright"),
    }


def data_names(project, package):
    if project.version in EARLY:
        return constant(package, "NAMES")
    return sorted({name for names in project.options().values() for name in names} - {"out"})  # no script saves a plan


def ansible_names(project):
    collection = CODE / "ansible_collections/shardwright/deploy"
    names = {"inventory": project.inventory(CODE), "plugins": {}, "playbooks": {}, "roles": {}}
    for kind, folder in (("module", "modules"), ("lookup", "lookup"), ("inventory", "inventory")):
        plugins = sorted(path.stem for path in collection.glob(f"plugins/{folder}/*.py"))
        names["plugins"][kind] = project.plugins(CODE, kind, plugins)
    for path in sorted(collection.glob("playbooks/*.yml")):
        names["playbooks"][f"{COLLECTION}.{path.stem}"] = project.tags(CODE, f"{COLLECTION}.{path.stem}")
    names["playbooks"]["roles/site.yml"] = project.tags(CODE, CODE / "roles/site.yml")
    for path in sorted(collection.glob("roles/*/meta/argument_specs.yml")):
        options = yaml.safe_load(path.read_text())["argument_specs"]["main"]["options"]
        results = re.findall(r"register: (\w+)", (path.parents[1] / "tasks/main.yml").read_text())
        names["roles"][path.parents[1].name] = sorted({*options, *results})
    return names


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
    codes = "from shardwright.report.codes import catalogue; print(*sorted(catalogue()))"
    if old:
        codes = "from shardwright.core.explaining import codes; print(*codes())"
    has_kinds = (package / "model/hazard_kind.py").exists()  # since the release after 0.3.0
    commands = project.commands()
    with_json = [c.removeprefix("shardwright ").removesuffix(" --json") for c in commands if c.endswith(" --json")]
    try:
        write_project(project, commands)
        names = {
            "imports": imports(),
            "commands": commands,
            "data": {name: project.refusal(name) for name in data_names(project, package)},
            "consents": project.python(CONSENTS).stdout.split() if has_kinds else constant(package, "CONSENTS"),
            "codes": project.python(codes).stdout.split(),
            "json": project.json_keys(with_json),
            "ansible": ansible_names(project),
            **({"steps": step_kinds(package)} if version in EARLY else later_names(project)),
        }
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
    (HERE / f"{version}.json").write_text(json.dumps(names, indent=1) + "\n")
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
