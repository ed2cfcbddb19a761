"""`Site`: where a life plays. The user and the judge know only its command lines, connections, files and faults."""

from __future__ import annotations

import json
import re
import shutil
import threading
import time
from abc import ABC, abstractmethod
from contextlib import contextmanager
from dataclasses import dataclass
from typing import ClassVar, NamedTuple

from tests.faults.lives.events import FAULTS, VERBS
from tests.faults.lives.excuses import WARNINGS
from tests.faults.lives.spec import Spec, secret

FILE, TLS_FOLDER = "cache.yml", "tls-cache"
SENTINEL_OFFSET = 20_000
TRAITS = {
    "real": "real servers and scripts: all types of keys, functions, TTLs, backups, and the checks of hosts",
    "engines": "all engines of `UPGRADES`",
    "sidecars": "exporters and haproxy",
    "hosts": "several hosts, which may leave or be in zones",
    "pods": "the section `kubernetes`, and a reconciler that repairs while a refused commit stays",
    "secrets": "passwords in Secrets, whose changes the reconciler takes through a rotation",
    "unread-nodes": "nobody has the right to read nodes",
    "reboots": "the verb `reboot`",
    "apply": "commits that `apply` carries out",
    "kills": "runs that are killed after an effect",
    "clones": "runs from a fresh clone",
}


class Place(NamedTuple):
    """A server or Sentinel: its name in the output of a run, and its port without TLS."""

    name: str
    host: str
    port: int


@dataclass(frozen=True)
class Call:
    """The arguments of `shardwright`, and the spec in its file. See `Step` for the rest."""

    words: tuple[str, ...]
    spec: Spec
    allow: tuple[str, ...] = ()
    by: str = ""
    clone: str = ""
    killed_at: int = 0

    @property
    def arguments(self):
        return [*self.words, *(f"--allow={name}" for name in self.allow)]


@dataclass(frozen=True)
class Outcome:
    """How a call ended. `exit` is None if it was killed. `report` is the JSON report, if it has written one."""

    exit: int | None
    stdout: str = ""
    stderr: str = ""
    report: dict | None = None

    @property
    def error(self):
        """The text of the error that has ended it; empty if there is none."""
        if self.report:
            return self.report["run"]["error"] or ""
        return self.stderr.partition("ERROR ")[2]

    @property
    def codes(self):
        return set(re.findall(r"\[([a-z]+(?:-[a-z]+)+)\]", self.error)) - {"several-failures"}

    @property
    def consents(self):
        """Those that its hints tell the user to give."""
        if "hazard-not-allowed" not in self.codes:
            return set()
        offers = []
        for hint in re.findall(r"what you want: (.*)", self.error):
            if of_reconciler := re.match(r"add (.*?) to allow", hint):
                offers += [word.partition("@")[0] for word in of_reconciler[1].split(" and ")]
            else:
                offers += re.findall(r"allow[ =]([a-z,-]+)", hint)
        return {name for offer in offers for name in offer.split(",")}


class Site(ABC):
    """One life's place. `source` is the folder with the package to run; None for that of this checkout.

    Attributes:
        name: what a life's file calls it.
        traits: the keys of `TRAITS` that it has.
        engines: those that a life may start with.
        front_ends: those beside the command line.
        lacks: the fields that no life draws here.
        wide_faults: those that also meet the neighbours of their victim.
        by_chance: the settings in which any two deployments differ here.
        warnings: those that a spec explains here. Each code has a function that says whether a spec does.
        node_timeout: seconds after which a server counts as dead.
    """

    name: ClassVar[str]
    traits: ClassVar[frozenset[str]]
    engines = (("valkey", "9.1"), ("valkey", "9.1"), ("valkey", "8.1"), ("redis", "7.0"), ("redis", "8.8"))
    front_ends: ClassVar[tuple[str, ...]] = ()
    lacks: ClassVar[tuple[str, ...]] = ()
    wide_faults: ClassVar[tuple[str, ...]] = ()
    by_chance: ClassVar[tuple[str, ...]] = ()
    warnings = WARNINGS
    node_timeout = 5

    def __init__(self, directory, source=None):
        self.directory, self.source, self.home = directory, source, directory / "project"

    @classmethod
    def has(cls, trait):
        return not trait or trait in cls.traits

    @classmethod
    def takes(cls, edit, spec):
        """Whether a life may draw this edit of this spec."""
        return not any(path in cls.lacks for path in edit)

    @classmethod
    def plays(cls, verb):
        """Whether it can play this key of `VERBS`."""
        return cls.has(VERBS[verb].needs)

    @classmethod
    def faults_of(cls, spec):
        """The faults that it can play with this spec."""
        return FAULTS

    @classmethod
    @contextmanager
    def prepared(cls, lives, source):
        """Hold what all lives of a series share, such as a lab."""
        yield

    def __enter__(self):
        self.home.mkdir(parents=True)
        return self

    def __exit__(self, *_):
        self.wipe()

    # What each site has its own way to do.

    @abstractmethod
    def own_fields(self, spec):
        """The top-level fields that say where this spec runs. They replace those of the spec."""

    @abstractmethod
    def servers(self, spec):
        """The `Place` of each server that the spec has room for. Those that must be members come first."""

    @abstractmethod
    def execute(self, call, folder, variables):
        """Run a call in this folder. Returns its exit code, stdout and stderr. Raises `TimeoutError` if it hangs."""

    @abstractmethod
    def connect(self, host, port, *, tls):
        """A connection like `wire.Connection`, without a login. With `tls`, it trusts only the project's CA."""

    @abstractmethod
    def files(self):
        """The text of each file that a deploy has written for the servers, by a name."""

    @abstractmethod
    def kill(self, places):
        """End these processes at once, as a crash does. Nothing starts them again."""

    @abstractmethod
    def start(self, place):
        """Start a process as its service manager would, without waiting for it."""

    @abstractmethod
    def disturbed(self, fault, place, server):
        """A context manager for `freeze` or one of the `CUTS`. `server` is a connection to it, with all rights."""

    @abstractmethod
    def copy_disk(self, place):
        """Keep the data directory as it is now, for `older-disk`."""

    @abstractmethod
    def spoil(self, fault, place):
        """Do one of the `BAD_DISKS` to a server that was killed."""

    @abstractmethod
    def wipe(self):
        """End all processes, and leave the hosts as they were before the first deploy."""

    # What real sites share.

    def sentinels(self, spec):
        first = 1 if spec.get("leaving") else 0
        beside = self.servers(spec)[first : first + 3] if spec.mode == "sentinel" else ()
        return [Place(f"{name}/sentinel", host, port + SENTINEL_OFFSET) for name, host, port in beside]

    def known_as(self, host):
        """The `Place.host` of a server that announces this address."""
        return host

    def keep_logs(self):
        """After a fault, and before `wipe`: put what explains it into `directory`."""
        self.note(f"the logs are in {self.directory}")

    def now(self):
        return time.monotonic()

    def sleep(self, seconds):
        time.sleep(seconds)

    @contextmanager
    def meanwhile(self, work):
        """Call `work` again and again while the block runs."""
        stop, errors = threading.Event(), []

        def repeat():
            try:
                while not stop.wait(0.1):
                    work()
            except Exception as error:
                errors.append(error)

        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
        if errors:
            raise errors[0]

    def document(self, spec):
        """The content of `cluster.yml`. Failovers are quicker than by default."""
        usual = {"name": spec.name, "engine.product": spec.engine[0], "engine.version": spec.engine[1]}
        usual["settings.repl-diskless-sync-delay"] = 0
        if spec.sharded:
            usual["settings.cluster-node-timeout"] = 1000 * self.node_timeout
        if spec.mode == "sentinel":
            usual |= {"sentinel.down_after": self.node_timeout, "sentinel.failover_timeout": 2 * self.node_timeout}
        return Spec(usual | spec.fields).document() | self.own_fields(spec)

    def run(self, call):
        folder, variables = self.check_out(call)
        self.note(f"$ {call.by or 'shardwright'} {' '.join(call.arguments)}  # in {folder.name}")
        latest = folder / "reports/latest.json"
        latest.unlink(missing_ok=True)
        code, stdout, stderr = self.execute(call, folder, variables)
        self.note(f"{stdout}{stderr}exit {code}")
        report = json.loads(latest.read_text()) if latest.exists() and code is not None else None
        # pyinfra and Ansible have their own codes for a failure.
        if call.by and code and report:
            code = report["run"]["exit_code"] or code
        return Outcome(code, stdout, stderr, report)

    def check_out(self, call):
        """Write the files for a call. Returns its folder and its variables."""
        folder = self.home
        variables = {name: secret(name) for name in call.spec.secrets}
        # The manual has the operator make the CA on their own machine.
        needs_ca = call.spec.has_tls and not (self.home / TLS_FOLDER / "ca.key").exists()
        if call.clone and not needs_ca:
            folder = self.directory / "clone"
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            for name in (f"{TLS_FOLDER}/ca.crt", f"{TLS_FOLDER}/ca.key", "plan.json"):
                if (self.home / name).exists():
                    (folder / name).parent.mkdir(0o700, exist_ok=True)
                    shutil.copy(self.home / name, folder / name)
            variables |= {"CI": "true"} if call.clone == "ci" else {}
        (folder / FILE).write_text(json.dumps(self.document(call.spec), indent=1))
        for name in call.spec.secrets:
            (folder / f"{name}.password").touch(0o600)
            (folder / f"{name}.password").write_text(secret(name))
        return folder, variables

    def note(self, text):
        with (self.directory / "life.log").open("a") as log:
            print(time.strftime("%H:%M:%S"), text, file=log)


def hosts_of(spec, address_of):
    """The field `hosts` for a site with several hosts. A cluster has two servers on each, the other modes one.

    A server keeps its host and port while the spec grows. `address_of` gives the address of host 1, 2, ...
    """
    hosts = {}
    for index in range(spec.servers):
        if not spec.sharded:
            number = index + 1
        else:
            number = index % 3 + 1 if index < 6 else index // 2 + 1
        host = hosts.setdefault(number, {"name": f"h{number}", "address": address_of(number), "ports": []})
        host["ports"].append(spec.port + len(host["ports"]))
        if spec.get("zones"):
            host["zone"] = "abc"[(number - 1) % 3]
        staying_before = index - 1 if spec.get("leaving") else index
        is_surplus = not spec.sharded and staying_before >= spec.members
        if is_surplus or (number == 1 and spec.get("leaving")):
            host["leaving"] = True
    return [*hosts.values()]


def places_on(hosts):
    """The servers in a field `hosts`."""
    return [Place(f"{host['name']}:{port}", host["address"], port) for host in hosts for port in host["ports"]]
