"""A real cluster on this machine, run by the rendered scripts: three primaries with one replica each.

The checks use redis-py or parse replies themselves. They never use the code under test.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import redis
from redis.exceptions import RedisClusterException
from tests.kit.loopback.blueprint_site import Site, connect, site
from tests.kit.loopback.promotions import promote_newest
from tests.kit.loopback.servers import LocalAddresses
from tests.kit.ports import block
from tests.kit.waiting import await_files, wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.app.environment import topology_of
from shardwright.members.run_context import RunContext
from shardwright.model.login import Login
from shardwright.model.progress import Progress, no_progress
from shardwright.model.secret import Secret
from shardwright.modes.cluster.control.converge import converge
from shardwright.server.appendonly import with_appendonly
from shardwright.spec.model import Persistence

SNAPSHOTS = Persistence(aof=False, save=((3600, 1),))
EVERYSEC = Persistence(aof=True, save=())
PASSWORD = 'it\'s "safe" #1 $HOME \\n ünïcödé'


@dataclass
class Cluster:
    """The cluster.

    Members 0 to 2 are the first primaries, 3 to 5 their replicas. `confirmed`: keys that WAIT has confirmed.
    """

    made: Site
    first: int
    confirmed: dict[str, str] = field(default_factory=dict)

    def client(self, number: int) -> redis.Redis:
        return connect("127.0.0.1", self.first + number, PASSWORD)

    def control(self, verb: str, *numbers: int, **env: str) -> subprocess.CompletedProcess[str]:
        return self.made.control(verb, *(str(self.first + n) for n in numbers), **env)

    def start(self, *numbers: int) -> str:
        """Start these members. Returns the output of the guard script."""
        return self.must("start", *numbers)

    def must(self, verb: str, *numbers: int) -> str:
        """Like `control`, but it must succeed. Returns the output of the guard script."""
        done = self.control(verb, *numbers)
        assert done.returncode == 0, done
        return done.stderr

    def data(self, number: int) -> Path:
        return Path(self.made.instance(number).data)

    def form(self) -> None:
        """Introduce the servers, assign the slots, attach the replicas, and wait until all members know it."""
        clients = [self.client(n) for n in range(6)]
        for client in clients:  # the guard holds new servers until a deploy releases them
            client.config_set("repl-diskless-sync-delay", 0)
        # Left to themselves, a primary and its replica may end with the same epoch. Then a takeover gets no higher one.
        for client, epoch in zip(clients, (4, 5, 6, 1, 2, 3), strict=True):
            client.execute_command("CLUSTER SET-CONFIG-EPOCH", epoch)
        for number in range(1, 6):
            clients[0].execute_command("CLUSTER MEET", "127.0.0.1", self.first + number)
        for number, client in enumerate(clients[:3]):
            client.execute_command("CLUSTER ADDSLOTSRANGE", *[(0, 5460), (5461, 10922), (10923, 16383)][number])
        ids = [text(client.execute_command("CLUSTER MYID")) for client in clients]
        wait_for(lambda: all(self.knows(n) == set(ids) for n in range(6)), "all know all")
        for number in range(3):
            clients[3 + number].execute_command("CLUSTER REPLICATE", ids[number])
        followed = dict(zip(ids[3:], ids[:3], strict=True))
        wait_for(lambda: all(self.followed(n) == followed for n in range(6)), "all know whose replicas they are")
        self.settle()

    def settle(self) -> None:
        """Wait until the cluster is healthy in the view of every member."""
        wait_for(lambda: all(self.in_step(n) for n in range(6)), "the replicas are in step", limit=60)
        wait_for(lambda: all(self.state(n) == "ok" for n in range(6)), "the cluster is ok")
        wait_for(self.agrees, "one view")

    def agrees(self) -> bool:
        """Whether all members agree on the three replicas and their primaries."""
        views = [self.followed(n) for n in range(6)]
        return len(views[0]) == 3 and all(view == views[0] for view in views)

    def view(self, number: int) -> dict[str, dict[str, str]]:
        return dict(self.client(number).execute_command("CLUSTER NODES"))

    def knows(self, number: int) -> set[str]:
        """The IDs of all nodes that the member knows. During a handshake, a node has no ID yet."""
        return {row["node_id"] for row in self.view(number).values()}

    def followed(self, number: int) -> dict[str, str]:
        """The replicas and their primaries, in the view of this member."""
        return {row["node_id"]: row["master_id"] for row in self.view(number).values() if "slave" in row["flags"]}

    def state(self, number: int) -> str:
        return str(dict(self.client(number).execute_command("CLUSTER INFO"))["cluster_state"])

    def role(self, number: int) -> str:
        """The role of the server; empty if it does not answer."""
        try:
            return str(self.client(number).info("replication")["role"])
        except redis.RedisError:
            return ""

    def in_step(self, number: int) -> bool:
        try:
            return bool(self.client(number).info("replication").get("master_link_status", "up") == "up")
        except redis.TimeoutError:  # it is loading its copy
            return False

    def pid(self, number: int) -> int:
        return int(self.client(number).info("server")["process_id"])

    def write(self, number: int, count: int = 2000, *, confirmed: bool = True) -> dict[str, str]:
        """Write keys to the shard of member `number`. With `confirmed`, waits for a replica and remembers the keys."""
        client, stamp = self.client(number), time.monotonic_ns()
        batch = {f"{{a{number % 3}}}:{stamp}:{n}": f"{n}" for n in range(count)}
        with client.pipeline(transaction=False) as pipe:
            for key, value in batch.items():
                pipe.set(key, value)
            pipe.execute()
        if confirmed:
            assert client.execute_command("WAIT", 1, 10000) >= 1
            self.confirmed |= batch
        return batch

    def switch(self, wanted: Persistence, killed_at: int = 0, meanwhile: Callable[[], object] = tuple) -> None:
        """Change the persistence in the order of a deploy.

        First it writes files with the old `appendonly`, then it changes the servers, then it writes the new
        `appendonly`. With `killed_at`, the deploy dies when that many servers have been changed. `meanwhile` is called at
        each step as long as all primaries have an append-only file.
        """

        def look(event: object) -> None:
            on = [self.client(n).config_get("appendonly")["appendonly"] == "yes" for n in range(6)]
            if killed_at and on.count(wanted.aof) >= killed_at:
                raise Killed
            if all(on[n] for n in range(6) if self.role(n) == "master"):
                meanwhile()

        configs = [Path(instance.config) for instance in self.made.blueprint.instances]
        old = ["yes" if "\nappendonly yes\n" in config.read_text("utf-8") else "no" for config in configs]
        self.made.spec = replace(self.made.spec, persistence=wanted)
        self.made.write()
        for config, value in zip(configs, old, strict=True):
            config.write_text(with_appendonly(config.read_text("utf-8"), value), "utf-8")
        self.converge(look, "shortens-durability")
        look(None)
        self.made.write()

    def converge(self, progress: Progress = no_progress, *allowed: str) -> None:
        """Do to the servers what a deploy does."""
        spec, transport = self.made.spec, RespTransport(LocalAddresses(), Login(Secret(PASSWORD)))
        try:
            context = RunContext(transport, RealClock(), security=spec.security, progress=progress, allowed=allowed)
            converge(topology_of(spec), context)
        finally:
            transport.close()

    def promote_newest(self) -> dict[str, bool]:
        """See `tests.kit.loopback.promotions`."""
        with closing(RespTransport(LocalAddresses(), Login(Secret(PASSWORD)))) as transport:
            return promote_newest(topology_of(self.made.spec), transport, RealClock())

    @contextmanager
    def written_to(self) -> Iterator[Callable[[], None]]:
        """Write to all shards inside this context.

        Call the result to confirm that all writes so far are on the primaries' disks.
        """
        stop, taken = threading.Event(), dict[str, str]()

        def write() -> None:
            while not stop.wait(0.002):
                with suppress(redis.RedisError, RedisClusterException), self.everywhere() as client:
                    while not stop.wait(0.002):
                        key = f"{{a{len(taken) % 3}}}:w{len(taken)}"
                        client.set(key, "x")
                        taken[key] = "x"

        def confirm() -> None:
            written = dict(taken)
            for client in (self.client(n) for n in range(6) if self.role(n) == "master"):
                if client.config_get("appendonly")["appendonly"] == "no":
                    client.save()
                    continue
                tag = next(tag for tag in range(3) if self.owns(client, tag))
                with client.client() as one:  # WAITAOF covers earlier writes of the same connection
                    one.set(f"{{a{tag}}}:fence", "x")
                    assert one.execute_command("WAITAOF", 1, 0, 10_000)[0] == 1
            self.confirmed |= written

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield confirm
        finally:
            stop.set()
            writer.join()

    def everywhere(self) -> redis.RedisCluster:
        """A client of the whole cluster."""
        return redis.RedisCluster("127.0.0.1", self.first, password=PASSWORD, decode_responses=True)

    def owns(self, client: redis.Redis, tag: int) -> bool:
        """Whether the server accepts writes with this hash tag."""
        try:
            return bool(client.set(f"{{a{tag}}}:fence", "x"))
        except redis.ResponseError:
            return False

    def unlink(self, primary: int, replica: int) -> None:
        """Break the link between a replica and its primary for good, while both keep running."""
        self.client(replica).config_set("masterauth", "wrong")
        self.client(primary).execute_command("CLIENT KILL TYPE replica")
        wait_for(lambda: not self.in_step(replica), "the link is down")

    def wait_for_files(self, *numbers: int) -> None:
        """Wait until the append-only files of these members have every write."""
        await_files(*map(self.client, numbers))

    def kill(self, *numbers: int) -> None:
        """Kill these servers at the same moment."""
        pids = [self.pid(n) for n in numbers]
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        wait_for(lambda: not any(alive(pid) for pid in pids), "they are gone")

    def delete_files(self, number: int) -> None:
        """Delete the data files of a stopped member, as someone does who needs room on the disk."""
        shutil.rmtree(self.data(number) / "appendonlydir", ignore_errors=True)
        (self.data(number) / "dump.rdb").unlink(missing_ok=True)

    def reinstall(self, number: int) -> None:
        """Give a stopped member a new, empty data directory."""
        shutil.rmtree(self.data(number))
        self.data(number).mkdir()
        Path(self.made.instance(number).config).with_suffix(".expected").unlink()
        assert self.made.guard("adopt", str(self.first + number)).returncode == 0

    def lost(self, wanted: Iterable[str] | None = None) -> int:
        """How many of the confirmed keys, or of the `wanted` ones, the cluster has lost."""
        wait_for(lambda: all(self.role(n) and self.state(n) == "ok" for n in range(6)), "the cluster is ok", limit=60)
        keys = self.confirmed if wanted is None else wanted
        with self.everywhere() as whole:
            found = 0
            for tag in range(3):
                mine = [key for key in keys if key.startswith(f"{{a{tag}}}")]
                if mine:
                    found += sum(value is not None for value in whole.mget(mine))
        return len(list(keys)) - found


class Killed(Exception):
    """The deploy was killed."""


def text(reply: object) -> str:
    """A reply as text."""
    return reply.decode() if isinstance(reply, bytes) else str(reply)


def alive(pid: int) -> bool:
    """Whether the process exists and is not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


@contextmanager
def cluster(root: Path, binary: Path, persistence: Persistence, *more: tuple[str, str]) -> Iterator[Cluster]:
    """Write the files, mark the data directories, start the servers and form the cluster. `more` are settings.

    Removes everything at the end. If the test fails, it first prints the end of each log.
    """
    with block() as ports:
        first = ports[0]
        made = site(root, first, PASSWORD)
        settings = (*made.spec.settings, ("repl-diskless-sync-delay", "0"), *more)
        made.spec = replace(made.spec, persistence=persistence, settings=settings)
        server = Path(made.blueprint.engine.server)
        server.parent.mkdir(parents=True)
        server.symlink_to(binary)
        made.write()
        found = Cluster(made, first)
        assert made.guard("adopt", *(str(first + n) for n in range(6))).returncode == 0
        try:
            found.start(*range(6))
            found.form()
            yield found
        except Exception:
            for log in (Path(made.instance(number).log) for number in range(6)):
                print(f"--- {log.name}", *log.read_text().splitlines()[-40:] if log.exists() else (), sep="\n")
            raise
        finally:
            for number in range(6):
                with_pid = Path(made.instance(number).pidfile)
                if with_pid.exists():
                    end(int(with_pid.read_text() or 0), made.instance(number).data)
            shutil.rmtree(root)


def end(pid: int, directory: str) -> None:
    """Kill this process, but only if it runs in that directory."""
    try:
        if pid and os.readlink(f"/proc/{pid}/cwd") == str(Path(directory).resolve()):
            os.kill(pid, signal.SIGCONT)
            os.kill(pid, signal.SIGKILL)
    except FileNotFoundError, ProcessLookupError:
        pass
