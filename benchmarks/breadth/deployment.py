"""`Deployment`: one cluster of a given size, and its inputs. The cases of a scene share it.

Each case names the state that it needs, so any case can run alone. In their usual order, one leaves what the next needs.
"""

from __future__ import annotations

import hashlib
import json
import os
import random
import shutil
import sys
import tempfile
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from functools import cached_property
from pathlib import Path
from typing import Any

import redis
from benchmarks.breadth.hosts import LabHosts, Loopback
from benchmarks.breadth.meter import measured
from benchmarks.common import BenchmarkError
from benchmarks.deploy.deployers import INVENTORY, PASSWORD, environment
from benchmarks.keys import await_files, fill_mixed
from tests.kit.imports.importing import old_server, saved
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

NAME, SPEC, BACKUPS = "bench", "cluster.yml", "backups"
PROGRAMS = Path(sys.executable).parent
_MEGABYTE = 1_000_000
_PATIENCE = 120
"""Seconds for a reply, and for replicas to follow."""


@dataclass(frozen=True)
class Size:
    """What a run may depend on. With `key_megabytes`, there is also a string of that size, and a hash of a tenth of it."""

    servers: int = 6
    keys: int = 1_000
    key_megabytes: int = 0
    users: int = 0
    backups: int = 0
    runs: int = 0

    @property
    def all_keys(self) -> int:
        """With the large ones."""
        return self.keys + (2 if self.key_megabytes else 0)


class State(StrEnum):
    """What the hosts have."""

    BARE = "newly installed hosts"
    EMPTY = "a cluster without keys"
    FILLED = "a cluster with all keys"
    STOPPED = "stopped servers"
    REMOVED = "no servers"
    UNKNOWN = "hosts after a failure"


class Deployment:
    """A project in `directory`, for the shardwright of `checkout`. All keys and passwords follow from `seed`."""

    def __init__(self, directory: Path, hosts: LabHosts | Loopback, size: Size, seed: int, checkout: Path) -> None:
        self.directory, self.hosts, self.size, self.seed = directory, hosts, size, seed
        self.state = State.BARE
        self._source = ExitStack()
        self.environ = environment(
            LC_ALL="C.UTF-8",
            PYTHONPATH=str(checkout / "src"),
            SHARDWRIGHT_PASSWORD=PASSWORD,
            REDISCLI_AUTH=PASSWORD,
            ANSIBLE_CONFIG=str(checkout / "ansible.cfg"),
            ANSIBLE_HOME=str(directory / "ansible"),
        )
        self.fields: dict[str, Any] = {
            "name": NAME,
            "engine": "bundled",
            "shards": size.servers // 2,
            "replicas": 1,
            "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
            **hosts.fields,
        }
        self._add_users()
        if size.backups:
            self.fields["backup"] = {"to": str(directory / BACKUPS), "schedule": "hourly"}
        self.write_spec(SPEC)
        # Beside an inventory.py, the command line would only start pyinfra.
        (directory / "hosts.py").write_text(INVENTORY, encoding="utf-8")
        (directory / "plain.py").write_text(hosts.plain_inventory, encoding="utf-8")

    def close(self) -> None:
        """End the connections, and the server of `source`."""
        self._disconnect()
        self._source.close()

    def write_spec(self, file: str, **more: object) -> str:
        """Write the spec, with `more` fields. Returns `file`."""
        (self.directory / file).write_text(json.dumps(self.fields | more, indent=1), encoding="utf-8")
        return file

    def _add_users(self) -> None:
        draw = random.Random(self.seed)
        for number in range(self.size.users):
            variable = f"PASSWORD_{number}"
            self.environ[variable] = draw.randbytes(24).hex()
            user = {"role": "app", "password": {"env": variable}, "keys": [f"app-{number}:*"]}
            self.fields.setdefault("users", {})[f"app-{number}"] = user

    # --- states --------------------------------------------------------------------------------

    def reach(self, wanted: State) -> None:
        """Take the steps to a state. They are not timed."""
        if self.state is not State.BARE and (wanted is State.BARE or self.state in (State.REMOVED, State.UNKNOWN)):
            self._disconnect()
            self.hosts.wipe()
            shutil.rmtree(self.directory / "reports", ignore_errors=True)
            self.state = State.BARE
        if self.state is wanted:
            return
        state, self.state = self.state, State.UNKNOWN  # until the steps have worked
        if state is State.BARE:
            # After a failed case, the hosts are wiped, but the backups that the spec names still have their keys.
            self._shardwright("deploy", SPEC, *(("--allow", "starts-empty") if self.size.backups else ()))
            self._lengthen_ledger()
        if state is State.STOPPED:
            self._shardwright("start", SPEC)
        if wanted is State.EMPTY:
            for primary in self.servers("master").values():
                primary.flushall()
        elif state in (State.BARE, State.EMPTY):
            self._fill([*self.servers("master").values()])
        if wanted is State.STOPPED:
            self.confirm(State.FILLED)
            self._shardwright("stop", SPEC, "--allow", "stops-servers")
        self.confirm(wanted)

    def confirm(self, state: State) -> None:
        """Check with redis-py that the servers are in this state, and wait until they are at rest.

        Raises:
            BenchmarkError: they are not.
        """
        self.state = State.UNKNOWN
        answering = self._answering()
        runs = state in (State.EMPTY, State.FILLED)
        if len(answering) != (self.size.servers if runs else 0):
            raise BenchmarkError(f"wanted {state}, but {len(answering)} of {self.size.servers} servers answer")
        if runs:
            self._confirm_keys(self.size.all_keys if state is State.FILLED else 0)
            await_files(answering)
        self.state = state

    def _confirm_keys(self, wanted: int) -> None:
        primaries, replicas = self.servers("master").values(), self.servers("slave").values()
        if any(primary.cluster("info")["cluster_state"] != "ok" for primary in primaries):
            raise BenchmarkError("a primary says that the cluster is down")
        if (found := sum(primary.dbsize() for primary in primaries)) != wanted:
            raise BenchmarkError(f"the primaries have {found:,} keys, wanted {wanted:,}")
        wait_for(lambda: sum(one.dbsize() for one in replicas) == wanted, "the replicas have all keys", _PATIENCE)

    def _answering(self) -> list[redis.Redis]:
        self._disconnect()  # the servers may have restarted, or their hosts
        found = []
        for server in self._clients.values():
            try:
                server.ping()
            except redis.ConnectionError:
                continue
            found.append(server)
        return found

    def _disconnect(self) -> None:
        for server in self._clients.values():
            server.connection_pool.disconnect()

    @cached_property
    def _clients(self) -> dict[tuple[str, int], redis.Redis]:
        options = {"password": PASSWORD, "socket_timeout": _PATIENCE, "retry": None}
        return {address: redis.Redis(*address, **options) for address in self.hosts.addresses}

    def servers(self, role: str) -> dict[tuple[str, int], redis.Redis]:
        """By address, those whose role is ``master``, or ``slave``."""
        return {address: one for address, one in self._clients.items() if one.info("replication")["role"] == role}

    def run_ids(self) -> set[str]:
        """Each start of a server gives it a new one."""
        return {server.info("server")["run_id"] for server in self._clients.values()}

    def _shardwright(self, *words: str) -> None:
        measured([PROGRAMS / "shardwright", *words], self.environ, self.directory)

    # --- inputs --------------------------------------------------------------------------------

    def _fill(self, servers: list[redis.Redis]) -> None:
        fill_mixed(servers, self.size.keys, f":{self.seed}")
        if not self.size.key_megabytes:
            return
        address = servers[0].get_connection_kwargs()
        is_cluster = len(servers) > 1
        owner = redis.RedisCluster(address["host"], address["port"], password=PASSWORD) if is_cluster else servers[0]
        draw = random.Random(self.seed)
        for _ in range(self.size.key_megabytes):
            owner.append("large:string", draw.randbytes(_MEGABYTE))
            owner.hset("large:hash", mapping={draw.randbytes(10): draw.randbytes(90) for _ in range(1_000)})

    def source(self) -> redis.Redis:
        """A new single server with all keys, in place of the last one."""
        self._source.close()
        folder = self._source.enter_context(tempfile.TemporaryDirectory(dir=self.directory))
        server = self._source.enter_context(old_server(Path(folder), bundled_binary()))
        self._fill([server])
        return server

    @cached_property
    def snapshot(self) -> Path:
        """An RDB file with all keys."""
        return saved(self.source(), self.directory / "source.rdb")

    def backups(self) -> list[Path]:
        """The backups, the oldest first. At first, there is a real one, and hourly copies up to `Size.backups`."""
        place = self.directory / BACKUPS
        if not any(place.glob("*/manifest.json")):
            self.reach(State.FILLED)
            self._shardwright("backup", SPEC, "--to", str(place))
            (manifest,) = place.glob("*/manifest.json")
            for hours in range(1, self.size.backups):
                _copy_backup(manifest.parent, timedelta(hours=hours))
        return sorted(manifest.parent for manifest in place.glob("*/manifest.json"))

    def _lengthen_ledger(self) -> None:
        """Repeat the last run until there are `Size.runs`."""
        with (self.directory / "reports/ledger.jsonl").open("rb+") as ledger:
            lines = ledger.read().splitlines()
            line, entry = lines[-1], json.loads(lines[-1])
            for _ in range(len(lines), self.size.runs):
                entry["previous"] = hashlib.sha256(line).hexdigest()
                line = json.dumps(entry, separators=(",", ":")).encode()
                ledger.write(line + b"\n")


def _copy_backup(backup: Path, earlier: timedelta) -> None:
    """Make it seem that the same backup was also taken earlier. The snapshots are hard links."""
    manifest = json.loads((backup / "manifest.json").read_text(encoding="utf-8"))
    made = datetime.fromisoformat(manifest["made"]) - earlier
    copy = backup.with_name(f"{NAME}-{made:%Y%m%dT%H%M%SZ}-0000")
    shutil.copytree(backup, copy, copy_function=os.link, ignore=shutil.ignore_patterns("manifest.json"))
    manifest |= {"name": copy.name, "made": f"{made:%Y-%m-%dT%H:%M:%SZ}"}
    (copy / "manifest.json").write_text(json.dumps(manifest, indent=2), encoding="utf-8")
