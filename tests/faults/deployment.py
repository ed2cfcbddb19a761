"""One deployment on loopback: its `cluster.yml`, its processes, and the command line that changes it."""

from __future__ import annotations

import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

from tests.faults.wire import Connection, Refusal
from tests.kit.conditions.table import USUAL
from tests.kit.processes import kill_working_in

NAME = "faults"
RUN_LIMIT = 420
"""Seconds for one command. The longest wait of the product is the guard's, for Sentinels: 300 s."""
ATOMIC_MOVES = """\
from dataclasses import replace
from shardwright.frontends.cli import main
from shardwright.modes.cluster.plan import reshard
planned = reshard._step
reshard._step = lambda *given, **named: replace(planned(*given, **named), atomic=True)
main()
"""
"""shardwright without the rule that slots move key by key if there are several databases."""
MOVES_BY_KEY = """\
from shardwright.frontends.cli import main
from shardwright.modes.cluster.plan import reshard
reshard.can_import_slots = lambda views: False
main()
"""
"""shardwright without Redis's atomic imports, as with modules."""
PATCHES = {"database-rule": ATOMIC_MOVES, "imports": MOVES_BY_KEY}


class Deployment:
    """The attributes say what `cluster.yml` asks for. Each command writes that file first."""

    def __init__(self, directory, options, first_port, *, snapshots, databases):
        self.directory, self.options, self.first_port = directory, options, first_port
        self.sharded, self.snapshots, self.databases = options.mode == "cluster", snapshots, databases
        self.shards, self.replicas = (3, 1) if self.sharded else (1, 2)
        self.most_replicas = self.replicas
        self.engine = {"product": "bundled" if options.engine == "valkey" else "redis"}
        self.backlog = 400
        self.password, self.wanted_password = "the first of the passwords", "the first of the passwords"
        self.previous = self.retired = ""
        directory.mkdir(parents=True)

    @property
    def ports(self):
        return [self.first_port + number for number in range(8 if self.sharded else 1 + self.replicas)]

    @property
    def imports_slots(self):
        return self.options.engine == "redis-8.8" and "imports" not in self.options.without

    @property
    def sentinels(self):
        return [] if self.sharded else [port + 20_000 for port in self.ports[:3]]

    def spec(self):
        timeout = self.options.node_timeout
        passwords = {"password": self.wanted_password, "previous": self.previous, "retired": self.retired}
        spec = {
            "name": NAME,
            "mode": self.options.mode,
            "engine": self.engine,
            "replicas": self.replicas,
            "spread": "none",
            "hosts": [{"name": "here", "address": "127.0.0.1", "connect": "@local", "ports": self.ports}],
            "ssh": {"sudo": False},
            "service_manager": "direct",
            "user": "",
            "paths": {"base": "./base"},
            "persistence": {"aof": not self.snapshots},
            "security": {field: {"env": field.upper()} for field, word in passwords.items() if word},
            "settings": {"tcp-backlog": self.backlog, "maxmemory": "64mb", "repl-diskless-sync-delay": 0},
        }
        spec["settings"] |= self.options.condition.settings
        if not self.sharded:
            return spec | {"sentinel": {"down_after": timeout, "failover_timeout": 2 * timeout}}
        spec["settings"]["cluster-node-timeout"] = 1000 * timeout
        if self.databases > 1:
            spec["settings"]["cluster-databases"] = self.databases
        return spec | {"shards": self.shards}

    def note(self, text):
        """Add a line to the log of the test. Its times compare with those in the servers' logs."""
        now = time.time()
        with (self.directory / "test.log").open("a") as log:
            print(f"{time.strftime('%H:%M:%S', time.localtime(now))}.{int(now % 1 * 1000):03} {text}", file=log)

    def start(self, *words):
        """Start a command of shardwright."""
        (self.directory / "cluster.yml").write_text(json.dumps(self.spec(), indent=1))
        patch = next((PATCHES[name] for name in self.options.without if name in PATCHES), "")
        program = [sys.executable, "-c", patch] if patch else [Path(sys.executable).with_name("shardwright")]
        environment = {name: os.environ[name] for name in ("PATH", "HOME", "LANG") if name in os.environ}
        environment |= {"PASSWORD": self.wanted_password, "PREVIOUS": self.previous, "RETIRED": self.retired}
        self.note(f"$ shardwright {' '.join(map(str, words))}")
        limit = RUN_LIMIT if self.options.condition is USUAL else 10 * RUN_LIMIT
        return Command(self, [*program, *words], environment | self.options.variables, limit)

    def script(self, name, verb, port):
        """Run `shardwright-service` or `shardwright-guard`."""
        words = [self.directory / f"base/prefix/{NAME}/shardwright-{name}", verb, str(port)]
        self.note(f"$ shardwright-{name} {verb} {port}")
        return Command(self, words, None).wait()

    def pid(self, port):
        """The process of a server or Sentinel; 0 if it does not run."""
        with suppress(OSError, ValueError):
            pid = int((self.directory / f"base/run/{NAME}/{port}/server.pid").read_text())
            if Path(os.readlink(f"/proc/{pid}/cwd")).is_relative_to(self.directory):
                return pid
        return 0

    def runs_wanted_program(self, port):
        bundled = self.directory / f"base/prefix/{NAME}/current/bin/valkey-server"
        wanted = bundled if self.engine["product"] == "bundled" else Path("/usr/bin/redis-server")
        return wanted.samefile(f"/proc/{self.pid(port)}/exe")

    def named_by(self, sentinel, timeout=20.0):
        with Connection(sentinel, self.password, timeout) as connection:
            named = connection.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        if not named:
            raise Refusal(f"{sentinel} names no primary")
        return int(named[1])

    def entry(self):
        """The port at which a client without a route tries next."""
        if not self.sharded:
            with suppress(OSError, Refusal):
                return self.named_by(random.choice(self.sentinels), timeout=1.0)
        return random.choice(self.ports)

    def end(self):
        kill_working_in(self.directory)


class Command:
    """A running command. `lines` grows with its output."""

    def __init__(self, deployment, words, environment, limit=RUN_LIMIT):
        self.deployment, self.lines, self.limit = deployment, [], limit
        self.process = subprocess.Popen(
            words,
            cwd=deployment.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self):
        with self.process.stdout as output:
            for line in output:
                self.lines.append(line.rstrip())
                self.deployment.note(f"    {line.rstrip()}")

    @property
    def running(self):
        return self.process.poll() is None

    def kill(self):
        if self.running:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)

    def wait(self):
        """The exit code. Raises `subprocess.TimeoutExpired` if the command hangs."""
        try:
            code = self.process.wait(self.limit)
        finally:
            self.kill()
        self.reader.join(10)
        self.deployment.note(f"exit {code}")
        return code
