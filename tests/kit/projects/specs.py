"""Sample specs, one for each kind of host. Their blueprints are kept as golden files, and other tests deploy them."""

from __future__ import annotations

from pathlib import PurePosixPath

from shardwright.app.environment import topology_of
from shardwright.engines import Role
from shardwright.model.certificates import Certificates, Leaf
from shardwright.model.secret import Secret
from shardwright.modes.cluster.processes import processes
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.bundle.facts import BundleFacts
from shardwright.spec.model import (
    ClusterSpec,
    Domain,
    EngineChoice,
    HostSpec,
    Paths,
    Persistence,
    Product,
    Security,
    ServiceManager,
    Ssh,
    UserSpec,
)
from shardwright.spec.model.mounts import MountSpec
from shardwright.spec.model.sidecars import EXPORTER, Listen, Sidecar
from shardwright.spec.model.tls import AuthClients, Tls

NASTY = 'it\'s 100% "safe" #1 $HOME \\n `id` {{ pw }} {% x %} ünïcödé'
BUNDLE = BundleFacts("/archives/valkey-9.1.2.tar.gz", "5e" * 32, "valkey", "9.1.2", "exit 0", "c0" * 32)


def local() -> ClusterSpec:
    """This machine: six nodes, without root and without a service manager."""
    home = PurePosixPath("/home/operator/.shardwright")
    return ClusterSpec(
        name="local",
        engine=EngineChoice(Product.BUNDLED),
        shards=3,
        replicas=1,
        hosts=(HostSpec("here", "127.0.0.1", tuple(range(7000, 7006)), connect="@local", ssh=Ssh(sudo=False)),),
        spread=Domain.NONE,
        service_manager=ServiceManager.DIRECT,
        paths=Paths(*(home / name for name in ("prefix", "config", "data", "run", "log"))),
        user="",
    )


def lab() -> ClusterSpec:
    """Six hosts with systemd and Debian's Valkey."""
    zones = "abcabc"
    return ClusterSpec(
        name="lab",
        engine=EngineChoice(Product.VALKEY, ">=8.0", suite="bookworm-backports"),
        shards=3,
        replicas=1,
        hosts=tuple(HostSpec(f"h{n}", f"10.99.0.{10 + n}", (6379,), zone=zones[n - 1]) for n in range(1, 7)),
        security=Security(Secret("lab-password-of-thirty-two-bytes")),
        service_manager=ServiceManager.SYSTEMD,
    )


def staging() -> ClusterSpec:
    """Redis with two instances per host, data on NFS, another bus port, settings, exporters, and passwords hard to quote."""
    return ClusterSpec(
        name="staging",
        engine=EngineChoice(Product.REDIS, "7.0"),
        shards=3,
        replicas=1,
        hosts=tuple(HostSpec(f"cache-{n}", f"192.0.2.{n}", (6379, 6380), zone=f"z{n}") for n in range(1, 4)),
        bus_offset=11_000,
        settings=(
            ("client-output-buffer-limit", "replica 256mb 64mb 60"),
            ("cluster-node-timeout", "20000"),
            ("maxclients", "80000"),
            ("maxmemory", "1gb"),
            ("tcp-backlog", "8192"),
        ),
        persistence=Persistence(aof=True, fsync="always", save=((900, 1),)),
        mounts=(MountSpec("filer:/export/{host}", "/var/lib/shardwright"),),
        security=Security(
            Secret(NASTY), users=(UserSpec("metrics", Role.EXPORTER, Secret(f"{NASTY} too"), rules=("+info",)),)
        ),
        service_manager=ServiceManager.SYSTEMD,
        exporter=Sidecar(Listen.HOST, 2742, EXPORTER),
    )


def container() -> ClusterSpec:
    """Containers with root but without a service manager, so the server itself changes to its user.

    With TLS, without persistence.
    """
    return ClusterSpec(
        name="cache",
        engine=EngineChoice(Product.REDIS),
        shards=3,
        replicas=1,
        hosts=tuple(HostSpec(f"c{n}", f"2001:db8::{n}", (7000, 7001)) for n in range(1, 4)),
        persistence=Persistence(aof=False, save=()),
        security=Security(open=True),
        tls=Tls("tls", auth_clients=AuthClients.YES),
        service_manager=ServiceManager.DIRECT,
    )


def alpine() -> ClusterSpec:
    """Hosts with OpenRC, and with an exporter of their own."""
    return ClusterSpec(
        name="alpine",
        engine=EngineChoice(Product.VALKEY),
        shards=3,
        replicas=0,
        hosts=tuple(HostSpec(f"a{n}", f"192.0.2.{n}", (6379,)) for n in range(1, 4)),
        security=Security(Secret("alpine-password-of-32-bytes-....")),
        service_manager=ServiceManager.OPENRC,
        exporter=Sidecar(Listen.LOOPBACK, 2742, "/usr/local/bin/redis_exporter"),
    )


SPECS = {spec.__name__: spec for spec in (local, lab, staging, container, alpine)}


def blueprint_of(spec: ClusterSpec, host: str | None = None) -> Blueprint:
    """The blueprint for one host of `spec`, by default the first.

    With TLS, placeholders stand for certificates and keys.
    """
    leaves = {h.name: Leaf(f"the certificate of {h.name}", Secret(f"the key of {h.name}")) for h in spec.hosts}
    certificates = Certificates("the certificate of the CA\n", "tls/ca.crt", leaves, ("", "")) if spec.tls else None
    where, engine = host or spec.hosts[0].name, engine_install(spec, BUNDLE)
    return blueprint(spec, processes(spec, topology_of(spec)), where, engine, certificates)
