"""A site on this machine, without root. A server and its Sentinel stand for a host, and the judge for systemd."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path

from tests.faults.deployment import Command
from tests.faults.ends.site import TLS_OFFSET, TRIAL_START, Site
from tests.faults.power.servers import NAME
from tests.faults.wire import ADDRESS
from tests.kit.ports import block
from tests.kit.processes import kill_working_in, working_in
from tests.kit.waiting import wait_for

SENTINEL_OFFSET = 20_000


class Loopback(Site):
    platform = "loopback"

    def __enter__(self):
        self.base, self.starts = self.directory / "base", []
        self.reservation = ExitStack()
        self.ports = self.reservation.enter_context(block(2 * TLS_OFFSET))
        return self

    def __exit__(self, *_):
        self._end_all()
        self.reservation.close()

    def wipe(self):
        self._end_all()
        shutil.rmtree(self.base, ignore_errors=True)

    def places(self):
        count = 8 if self.commit.spares else self.shards * (1 + self.replicas)
        watching = self.ports[:3] if self.mode == "sentinel" else []
        sentinels = [self.place(ADDRESS, port + SENTINEL_OFFSET) for port in watching]
        return [self.place(ADDRESS, port) for port in self.ports[:count]], sentinels

    def spec(self):
        ports = [port for _, port in self.places()[0]]
        spec = super().spec() | {"hosts": [{"name": "here", "address": ADDRESS, "connect": "@local", "ports": ports}]}
        if self.mode != "standalone":
            spec["spread"] = "none"
        return spec | {"ssh": {"sudo": False}, "service_manager": "direct", "user": "", "paths": {"base": "./base"}}

    def files(self):
        return super().files() | {"hosts.shardwright.yml": "plugin: shardwright.deploy.spec\nspec: cache.yml\n"}

    def words(self, verb, options):
        if not verb.startswith("ansible"):
            return super().words(verb, options)
        tags = "host,cluster" if verb == "ansible-parts" else "all"
        consents = f"shardwright_allow={','.join(self.consents('deploy'))}"
        return [
            "ansible-playbook",
            "-i",
            "hosts.shardwright.yml",
            "shardwright.deploy.site",
            "-t",
            tags,
            "-e",
            consents,
        ]

    def neighbours(self, place):
        return [other for other in super().neighbours(place) if other[1] in (place[1], place[1] + SENTINEL_OFFSET)]

    def crash_process(self, place):
        self.power_off([place])
        self.power_on([place])

    def power_off(self, places):
        ours, victims = working_in(self.directory), []
        for _, port in places:
            with suppress(FileNotFoundError, ProcessLookupError, ValueError):
                pid = int((self.base / f"run/{NAME}/{port}/server.pid").read_text())
                if pid in ours:
                    os.kill(pid, signal.SIGKILL)
                    victims.append(pid)
        wait_for(lambda: not any(Path(f"/proc/{pid}/cwd").exists() for pid in victims), "the servers have ended")

    def power_on(self, places):
        script = self.base / f"prefix/{NAME}/shardwright-service"
        for _, port in places if script.exists() else ():
            self.starts.append(Command(self, [script, "start", str(port)], None))

    def configuration(self):
        return "".join(file.read_text() for file in self.base.glob(f"*/{NAME}/*.conf"))

    def rejected_files(self):
        program = self.base / f"prefix/{NAME}/current/bin/valkey-server"
        words = ["sh", "-c", TRIAL_START, "sh", program, self.base / "config" / NAME]
        return subprocess.run(words, capture_output=True, text=True, check=True, timeout=300).stdout.splitlines()

    def copy_logs(self, target):
        for file in self.base.glob(f"log/{NAME}/*.log"):
            shutil.copy(file, target)

    def _end_all(self):
        def have_ended():
            kill_working_in(self.directory)
            return not working_in(self.directory)

        self.end_command()
        while self.starts:
            start = self.starts.pop()
            start.kill()
            start.wait()
        wait_for(have_ended, "the servers have ended")
