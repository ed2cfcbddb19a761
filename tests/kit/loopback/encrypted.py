"""A cluster of real servers that turns TLS on and off like a deploy. Checked with openssl, valkey-cli and redis-py."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import redis
from tests.kit.failures.transports import Dying
from tests.kit.loopback.clusters import Lab, client, lab, nodes_of
from tests.kit.loopback.servers import LocalAddresses, bundled_binary
from tests.kit.projects.certificates import Authority
from tests.kit.traffic.writer import Told, writing
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.adapters.tls_stream import TlsConnector
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.certificate_renewal import CertificateRenewal
from shardwright.members.security.control.tls_change import TlsChange
from shardwright.model.certificates import Certificates, Leaf
from shardwright.model.endpoint import Endpoint
from shardwright.model.report import Report
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.modes.cluster.control.proof import RunResult, verify_only
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.spec.model.tls import Tls

OFFSET = 20_000
PLAIN, BOTH, TLS = (True, False), (True, True), (False, True)
"""Whether servers listen without TLS, and whether with TLS."""
CLI = bundled_binary().with_name("valkey-cli")


@dataclass
class Encrypted:
    """A cluster whose configuration files have the ports in `ports`. Its servers trust the CAs in the file `trusted`."""

    made: Lab
    ca: Authority
    trusted: Path
    leaf: tuple[Path, Path]
    ports: tuple[bool, bool] = PLAIN

    def endpoint(self, seat: Seat) -> Endpoint:
        at = LocalAddresses().endpoint(seat)
        return replace(at, tls_port=at.port + OFFSET) if self.ports[1] else at

    def files(self) -> Mapping[Seat, Mapping[str, str]]:
        plain, tls = self.ports
        names = ("tls-ca-cert-file", "tls-cert-file", "tls-key-file")
        files = {**dict(zip(names, map(str, (self.trusted, *self.leaf)), strict=True)), "tls-auth-clients": "optional"}
        links = {"tls-cluster": "yes", "tls-replication": "yes"}
        return {
            server.seat: {
                "cluster-enabled": "yes",
                "port": str(server.port if plain else 0),
                **({"tls-port": str(server.port + OFFSET), **files, **links} if tls else {}),
            }
            for server in self.made.servers
        }

    def deploy(self, ports: tuple[bool, bool], fatal: int = 0) -> RunResult:
        """Run a deploy whose files are already written. It dies at the effect with the number `fatal`; 0 for none."""
        self.ports = ports
        with self._means(fatal) as context:
            return form_and_verify(self.made.topology, context)

    def verify(self) -> Report:
        """Run the verification, which changes nothing."""
        with self._means() as context:
            return verify_only(self.made.topology, context).report

    @contextmanager
    def _means(self, fatal: int = 0) -> Iterator[RunContext]:
        certificates, tls = self._certificates(), None
        if self.ports[1]:
            tls = TlsConnector(None, certificates, self, plain=self.ports[0])
        transport = RespTransport(self, connect=tls.open if tls else None)
        dying = Dying(transport, fatal)
        change = TlsChange(dying, RealClock(), self.files, transport.reconnect, tls.served if tls else None)
        section = Tls("", plain=self.ports[0])
        renewal = CertificateRenewal(certificates, tls.served, dying, RealClock(), tls=section) if tls else None
        try:
            yield RunContext(dying, RealClock(), tls=change, certificates=renewal)
        finally:
            transport.close()

    def _certificates(self) -> Certificates:
        """The certificates: all hosts share one."""
        cert, key = self.leaf
        leaf = Leaf(cert.read_text(), Secret(key.read_text()))
        hosts = {node.host: leaf for node in self.made.topology.nodes}
        return Certificates(self.trusted.read_text(), str(self.trusted), hosts, (str(cert), str(key)))

    def client(self, port: int) -> redis.Redis:
        if not self.ports[1]:
            return client(port)
        return redis.Redis("127.0.0.1", port + OFFSET, ssl=True, ssl_ca_certs=str(self.ca.cert), decode_responses=True)

    def writing(self, *, tls: bool) -> AbstractContextManager[Told]:
        first = self.made.ports[0]
        return writing(first + OFFSET, ca=self.trusted) if tls else writing(first)

    def assert_served(self) -> None:
        """Check that ports and the cluster bus use TLS as wanted.

        Replicas and clients must be sent to the right ports.
        """
        plain, tls = self.ports
        for port in self.made.ports:
            assert answers("-p", port) == plain
            assert answers("-p", port + OFFSET, "--tls", "--cacert", self.ca.cert) == tls
            assert speaks_tls(port + 10_000, self.ca) == tls
            one = self.client(port)
            told = one.info("replication")
            assert told["role"] == "master" or told["master_link_status"] == "up"
            assert told["role"] == "master" or (told["master_port"] > OFFSET) == tls
            wait_for(partial(self._knows_ports, one), f"{port} sends clients to the right ports")

    def _knows_ports(self, one: redis.Redis) -> bool:
        wanted = {port + OFFSET * self.ports[1] for port in self.made.ports}
        return {row["port"] for row in nodes_of(one).values() if row["connected"]} == wanted

    def lost(self, told: Told) -> list[str]:
        first, trust = self.made.ports[0] + OFFSET * self.ports[1], str(self.ca.cert)
        url = f"rediss://127.0.0.1:{first}?ssl_ca_certs={trust}" if self.ports[1] else f"redis://127.0.0.1:{first}"
        with redis.RedisCluster.from_url(url, decode_responses=True) as everything:
            return [key for key, value in told.acknowledged.items() if everything.get(key) != value]


def answers(*words: object) -> bool:
    """Whether valkey-cli gets an answer with these options."""
    command = [str(word) for word in (CLI, *words, "PING")]
    return "PONG" in subprocess.run(command, capture_output=True, text=True, timeout=10).stdout


def speaks_tls(port: int, ca: Authority) -> bool:
    """Whether openssl gets a certificate of this CA at that port."""
    command = ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-CAfile", str(ca.cert)]
    done = subprocess.run(command, input="", capture_output=True, text=True, timeout=10)
    return "BEGIN CERTIFICATE" in done.stdout and "Verify return code: 0 (ok)" in done.stdout


@contextmanager
def encrypted(directory: Path, binary: Path | None = None) -> Iterator[Encrypted]:
    ca = Authority(directory)
    with lab(directory, binary=binary, settings={"cluster-node-timeout": "5000"}) as made:
        assert made.deploy().healthy
        yield Encrypted(made, ca, ca.cert, ca.leaf("server", "127.0.0.1"))
