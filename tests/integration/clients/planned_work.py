"""Deployments on loopback, and the operations that client libraries judge there. Each returns the output of its run."""

import ssl
from contextlib import ExitStack, closing, contextmanager

import redis
from tests.kit.engines.releases import release_or_skip
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, NEXT, Environment, logs_in
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import Deployment

OLD_ENGINE = ("valkey", "8.1")
TLS_OFFSET = 10
HAPROXY = "haproxy: {port_offset: 5}\nusers: {metrics: {role: exporter, password: {file: metrics}}}\n"


class Project:
    """Each operation also checks, by asking the servers, that it has taken place."""

    def __init__(self, environment: Environment, ports):
        self.environment, self.ports, self.directory = environment, ports, environment.directory

    def run(self, verb, *options):
        result = self.environment.shardwright(verb, ".", *options, timeout=900)
        assert result.code == 0, result
        return f"{result.out}\n{result.err}"

    def connection(self):
        result = self.environment.shardwright("connect", ".", "--json", "--password")
        assert result.code == 0, result
        return result.out

    def edit(self, old, new):
        spec = (self.directory / "cluster.yml").read_text()
        assert old in spec
        self.environment.write(spec.replace(old, new))

    def at(self, port):
        has_tls = "tls: true" in (self.directory / "cluster.yml").read_text()
        return closing(
            redis.Redis("127.0.0.1", port, password=CANARY, ssl=has_tls, ssl_ca_certs=self.directory / "tls/ca.crt")
        )

    def infos(self, field):
        values = []
        for port in self.ports:
            with self.at(port) as server:
                values.append(server.info().get(field))
        return values

    def use_old_engine(self):
        self.edit("engine: bundled", self._old_engine())

    def _old_engine(self):
        return f"engine: {{product: {OLD_ENGINE[0]}, program: {release_or_skip(*OLD_ENGINE)}}}"

    def restart(self):
        before = self.infos("run_id")
        output = self.run("restart")
        assert not set(before) & set(self.infos("run_id"))
        return output

    def upgrade(self):
        before = self.infos("valkey_version")
        self.edit(self._old_engine(), "engine: bundled")
        output = self.run("deploy")
        assert not set(before) & set(self.infos("valkey_version"))
        return output

    def new_password(self):
        old = "{env: SHARDWRIGHT_PASSWORD}"
        self.edit(f"password: {old}", f"password: {{env: NEXT_PASSWORD}}, previous: {old}")
        output = self.run("deploy")
        assert all(logs_in("127.0.0.1", port, NEXT) for port in self.ports)
        return output

    def new_certificate(self):
        address = ("127.0.0.1", self.ports[0])
        before = ssl.get_server_certificate(address, timeout=30)
        (self.directory / "tls/here.pem").unlink()
        output = self.run("deploy")
        assert ssl.get_server_certificate(address, timeout=30) != before
        return output


class Cluster(Project):
    def _deploy_shards(self, old, new):
        self.edit(f"shards: {old}", f"shards: {new}")
        output = self.run("deploy")
        with self.at(self.ports[0]) as server:
            assert int(server.cluster("INFO")["cluster_size"]) == new
        return output

    def growth(self):
        self.edit(str(self.ports), str(more := [*self.ports, self.ports[-1] + 1, self.ports[-1] + 2]))
        self.ports = more
        return self._deploy_shards(3, 4)

    def shrinking(self):
        return self._deploy_shards(4, 3)

    def emptied(self):
        """The addresses of the servers that are in no shard."""
        with self.at(self.ports[0]) as server:
            nodes = server.cluster("NODES")
        in_shards = [address for address, node in nodes.items() if node["slots"] or "slave" in node["flags"]]
        return [("127.0.0.1", port) for port in self.ports if f"127.0.0.1:{port}" not in in_shards]

    def tls_port(self):
        self.edit("spread: none", f"spread: none\ntls: {{port_offset: {TLS_OFFSET}, plain: true}}")
        output = self.run("deploy")
        assert ssl.get_server_certificate(("127.0.0.1", self.ports[0] + TLS_OFFSET), timeout=30)
        return output


class Sentinels(Project):
    """They shrink only by a host that leaves, and this machine is just one host."""

    def growth(self):
        self.edit(str(self.ports), str(more := [*self.ports, self.ports[-1] + 1]))
        self.edit("replicas: 2", "replicas: 3")
        self.ports = more
        output = self.run("deploy")
        assert max(self.infos("connected_slaves")) == 3
        return output

    def moved_primary(self):
        index = self.infos("role").index("slave")
        output = self.run("apply", "--primary", f"here:{self.ports[index]}")
        assert self.infos("role")[index] == "master"
        return output

    def emptied(self):
        return []


@contextmanager
def cluster(directory, shards=3):
    """Not deployed yet."""
    with claimed(directory) as local:
        local.ports = list(range(local.ports[0], local.ports[0] + 2 * shards))
        # The default offset leaves room for the ports of TLS.
        local.write(local.spec().replace("shards: 3", f"shards: {shards}").replace("bus_offset: 10\n", ""))
        yield Cluster(local, local.ports)


@contextmanager
def sentinels(directory):
    """With haproxy, and the default timeouts. Not deployed yet."""
    with block(10) as ports, ExitStack() as stack:
        local = Deployment(directory, ports[:3])
        stack.callback(local.end)
        (directory / "metrics").touch(0o600)
        (directory / "metrics").write_text(f"{CANARY} of metrics", encoding="utf-8")
        local.write(local.spec(f"replicas: 2\n{HAPROXY}", down_after=10).replace(", failover_timeout: 5", ""))
        yield Sentinels(local, local.ports)
