"""A user's project, and what can be seen in it from the outside.

`record.py` uses it with the code of a release, and the tests with today's. So it imports nothing of shardwright.
"""

import copy
import getpass
import os
import re
import subprocess
import sys
import tarfile
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
import yaml
from tests.kit.waiting import wait_for

HERE = Path(__file__).parent
BIN = Path(sys.executable).parent
PLACE = "/srv/project"
"""Where the releases wrote their projects."""
VERSIONS = sorted(path.name.removesuffix(".tar.gz") for path in HERE.glob("*.tar.gz"))
PASSWORD = "a-throw-away-password-for-fixtures"
KEYS = {f"key:{number}": f"value {number}" for number in range(100)}
ENGINE = "engine: {product: bundled, bundle: ../../engine.tar.gz}"
IMPORTED = {f"imported:{number}": f"{number:04}" * 25 for number in range(2000)}
"""The keys of the file whose import was interrupted."""
PATCH = "systemctl mask reboot.target"
"""The command of the interrupted reboot. It succeeds, and then the host refuses to go down."""
SINGLES = {"importing": 6, "taken": 7, "tally": 8, "rebuilt": 9}
"""Environments with one server, and how far its port is from the project's first."""

MAIN = """
from importlib.metadata import distribution
main = distribution("shardwright").entry_points["shardwright"].load()
"""


class Project:
    """A folder with deploy scripts and environments. The environment `name` has six servers on this machine."""

    def __init__(self, directory, version, **variables):
        self.directory = Path(directory)
        self.version = version
        first = 7400 + 10 * int(version.split(".")[1])
        self._choose(f"v{version.replace('.', '-')}", range(first, first + 6))
        kept = {name: os.environ[name] for name in ("PATH", "HOME", "USER", "XDG_CACHE_HOME") if name in os.environ}
        self.variables = {**kept, "LC_ALL": "C.UTF-8", "SHARDWRIGHT_PASSWORD": PASSWORD, **variables}

    def _choose(self, name, ports):
        self.name, self.ports = name, list(ports)
        self.environment = self.directory / "inventories" / name
        self.spec = self.environment / "cluster.yml"
        self.base = self.directory / ".shardwright" / name

    def other(self, name, ports=None):
        """The same project with another environment: one of `SINGLES`, or one with these ports."""
        other = copy.copy(self)
        other._choose(name, ports or [self.ports[0] + SINGLES[name]])
        return other

    def init(self, *options, more=""):
        """Let `init` write the environment. It gets our ports, engine and password, and the lines `more`."""
        self.shardwright("init", self.name, *options)
        text = re.sub(r"ports: \[.*\]", f"ports: {self.ports}", self.spec.read_text())
        text = re.sub(r"maxmemory: \w+", "maxmemory: 64mb", text).replace("engine: bundled", ENGINE)
        self.spec.write_text(text + "security: {password: {env: SHARDWRIGHT_PASSWORD}}\n" + more)

    def run(self, *words, exits=(0,), **variables):
        """Run a program in the project. `exits`: the exit codes that it may have."""
        done = subprocess.run(
            [str(word) for word in words],
            cwd=self.directory,
            env=self.variables | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert done.returncode in exits, f"{words}: exit {done.returncode}\n{done.stdout}\n{done.stderr}"
        return done

    def python(self, code, *words, exits=(0,)):
        return self.run(sys.executable, "-c", code, *words, exits=exits)

    def shardwright(self, *words, exits=(0,)):
        return self.python(f"{MAIN}main(prog_name='shardwright')", *words, exits=exits)

    def pyinfra(self, script, *data, exits=(0,)):
        flags = [word for pair in data for word in ("--data", pair)]
        inventory = f"inventories/{self.name}/inventory.py"
        target = f"deploy/{script}.py"
        if not (self.directory / target).exists():  # after 0.3.0, init writes only cluster.py
            target = f"shardwright.deploys.{script}"
        return self.run(BIN / "pyinfra", "-y", inventory, target, *flags, exits=exits)

    def client(self, kind=redis.RedisCluster, address="127.0.0.1"):
        ca = self.environment / "tls/ca.crt"
        tls = {"ssl": True, "ssl_ca_certs": str(ca)} if ca.exists() else {}
        return kind(address, self.ports[0], password=PASSWORD, decode_responses=True, socket_timeout=30, **tls)

    def keys(self, pattern):
        """Keys and values of an environment with one server."""
        with self.client(redis.Redis) as server:
            names = server.keys(pattern)
            return dict(zip(names, server.mget(names), strict=True))

    @contextmanager
    def old_server(self, program):
        """The server that the environment `taken` has replaced, as somebody starts it by hand."""
        home = self.directory / "old"
        options = ["--port", str(self.ports[0]), "--bind", "127.0.0.1", "--dir", home, "--requirepass", PASSWORD]
        with subprocess.Popen([program, home / "valkey.conf", *options], stdout=subprocess.DEVNULL) as process:
            try:
                wait_for(self._answers, "the old server answers")
                yield
            finally:
                process.terminate()

    def _answers(self):
        with suppress(redis.RedisError), self.client(redis.Redis) as server:
            return server.ping()
        return False

    def stop(self):
        service = self.base / "prefix" / self.name / "shardwright-service"
        if service.exists():
            self.run(service, "stop", "all")

    @contextmanager
    def edited(self):
        """A cluster.yml that differs from the running cluster: one setting more, and no replicas."""
        before = self.spec.read_text()
        spec = yaml.safe_load(before)
        spec["settings"] = spec.get("settings", {}) | {"maxmemory-samples": 9}
        self.spec.write_text(yaml.safe_dump(spec | {"replicas": 0}))
        try:
            yield
        finally:
            self.spec.write_text(before)

    def follow_the_changelog(self):
        """Run the changelog's commands that mend the imports of 0.1 and 0.2."""
        commands = re.findall(r"(?m)^ +(git grep -l.*\| xargs .*)", (HERE.parents[1] / "CHANGELOG.md").read_text())
        assert len(commands) == 2
        self.run("sh", "-ec", "\n".join(["git init -q", "git add '*.py'", *commands]))

    def set_image(self, folder):
        """Name a current image in the values of this folder, as an upgrade needs, and in the objects to compare with."""
        for path in (self.directory / folder).rglob("*.yaml"):
            path.write_text(path.read_text().replace(f"/shardwright:{self.version}", "/shardwright:current"))

    def render_chart(self, helm, out, values="helm/values.yaml"):
        """Let Helm render the chart for these values into the folder `out`. Returns the objects."""
        chart = self.shardwright("chart").stdout.strip()
        text = self.run(helm, "template", "cache", chart, "--namespace=redis", f"--values={values}").stdout
        (self.directory / out).mkdir()
        (self.directory / out / "objects.yaml").write_text(text)
        return objects(self.directory / out)

    def own_volume(self, manifests, volume, pod, exits=(0,)):
        """Run the check of a volume's mark from these manifests, as the pod `pod` in the namespace `redis`."""
        config_map = next(one for one in objects(manifests).values() if "pod.sh" in one.get("data", ()))
        pattern = r"^\w+_volume\(\) \{.*?^\}|^durable_write='.*?'$|^write_file\(\) .*?$"
        functions = re.findall(pattern, config_map["data"]["pod.sh"], re.MULTILINE | re.DOTALL)
        resolver = self.directory.parent / "resolv.conf"
        resolver.write_text("search redis.svc.cluster.local svc.cluster.local\n")
        script = "\n".join(functions).replace("/etc/resolv.conf", str(resolver))
        return self.run("sh", "-c", f'{script}\nown_volume "$1"', "sh", volume, exits=exits, HOSTNAME=pod, port="6379")


def since(version):
    """This release and the later ones."""
    return VERSIONS[VERSIONS.index(version) :]


def unpack(version, directory):
    """The project that a release wrote, with its file modes. Its servers' files get the new path and user."""
    with tarfile.open(HERE / f"{version}.tar.gz") as archive:
        archive.extraction_filter = lambda entry, _: entry
        archive.extractall(directory)
    project = Project(directory / "project", version)
    for pattern in ("*.conf", "*.give-back", "*.old-server"):
        for path in project.directory.glob(f".shardwright/*/config/*/{pattern}"):
            text = path.read_text().replace(PLACE, str(project.directory))
            path.write_text(text.replace("old_user='root'", f"old_user='{getpass.getuser()}'"))
    return project


def objects(directory):
    """The Kubernetes objects in a folder of manifests, by kind and name."""
    documents = [one for path in sorted(directory.glob("*.yaml")) for one in yaml.safe_load_all(path.read_text())]
    return {(one["kind"], one["metadata"]["name"]): one for one in documents}
