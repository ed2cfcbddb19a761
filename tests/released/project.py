"""A user's project, and what can be seen in it from the outside.

`record.py` uses it with the code of a release, and the tests with today's. So it imports nothing of shardwright.
"""

import copy
import getpass
import json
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
NAMED = sorted(path.stem for path in HERE.glob("*.json"))
"""The releases that also have a list of their public names."""
PASSWORD = "a-throw-away-password-for-fixtures"
KEYS = {f"key:{number}": f"value {number}" for number in range(100)}
COLLECTION = "shardwright.deploy"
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
TREE = """
import click, json

def names(command, path):
    yield path
    context = click.Context(command)
    arguments = [p for p in command.get_params(context) if isinstance(p, click.Argument)]
    yield from (f"{path} ARGUMENT{number + 1}" for number in range(len(arguments)))
    for option in command.get_params(context):
        for flag in (*option.opts, *option.secondary_opts) if isinstance(option, click.Option) else ():
            yield f"{path} {flag}" if option.is_flag or option.count else f"{path} {flag} VALUE"
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from names(command.get_command(context, name), f"{path} {name}")

print(json.dumps(sorted(names(main, "shardwright"))))
"""
FUNCTIONS = """
import importlib, inspect, json, sys

def arguments(function):
    for place, one in enumerate(inspect.signature(function).parameters.values()):
        if one.name == "self" or one.kind in (one.VAR_KEYWORD, one.VAR_POSITIONAL):
            continue
        if one.kind != one.POSITIONAL_ONLY:
            yield f"{one.name}="
        if one.kind != one.KEYWORD_ONLY:
            yield f"{one.name} at {place}"
        if one.default is not one.empty:
            yield f"{one.name} is optional"

def members(found):
    if inspect.isfunction(found):
        return list(arguments(found))
    if hasattr(found, "command"):  # a fact
        return list(arguments(found.command))
    return [f"{name}()" if callable(one) else name for name, one in inspect.getmembers(found) if name[0] != "_"]

modules = [importlib.import_module(f"shardwright.{name}") for name in ("deploys", "facts", "inventory")]
print(json.dumps({f"{m.__name__}.{name}": sorted(members(getattr(m, name))) for m in modules for name in m.__all__}))
"""
OPTIONS = """
import json
try:
    from shardwright.app.verbs import VERBS
    NAMES = {command: verb.options for command, verb in VERBS.items()}
except ImportError:  # up to 0.3.0
    from shardwright.app.request import NAMES
print(json.dumps({verb.value: sorted(names) for verb, names in NAMES.items()}))
"""

WRONG_DATA = {
    "allow": "cluster allow=nonsense",
    "apt_lock_wait": "cluster apt_lock_wait=soon",
    "bandwidth": "cluster bandwidth=fast",
    "boot_wait": "reboot boot_wait=soon",
    "confirm_data": "remove confirm_data=another",
    "confirm_drill": "drill confirm_drill=another",
    "copy_to": "backup to=more copy_to=nonsense:x",
    "cut_over": "import_data sources=missing.rdb cut_over=yes",
    "deep": "verify deep=perhaps",
    "delete_data": "remove delete_data=another",
    "drill": "drill confirm_drill={name} drill=nonsense",
    "drill_target": "drill confirm_drill={name} drill_target=nobody",
    "follow": "import_data sources=missing.rdb follow=60",
    "from_backup": "cluster from_backup=missing",
    "group": "backup to=more group=no-such-group",
    "identity": "restore from_backup=encrypted identity=missing",
    "if_needed": "reboot if_needed=perhaps",
    "into": "restore from_backup=backups into=nonsense",
    "keep": "prune keep=many",
    "keep_copies": "backup to=more keep_copies=many",
    "keys": "restore from_backup=backups into=new keys=key:*",
    "lift_fence": "import_data sources=missing.rdb lift_fence=yes",
    "partial": "backup to=more partial=perhaps",
    "plan": "cluster plan=missing",
    "primary": "cluster primary=nobody",
    "rebalance_primaries": "cluster rebalance_primaries=perhaps",
    "rebalance_replicas": "cluster rebalance_replicas=perhaps",
    "recipients": "backup to=more recipients=missing",
    "reports": "cluster reports=config.py/below",
    "restart": "cluster restart=perhaps",
    "resume": "backup to=more resume=perhaps",
    "run": "reboot run=",
    "run_wait": "reboot run_wait=soon",
    "sentinel_password_file": "import_data sources=missing.rdb sentinel_password_file=missing",
    "server": "backup to=more server=missing",
    "servers": "restart servers=nobody",
    "shard": "restore from_backup=backups into=new shard=shard-1",
    "signers": "restore from_backup=backups signers=missing",
    "signing_key": "backup to=more signing_key=missing",
    "source_ca": "import_data sources=missing.rdb source_ca=missing",
    "source_cert": "import_data sources=missing.rdb source_cert=missing",
    "source_key": "import_data sources=missing.rdb source_key=missing",
    "source_password_file": "import_data sources=missing.rdb source_password_file=missing",
    "sources": "import_data sources=missing.rdb",
    "start_over": "reboot start_over=perhaps",
    "to": "backup to=config.py/below",
    "via": "backup to=more via=nobody",
    "writers_stopped": "import_data sources=missing.rdb writers_stopped=yes",
}
"""For each name of ``--data``: a script and a wrong value. pyinfra accepts any name; a refusal shows that we read it."""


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
        dry = ["--dry"] if script == "reboot" else []  # the host is this machine
        return self.run(BIN / "pyinfra", "-y", *dry, inventory, target, *flags, exits=exits)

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
    def edited(self, replicas=0):
        """A cluster.yml that differs from the running cluster: one setting more, and by default no replicas."""
        before = self.spec.read_text()
        spec = yaml.safe_load(before)
        spec["settings"] = spec.get("settings", {}) | {"maxmemory-samples": 9}
        self.spec.write_text(yaml.safe_dump(spec | {"replicas": replicas}))
        try:
            yield
        finally:
            self.spec.write_text(before)

    def commands(self):
        """Verbs with their flags and arguments, from click's tree."""
        return json.loads(self.python(MAIN + TREE).stdout)

    def functions(self):
        """What users' Python may call, with its arguments; for `Result`, its attributes."""
        return json.loads(self.python(FUNCTIONS).stdout)

    def options(self):
        """The options of each verb. They are the names of ``--data`` that it takes."""
        return json.loads(self.python(OPTIONS).stdout)

    def fact(self):
        """The keys of the fact `Cluster`."""
        words = ("fact", "shardwright.facts.Cluster", f"cluster={self.name}", f"prefix={self.base}/prefix")
        done = self.run(BIN / "pyinfra", "@local", *words)
        said = done.stdout + done.stderr
        (value,) = json.JSONDecoder().raw_decode(said[said.index("{") :])[0].values()
        assert value["state"] == "healthy", value
        return sorted(set(key_paths(value)))

    def refusal(self, name):
        """The code of the error for a wrong value of this ``--data`` name."""
        script, *data = WRONG_DATA[name].format(name=self.name).split()
        done = self.pyinfra(script, *data, exits=(2, 3, 4, 5))
        return re.search(r"\[([a-z-]+)\]", done.stderr.partition("ERROR")[2])[1]

    def json_keys(self, commands):
        """The keys that these commands print with ``--json``, and those of the files that they write."""
        documents = {}
        for command in commands:
            words = {
                "backup list": ["backups"],
                "backup check": [path.parent for path in self.directory.glob("backups/*/manifest.json")],
                "bundle verify": ["bundle.tar.gz"],
                "ledger verify": [],
                "backup drill": [self.name, "--from", "backups"],
                "plan": [self.name, "--out", "plan.json"],
            }.get(command, [self.name])
            if command in ("plan", "drift"):
                # Drift has rows for replicas only if the spec asks for some.
                with self.edited(replicas=1 if command == "drift" else 0):
                    done = self.shardwright(*command.split(), *words, "--json", exits=(0, 1, 4))
            else:
                done = self.shardwright(*command.split(), *words, "--json")
            lines = done.stdout.splitlines()
            documents[command] = [*map(json.loads, lines)] if command == "logs" else json.loads(done.stdout)
        documents["plan.json"] = json.loads((self.directory / "plan.json").read_text()) | {"basis": None}
        lines = (self.directory / "reports/ledger.jsonl").read_text().splitlines()
        documents["ledger.jsonl"] = [json.loads(line) for line in lines]
        return {name: sorted(set(key_paths(document))) for name, document in documents.items()}

    def ansible(self, root, program, *words):
        variables = {"ANSIBLE_COLLECTIONS_PATH": str(root), "ANSIBLE_HOME": str(self.directory.parent / "ansible")}
        return self.run(BIN / program, *words, ANSIBLE_INVENTORY_ENABLED=f"{COLLECTION}.spec", **variables).stdout

    def plugins(self, root, kind, names):
        """The options and results of these plugins, as `ansible-doc` finds them."""
        text = self.ansible(root, "ansible-doc", "--json", "-t", kind, *(f"{COLLECTION}.{name}" for name in names))
        found = {}
        for name, page in json.loads(text).items():
            results = [f"returns {result}" for result in page["return"] or ()]
            found[name.removeprefix(f"{COLLECTION}.")] = sorted([*_options(page["doc"]["options"]), *results])
        return found

    def tags(self, root, playbook):
        text = self.ansible(root, "ansible-playbook", "-i", "inventories/fleet/cluster.yml", "--list-tags", playbook)
        return sorted({tag for line in re.findall(r"TAGS: \[(.*)\]", text) for tag in re.findall(r"[\w-]+", line)})

    def inventory(self, root):
        """The groups and variables that the inventory plugin makes of a cluster.yml."""
        listing = json.loads(self.ansible(root, "ansible-inventory", "-i", "inventories/fleet/cluster.yml", "--list"))
        variables = {name for host in listing.pop("_meta")["hostvars"].values() for name in host}
        return sorted([*(f"group {name}" for name in listing), *(f"variable {name}" for name in variables)])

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


def released(version):
    """The public names of a release."""
    return json.loads((HERE / f"{version}.json").read_text())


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


def _options(options):
    for name, option in options.items():
        for word in (name, *option.get("aliases", ())):
            yield f"option {word}"
            yield from (f"option {word}={choice}" for choice in option.get("choices", ()))


def key_paths(value, path=""):
    """All keys of a JSON value, such as ``.shards[].name``."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield f"{path}.{key}"
            yield from key_paths(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from key_paths(inner, f"{path}[]")


def helm_values(chart):
    """The values that a chart's schema names, such as ``.cluster.shards``, and their choices."""
    schema = json.loads((chart / "values.schema.json").read_text())

    def names(node, path):
        if not isinstance(node, dict):
            return
        if "$ref" in node:
            yield from names(schema["$defs"][node["$ref"].rpartition("/")[2]], path)
        yield from (f"{path}={json.dumps(choice)}" for choice in node.get("enum", ()))
        for name, inner in node.get("properties", {}).items():
            yield f"{path}.{name}"
            yield from names(inner, f"{path}.{name}")
        yield from names(node.get("items"), f"{path}[]")
        yield from names(node.get("additionalProperties"), f"{path}.*")
        for inner in (*node.get("anyOf", ()), *node.get("oneOf", ()), *node.get("allOf", ())):
            yield from names(inner, path)

    return sorted(set(names(schema, "")))


def objects(directory):
    """The Kubernetes objects in a folder of manifests, by kind and name."""
    documents = [one for path in sorted(directory.glob("*.yaml")) for one in yaml.safe_load_all(path.read_text())]
    return {(one["kind"], one["metadata"]["name"]): one for one in documents}
