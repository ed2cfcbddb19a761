"""A deployment on lab hosts in two sites, 20 ms apart. The operator and zone `b` are in the near site."""

from __future__ import annotations

import json
import threading
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

import redis
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry
from tests.faults.power.servers import NAME, PASSWORD, Servers, patiently
from tests.faults.wire import Connection
from tests.kit.lab.link import Link
from tests.kit.projects.environments import Environment

NEAR = "b"
ROUND_TRIP = 0.02
TIMEOUT = 5
"""Seconds after which servers and Sentinels take a peer for dead."""
LIMIT = 120
ENGINES = {
    "valkey": "bundled",
    "valkey-8.0": {"product": "valkey", "version": "8.0", "suite": "bookworm-backports"},
    "redis-7.0": "redis",
}


@dataclass(frozen=True)
class Layout:
    """`zones` has a letter for each host. A shard has a member in each zone."""

    mode: str = "cluster"
    zones: str = "aaabbb"
    primary_zone: str = ""
    engine: str = "valkey"

    def __str__(self):
        return f"{self.engine}-{self.mode}-{self.zones}-{self.primary_zone or 'spread'}"


@contextmanager
def two_sites(lab, directory, layout, file_system=""):
    hosts = lab.fresh(len(layout.zones), file_system=file_system)
    far_hosts = [host for host, zone in zip(hosts, layout.zones, strict=True) if zone != NEAR]
    sites = Sites(lab, directory, layout, hosts, Link(far_hosts, ROUND_TRIP))
    sites.succeed("deploy")  # behind the link, hosts can't install packages
    with sites.link:
        yield sites


class Sites(Environment):
    """`near`, `far` and `all` are the servers that a client reaches from one site, or from either."""

    def __init__(self, lab, directory, layout, hosts, link):
        self.lab, self.layout, self.hosts, self.link = lab, layout, hosts, link
        self.primary_zone, self.sharded = layout.primary_zone, layout.mode == "cluster"
        self.zones = {host.address: zone for host, zone in zip(hosts, layout.zones, strict=True)}
        self.far_hosts = [host for host in hosts if self.zones[host.address] != NEAR]
        self.instances = 2 if self.sharded and layout.zones.count(NEAR) < 3 else 1
        self.replicas = len(set(layout.zones) if self.sharded else hosts) - 1
        super().__init__(directory, self.spec())

    def spec(self):
        first = self.hosts[0]
        spec = {
            "name": NAME,
            "mode": self.layout.mode,
            "engine": ENGINES[self.layout.engine],
            "replicas": self.replicas,
            "ssh": {"user": "deploy", "key": str(first.ssh_key), "known_hosts": str(first.known_hosts)},
            "hosts": [
                {"name": one.name, "address": one.address, "zone": self.zones[one.address], "instances": self.instances}
                for one in self.hosts
            ],
            "security": {"password": {"env": "PASSWORD"}},
            "persistence": {"aof": True},
            "settings": {"maxmemory": "64mb", "repl-diskless-sync-delay": 0},
        }
        if self.primary_zone:
            spec["primary_zone"] = self.primary_zone
        if self.sharded:
            spec["settings"]["cluster-node-timeout"] = 1000 * TIMEOUT
        else:
            spec["sentinel"] = {"down_after": TIMEOUT, "failover_timeout": 3 * TIMEOUT}
        return json.dumps(spec, indent=1)

    def environ(self):
        return super().environ() | {"PASSWORD": PASSWORD}

    def command(self, verb, *options):
        """Its exit code and its output, which `test.log` gets, too."""
        self.write(self.spec())
        result = self.shardwright(verb, ".", *options, timeout=900)
        with (self.directory / "test.log").open("a") as log:
            print(time.strftime("%T"), "$ shardwright", verb, *options, result, file=log)
        return result.code, result.out + result.err

    def succeed(self, verb, *options):
        code, output = self.command(verb, *options)
        assert code == 0, output
        self.all, self.far = self._servers(self.hosts), self._servers(self.far_hosts)
        self.near = self._servers([host for host in self.hosts if host not in self.far_hosts])
        return output

    def _servers(self, hosts):
        places = [(host.address, 6379 + number) for host in hosts for number in range(self.instances)]
        watching = [host for host in hosts if host.exec(f"ls /etc/shardwright/{NAME}").stdout.count("26379.conf")]
        return Servers(places, [(host.address, 26379) for host in watching])

    def host_at(self, place):
        return next(host for host in self.hosts if host.address == place[0])

    def zones_of_primaries(self):
        return {self.zones[address] for address, _ in patiently(self.all.primaries, LIMIT)}

    def full_copies(self):
        total = 0
        for place in self.all.places:
            with Connection(place, PASSWORD) as server:
                total += int(server.info("stats")["sync_full"])
        return total

    @contextmanager
    def applications(self):
        """An `Application` in each site, the near one first."""
        with ExitStack() as stack:
            near = stack.enter_context(Application(self.near, "near"))
            yield near, self.link.beyond(lambda: stack.enter_context(Application(self.far, "far")))


class Application:
    """Writes new keys with redis-py. `gap` is the longest time between two acknowledged writes."""

    def __init__(self, servers, name):
        options = {"password": PASSWORD, "socket_timeout": 20, "retry": Retry(NoBackoff(), 0)}
        if servers.sharded:
            self.client = RedisCluster(startup_nodes=[ClusterNode(*place) for place in servers.places], **options)
        else:
            self.client = redis.Sentinel(servers.sentinels, sentinel_kwargs=options).master_for(NAME, **options)
        self.prefix, self.keys, self.errors, self.gap = f"{name}-{time.time_ns()}", [], [], 0.0
        self.stop, self.thread = threading.Event(), threading.Thread(target=self._write)

    def __enter__(self):
        for number in range(20):  # opens the connections
            self.client.get(f"absent-{number}")
        self.thread.start()
        return self

    def __exit__(self, error, *_):
        self.stop.set()
        self.thread.join()
        if error is None:
            pipeline = self.client.pipeline(transaction=False)
            for key in self.keys:
                pipeline.get(key)
            self.lost = pipeline.execute().count(None)
        self.client.close()

    def _set(self, key):
        try:
            self.client.set(key, 1)
        except redis.ConnectionError:
            if isinstance(self.client, RedisCluster):
                raise
            # A failover closes each connection once. redis-py's own retry would not ask the Sentinels again.
            self.client.set(key, 1)

    def _write(self):
        acknowledged = time.monotonic()
        while not self.stop.wait(0.01):
            key = f"{self.prefix}-{len(self.keys) + len(self.errors)}"
            try:
                self._set(key)
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                self.errors.append(repr(error))
                continue
            self.keys.append(key)
            self.gap = max(self.gap, time.monotonic() - acknowledged)
            acknowledged = time.monotonic()
