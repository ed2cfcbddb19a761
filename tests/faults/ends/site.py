"""A project with its deployment. Its subclasses know where the servers run, and how to crash them."""

from __future__ import annotations

import json
import os
import shutil
import sys
import time
from pathlib import Path

from tests.faults import engines
from tests.faults.checker import Unsettled
from tests.faults.deployment import Command
from tests.faults.ends.changes import Commit
from tests.faults.ends.ending import EFFECTS, LAST_EFFECT
from tests.faults.ends.members import Members
from tests.faults.power.servers import NAME, PASSWORD, patiently
from tests.faults.wire import TlsPlace

ROOT = Path(__file__).resolve().parents[3]
SECRETS = {name: f"the-secret-in-{name}-is-long" for name in ("NEXT_PASSWORD", "SHOP", "REPLICA")}
SECRETS |= {"CACHE_PASSWORD": PASSWORD, "SHARDWRIGHT_SOURCE_PASSWORD": PASSWORD}
SECURITY = {
    "first": {"password": "CACHE_PASSWORD"},
    "second": {"password": "NEXT_PASSWORD", "previous": "CACHE_PASSWORD"},
    "swapped": {"password": "CACHE_PASSWORD", "previous": "NEXT_PASSWORD"},
    "retired": {"password": "CACHE_PASSWORD", "retired": "NEXT_PASSWORD"},
}
USERS = {
    "shop": {"role": "app", "password": {"env": "SHOP"}},
    "replica": {"role": "replication", "password": {"env": "REPLICA"}},
}
TLS_OFFSET = 10
TLS = {"only": True, "beside": {"port_offset": TLS_OFFSET, "plain": True}}
TRIAL_START = """
for file in "$2"/*.conf; do
    grep -q '^appendonly' "$file" || continue
    words=$(timeout 60 "$1" "$file" --port 0 --tls-port 0 --cluster-enabled no \\
        --pidfile '' --logfile '' --supervised no --dir / 2>&1)
    case $words in *'not listen anywhere'*) ;; *) echo "$file: $(echo "$words" | tr '\\n' ' ')" ;; esac
done
"""
"""Prints the files in $2 that the program $1 rejects. Without a port, a server ends before it touches any data."""


class Site:
    """`source` has the package to run. `node_timeout` is the time after which a server counts as dead, in seconds.

    Attributes:
        commit: what the next command finds in the files. None if the next run needs a new deployment.
        history: the writes of earlier runs.
        usual: the settings of a server and of a Sentinel after the first deploy.
    """

    platform = ""
    crashes = ("process", "host", "outage")

    def __init__(self, directory, mode, source=ROOT / "src", node_timeout=5):
        self.directory, self.mode, self.source, self.node_timeout = directory, mode, source, node_timeout
        self.commit, self.history, self.usual = None, [], {}
        self.members = Members(self)
        self.command = self.import_source = None
        directory.mkdir(parents=True, exist_ok=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end_command()

    @property
    def shards(self):
        return 3 + self.commit.size if self.mode == "cluster" else 1

    @property
    def replicas(self):
        return {"cluster": 1, "sentinel": 2 + self.commit.size, "standalone": 0}[self.mode]

    def renew(self, commit=None):
        """Replace the deployment by a new one without data."""
        self.wipe()
        for name in ("reports", f"tls-{NAME}", "tmp", "backups"):
            shutil.rmtree(self.directory / name, ignore_errors=True)
        self.commit, self.history = commit or Commit(), []
        self.run("deploy")
        self.usual = {}
        for place in (*self.members.places[:1], *self.members.sentinels[:1]):
            self.usual |= patiently(lambda place=place: self.members.settings(place), 60)

    def spec(self):
        commit = self.commit
        settings = {"maxmemory-samples": commit.samples, "tcp-backlog": commit.backlog, "maxmemory": "256mb"}
        settings |= {"repl-diskless-sync-delay": 0, **commit.harmful}
        spec = {"name": NAME, "mode": self.mode, "engine": "valkey", "settings": settings}
        spec["persistence"] = {"aof": commit.aof, "save": ["3600 1"]}  # its default depends on `aof`
        spec["security"] = {field: {"env": name} for field, name in SECURITY[commit.password].items()}
        if commit.engine == "rebuilt":
            spec["engine"] = {"product": "bundled", "bundle": str(engines.rebuilt_bundle())}
        elif commit.engine == "bundled" or self.platform == "loopback":
            spec["engine"] = "bundled"
        if commit.users:
            spec["users"] = USERS
        if commit.tls in TLS:
            spec["tls"] = TLS[commit.tls]
        if self.mode == "cluster":
            spec["shards"] = self.shards
            settings["cluster-node-timeout"] = 1000 * self.node_timeout
        if self.mode == "sentinel":
            spec["replicas"] = self.replicas
            spec["sentinel"] = {"down_after": self.node_timeout, "failover_timeout": 2 * self.node_timeout}
        return spec

    def files(self):
        return {"cache.yml": json.dumps(self.spec(), indent=1)}

    def consents(self, verb):
        """Those that the edits need. None of them allows a loss of keys."""
        consents = ["shortens-durability"] if verb == "deploy" else []
        if verb == "deploy" and self.commit.size and self.platform != "loopback":  # there are only three machines
            consents.append("ends-fault-tolerance")
        if verb in ("deploy", "apply"):
            consents.append("locks-out-clients")  # a revert drops the password that clients never had
        if self.mode == "standalone" and verb in ("deploy", "restart", "reboot"):
            consents.append("restarts-without-replica")
        return consents

    def words(self, verb, options):
        return ["shardwright", verb, *options, "cache.yml", *(f"--allow={name}" for name in self.consents(verb))]

    def start(self, line, ending="kill", effect=0, pattern=""):
        """Write the files, and start a command. With the defaults, it runs to its end."""
        for name, text in self.files().items():
            (self.directory / name).write_text(text)
        for name in (EFFECTS, LAST_EFFECT):
            (self.directory / name).write_text("")
        (self.directory / "tmp").mkdir(exist_ok=True)
        backup = max(self.directory.glob(f"backups/{NAME}-*"), default="")
        verb, *options = line.format(source=f"redis://127.0.0.1:{self.import_source}", backup=backup).split()
        words = self.words(verb, options)
        environment = {
            "HOME": str(self.directory),
            "TMPDIR": str(self.directory / "tmp"),
            "XDG_CACHE_HOME": os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache")),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": f"{self.source}:{ROOT}",
            "PYTHONUNBUFFERED": "1",
            "LANG": "C.UTF-8",
        }
        self.note(f"$ {' '.join(words)}  # {self.commit}")
        program = [sys.executable, "-m", "tests.faults.ends.ending", ending, str(effect), pattern, self.platform]
        self.command = Command(self, [*program, *words], environment | SECRETS)
        return self.command

    def run(self, line):
        """Run a command that must succeed."""
        command = self.start(line)
        if code := command.wait():
            raise Unsettled(f"`{line}` exits with {code}: {last_words(command)}")
        self.find_members()

    def has_whole_backup(self):
        for manifest in self.directory.glob("backups/*/manifest.json"):
            shards = json.loads(manifest.read_text())["shards"]
            if all(manifest.with_name(shard["file"]).exists() for shard in shards):
                return True
        return False

    def end_command(self):
        if self.command and self.command.running:
            self.command.kill()
            self.command.wait()

    def find_members(self, *, keep=False):
        """Tell the clients where the commit has its servers. With `keep`, the earlier ones may still run, too."""
        members = self.members
        places, sentinels = self.places()
        if keep:
            members.places = list(dict.fromkeys([*members.places, *places]))
            members.most_replicas = max(members.most_replicas, self.replicas)
        else:
            members.places, members.sentinels, members.most_replicas = places, sentinels, self.replicas

    def place(self, address, port):
        return TlsPlace(address, port) if self.commit.tls == "only" else (address, port)

    def note(self, text):
        with (self.directory / "test.log").open("a") as log:
            print(time.strftime("%H:%M:%S"), text, file=log)

    def begin_run(self):
        """Forget what only adds up because runs follow each other within seconds."""

    def neighbours(self, place):
        """The servers and Sentinels that a crash of its host ends."""
        return [other for other in (*self.members.places, *self.members.sentinels) if other[0] == place[0]]


def last_words(command):
    """The output from its first error on."""
    lines = [line.strip() for line in command.lines]
    errors = [number for number, line in enumerate(lines) if line.lower().startswith("error")]
    return " | ".join(lines[errors[0] if errors else -8 :][:8])
