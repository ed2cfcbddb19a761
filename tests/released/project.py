"""A user's project, and what can be seen in it from the outside.

`record.py` uses it with the code of a release, and the tests with today's. So it imports nothing of shardwright.
"""

import json
import os
import re
import subprocess
import sys
import tarfile
from contextlib import contextmanager
from pathlib import Path

import redis
import yaml

HERE = Path(__file__).parent
BIN = Path(sys.executable).parent
PLACE = "/srv/project"
"""Where the releases wrote their projects."""
VERSIONS = sorted(path.stem for path in HERE.glob("*.json"))
PASSWORD = "a-throw-away-password-for-fixtures"
KEYS = {f"key:{number}": f"value {number}" for number in range(100)}
COLLECTION = "shardwright.deploy"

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

WRONG_DATA = {
    "allow": "cluster allow=nonsense",
    "apt_lock_wait": "cluster apt_lock_wait=soon",
    "bandwidth": "cluster bandwidth=fast",
    "confirm_data": "remove confirm_data=another",
    "confirm_drill": "drill confirm_drill=another",
    "copy_to": "backup to=more copy_to=nonsense:x",
    "drill": "drill confirm_drill={name} drill=nonsense",
    "drill_target": "drill confirm_drill={name} drill_target=nobody",
    "from_backup": "cluster from_backup=missing",
    "group": "backup to=more group=no-such-group",
    "identity": "restore from_backup=encrypted identity=missing",
    "keep": "prune keep=many",
    "plan": "cluster plan=missing",
    "primary": "cluster primary=nobody",
    "rebalance_primaries": "cluster rebalance_primaries=perhaps",
    "recipients": "backup to=more recipients=missing",
    "reports": "cluster reports=config.py/below",
    "restart": "cluster restart=perhaps",
    "resume": "backup to=more resume=perhaps",
    "server": "backup to=more server=missing",
    "signers": "restore from_backup=backups signers=missing",
    "signing_key": "backup to=more signing_key=missing",
    "to": "backup to=config.py/below",
    "via": "backup to=more via=nobody",
}
"""For each name of ``--data``: a script and a wrong value. pyinfra accepts any name; a refusal shows that we read it."""


class Project:
    """A folder with deploy scripts and environments. The environment `name` has six servers on this machine."""

    def __init__(self, directory, version, **variables):
        self.directory = Path(directory)
        self.version = version
        self.name = f"v{version.replace('.', '-')}"
        first = 7400 + 10 * int(version.split(".")[1])
        self.ports = list(range(first, first + 6))
        self.environment = self.directory / "inventories" / self.name
        self.spec = self.environment / "cluster.yml"
        self.base = self.directory / ".shardwright" / self.name
        kept = {name: os.environ[name] for name in ("PATH", "HOME", "USER", "XDG_CACHE_HOME") if name in os.environ}
        self.variables = {**kept, "LC_ALL": "C.UTF-8", "SHARDWRIGHT_PASSWORD": PASSWORD, **variables}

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
        return self.run(BIN / "pyinfra", "-y", inventory, f"deploy/{script}.py", *flags, exits=exits)

    def client(self, kind=redis.RedisCluster):
        ca = self.environment / "tls/ca.crt"
        tls = {"ssl": True, "ssl_ca_certs": str(ca)} if ca.exists() else {}
        return kind("127.0.0.1", self.ports[0], password=PASSWORD, decode_responses=True, socket_timeout=30, **tls)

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

    def commands(self):
        """Verbs with their flags and arguments, from click's tree."""
        return json.loads(self.python(MAIN + TREE).stdout)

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
                "backup drill": [self.name, "--from", "backups"],
                "plan": [self.name, "--out", "plan.json"],
            }.get(command, [self.name])
            if command in ("plan", "drift"):
                with self.edited():
                    done = self.shardwright(*command.split(), *words, "--json", exits=(0, 1, 4))
            else:
                done = self.shardwright(*command.split(), *words, "--json")
            documents[command] = json.loads(done.stdout)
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

    def own_volume(self, manifests, volume, pod, exits=(0,)):
        """Run the check of a volume's mark from these manifests, as the pod `pod` in the namespace `redis`."""
        config_map = next(one for one in objects(manifests).values() if "pod.sh" in one.get("data", ()))
        functions = re.findall(r"^\w+_volume\(\) \{.*?^\}", config_map["data"]["pod.sh"], re.MULTILINE | re.DOTALL)
        resolver = self.directory.parent / "resolv.conf"
        resolver.write_text("search redis.svc.cluster.local svc.cluster.local\n")
        script = "\n".join(functions).replace("/etc/resolv.conf", str(resolver))
        return self.run("sh", "-c", f'{script}\nown_volume "$1"', "sh", volume, exits=exits, HOSTNAME=pod, port="6379")


def released(version):
    """The public names of a release."""
    return json.loads((HERE / f"{version}.json").read_text())


def unpack(version, directory):
    """The project that a release wrote, with its file modes. Its servers' configuration gets the new path."""
    with tarfile.open(HERE / f"{version}.tar.gz") as archive:
        archive.extraction_filter = lambda entry, _: entry
        archive.extractall(directory)
    project = Project(directory / "project", version)
    for path in project.base.glob("config/*/*.conf"):
        path.write_text(path.read_text().replace(PLACE, str(project.directory)))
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


def objects(directory):
    """The Kubernetes objects in a folder of manifests, by kind and name."""
    documents = [one for path in sorted(directory.glob("*.yaml")) for one in yaml.safe_load_all(path.read_text())]
    return {(one["kind"], one["metadata"]["name"]): one for one in documents}
