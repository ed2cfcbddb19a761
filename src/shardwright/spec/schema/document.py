"""The fields of `cluster.yml`: types, defaults and allowed values. Rules between fields are in `checks`.

Knows nothing of YAML or line numbers. Every section is a strict pydantic model that rejects unknown keys. Sections are
validated one by one, so a mistake in one hides none in another.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, InstanceOf, model_validator

from shardwright.model.input_limits import INSTANCES, REPLICAS, SHARDS
from shardwright.model.secret import Secret
from shardwright.spec.inventory import Tool
from shardwright.spec.model import (
    ENGINE_SAVE,
    HOURLY_SAVE,
    Access,
    Domain,
    Mode,
    Platform,
    Product,
    ServiceManager,
    Transport,
)
from shardwright.spec.model.sidecars import EXPORTER, HAPROXY, IDLE_SECONDS, Listen
from shardwright.spec.schema.expose import ExposeSection
from shardwright.spec.schema.firewall import FirewallSection
from shardwright.spec.schema.modules import ModuleSection
from shardwright.spec.schema.policies import (
    AffinitySection,
    BudgetSection,
    NetworkPolicySection,
    PatchSection,
    SecurityContextSection,
    policy_or_false,
)
from shardwright.spec.schema.repository import RepositorySection
from shardwright.spec.schema.section import AnyPath, PathText, Section
from shardwright.spec.schema.security import PasswordSection, SecuritySection, TlsSection, UserSection
from shardwright.spec.schema.storage import BackupSection, MountSection, RestoreSection, StorageSection
from shardwright.spec.values import names, single_values
from shardwright.spec.values.names import refuse
from shardwright.spec.values.value_limits import Between, word

SHARD_RANGE = Between(0, SHARDS, "shards-out-of-range", "shards")
REPLICA_RANGE = Between(0, REPLICAS, "replicas-out-of-range", "replicas a shard")


def _between(low: int, high: int, code: str, what: str) -> AfterValidator:
    return AfterValidator(Between(low, high, code, what))


class Fsync(StrEnum):
    """How often the append-only file is synced to disk."""

    ALWAYS = "always"
    EVERYSEC = "everysec"
    NO = "no"


_OPTIONAL = BeforeValidator(lambda given: None if given is False else given)
"""For sections that may be ``false``."""
Port = Annotated[int, AfterValidator(single_values.port)]
UserText = Annotated[str, AfterValidator(names.user_name)]
DomainText = Annotated[str, AfterValidator(names.domain_name)]


class EngineSection(Section):
    """``engine: bundled`` is short for ``engine: {product: bundled}``."""

    product: Annotated[str, AfterValidator(word(Product))] = Field(description="redis, valkey or bundled")
    version: Annotated[str, AfterValidator(single_values.version)] = Field(
        default="any", description="a version or range, in quotes"
    )
    bundle: PathText = Field(default="", description="path of a bundle")
    suite: DomainText = Field(default="", description="a Debian suite, such as bookworm-backports")
    program: PathText = Field(default="", description="path of your own server on the hosts")
    repository: RepositorySection | None = Field(default=None, description="redis, valkey, or a URL and its key")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        return {"product": data} if isinstance(data, str) else data


class SshSection(Section):
    """The ssh fields of a host override those at the top level."""

    user: UserText = Field(default="", description="a login name")
    port: Annotated[int, _between(1, 65_535, "port-out-of-range", "a TCP port")] = Field(
        default=22, description="a TCP port"
    )
    key: PathText = Field(default="", description="path of a private key")
    known_hosts: PathText = Field(default="", description="path of a known_hosts file")
    strict_host_key: bool = Field(default=True, description="whether unknown host keys are refused")
    sudo: bool = Field(default=True, description="whether to become root by sudo")
    sudo_password: PasswordSection = Field(default=SecuritySection().password, description="where to read it")
    jump: Annotated[str, AfterValidator(names.jump)] = Field(default="", description="jump hosts: [user@]host[:port]")
    config: PathText = Field(default="", description="path of an ssh configuration")


class HostSection(Section):
    """One machine."""

    name: Annotated[str, AfterValidator(names.host_name)] = Field(description="a host name in lower case")
    address: Annotated[str, AfterValidator(names.address)] = Field(description="an IP address or a DNS name")
    announce: Annotated[str, AfterValidator(names.address)] = Field(default="", description="its address outside NAT")
    hostname: Annotated[str, AfterValidator(names.host_name)] = Field(default="", description="its name for clients")
    zone: DomainText = Field(default="", description="name of its zone")
    rack: DomainText = Field(default="", description="name of its rack")
    instances: Annotated[int, _between(0, INSTANCES, "instances-out-of-range", "servers")] = Field(
        default=1, description="servers on it; 0 for only a Sentinel"
    )
    ports: list[Port] = Field(default=[], description="client ports, instead of instances")
    connect: Annotated[str, AfterValidator(names.connect_name)] = Field(default="", description="its address for ssh")
    ssh: SshSection = Field(default=SshSection(), description="what differs from the ssh section")
    leaving: bool = Field(default=False, description="whether to move its data to other hosts")

    @model_validator(mode="before")
    @classmethod
    def _one_count(cls, data: Any) -> Any:
        return _instances_or_ports(data)


class InventorySshSection(SshSection):
    """The login that an inventory gave. It takes every user and path that the inventory's own tool takes."""

    user: Annotated[str, AfterValidator(names.login_name)] = Field(default="", description="a login name")
    key: AnyPath = Field(default="", description="path of a private key")
    known_hosts: AnyPath = Field(default="", description="path of a known_hosts file")
    config: AnyPath = Field(default="", description="path of an ssh configuration")


class InventoryHostSection(HostSection):
    """A host that an inventory gave. Unlike a file, an inventory may hold a secret, and its order decides nothing."""

    ssh: InventorySshSection = Field(default=InventorySshSection(), description="its login")
    sudo_password: InstanceOf[Secret] | None = None
    sentinel: bool = Field(default=False, description="whether it gets a Sentinel before other hosts do")


class InventorySection(Section):
    """The hosts of a group of a pyinfra or Ansible inventory."""

    inventory: AnyPath = Field(default="", description="path of the inventory")
    group: str = Field(description="a group of the inventory")
    tool: Annotated[str, AfterValidator(word(Tool))] = Field(default="", description="pyinfra or ansible")
    instances: Annotated[int, _between(1, INSTANCES, "instances-out-of-range", "servers")] = Field(
        default=1, description="servers on each host"
    )
    ports: list[Port] = Field(default=[], description="client ports of each host, instead of instances")

    @model_validator(mode="before")
    @classmethod
    def _one_count(cls, data: Any) -> Any:
        return _instances_or_ports(data)


def _instances_or_ports(data: Any) -> Any:
    if isinstance(data, dict) and "instances" in data and "ports" in data:
        raise refuse("instances-and-ports", "both instances and ports", "one of them", "remove one of them")
    return data


class PersistenceSection(Section):
    """What survives a restart."""

    aof: bool = Field(default=True, description="whether an append-only file is written")
    fsync: Annotated[str, AfterValidator(word(Fsync))] = Field(default="everysec", description="always, everysec or no")
    save: list[Annotated[tuple[int, int], BeforeValidator(single_values.save)]] = Field(
        default=[*HOURLY_SAVE], description='items "SECONDS CHANGES"; without aof, the default is that of the engine'
    )

    @property
    def save_points(self) -> tuple[tuple[int, int], ...]:
        """`save`, or the default that suits `aof`."""
        return tuple(self.save) if self.aof or "save" in self.model_fields_set else ENGINE_SAVE


class PathsSection(Section):
    """Directories on the hosts. `base` holds all that are not given."""

    base: PathText = Field(default="", description="a directory")
    prefix: PathText = Field(default="", description="a directory")
    config: PathText = Field(default="", description="a directory")
    data: PathText = Field(default="", description="a directory")
    run: PathText = Field(default="", description="a directory")
    log: PathText = Field(default="", description="a directory")


class PullPolicy(StrEnum):
    """When a node pulls the image, as in Kubernetes."""

    ALWAYS = "Always"
    MISSING = "IfNotPresent"
    NEVER = "Never"


class ExportSection(Section):
    """A directory on an NFS server that holds a directory for each pod."""

    server: Annotated[str, AfterValidator(names.connect_name)] = Field(description="name or address of the NFS server")
    path: Annotated[str, AfterValidator(names.exported_path)] = Field(description="a directory that it exports")
    ssh: SshSection | None = Field(default=None, description="how to log in there, to create the directories")
    connect: Annotated[str, AfterValidator(names.connect_name)] = Field(default="", description="its address for ssh")
    directory: Annotated[str, AfterValidator(names.exported_path)] = Field(default="", description="path on its disk")


class VolumeSection(Section):
    """The volume of each pod."""

    size: Annotated[str, AfterValidator(names.quantity)] = Field(default="10Gi", description="a size such as 10Gi")
    sentinelSize: Annotated[str, AfterValidator(names.quantity)] = Field(
        default="1Gi", description="a size for the pod with only a Sentinel (replicas: 1); at most size"
    )
    storageClassName: Annotated[str, AfterValidator(names.dotted_name)] = Field(
        default="", description="name of a StorageClass"
    )
    nfs: ExportSection | None = Field(default=None, description="an export with a directory for each pod")
    local: Annotated[str, AfterValidator(names.exported_path)] = Field(default="", description="a directory on nodes")
    provisioner: str = Field(default="", description="provisioner of a StorageClass that shardwright creates")
    parameters: dict[str, str] = Field(default={}, description="parameters of that provisioner")
    mountOptions: list[str] = Field(default=[], description="mount options of the volumes")
    emptyDir: bool = Field(default=False, description="true or false: no claims, for servers without persistence")


class NodeSection(Section):
    """A Kubernetes node that shardwright prepares by ssh."""

    name: Annotated[str, AfterValidator(names.host_name)] = Field(description="the node's name in Kubernetes")
    connect: Annotated[str, AfterValidator(names.connect_name)] = Field(default="", description="its address for ssh")
    ssh: SshSection = Field(default=SshSection(), description="what differs from kubernetes.ssh")


class ResourcesSection(Section):
    """What a container needs, and what it may use."""

    requests: dict[str, str | int | float] = Field(default={}, description="amounts, such as  cpu: 500m")
    limits: dict[str, str | int | float] = Field(default={}, description="amounts, such as  memory: 2Gi")


class KubernetesSection(Section):
    """Where pods run, and their settings. Fields with the names of Kubernetes fields are passed on unchanged."""

    image: Annotated[str, AfterValidator(names.image)] = Field(default="", description="an image of the server")
    nodes: list[NodeSection] = Field(default=[], description="the nodes that pods may use, to be prepared by ssh")
    ssh: SshSection = Field(default=SshSection(), description="how these nodes are reached")
    bundles: list[PathText] = Field(default=[], description="bundles for nodes with other architectures")
    context: str = Field(default="", description="a context of the kubeconfig")
    kubeconfig: PathText = Field(default="", description="path of a kubeconfig")
    namespace: Annotated[str, AfterValidator(names.object_name)] = Field(default="", description="a namespace")
    clusterDomain: Annotated[str, AfterValidator(names.dotted_name)] = Field(
        default="cluster.local", description="the DNS domain of the Kubernetes cluster, for certificates"
    )
    access: Annotated[str, AfterValidator(word(Access))] = Field(
        default="port-forward", description="port-forward or direct"
    )
    storage: VolumeSection = Field(default=VolumeSection(), description="the volume of each pod")
    resources: ResourcesSection = Field(default=ResourcesSection(), description="requests and limits")
    sidecarResources: ResourcesSection = Field(default=ResourcesSection(), description="those of other containers")
    healAfter: Annotated[int, _between(0, 604_800, "heal-after-out-of-range", "seconds")] = Field(
        default=0,
        description="seconds after which the members of an unreachable node are recreated elsewhere; 0: never",
    )
    retireAfter: Annotated[int, _between(0, 604_800, "heal-after-out-of-range", "seconds")] = Field(
        default=0, description="seconds after which an evicted member gives up its volume on a drained node; 0: never"
    )
    expose: ExposeSection | None = Field(default=None, description="Services for clients outside Kubernetes")
    adopt: dict[str, str] = Field(default={}, description="labels of the pods of a cluster to take over")
    labels: dict[str, str] = Field(default={}, description="labels of all objects")
    annotations: dict[str, str] = Field(default={}, description="annotations of the pods")
    nodeSelector: dict[str, str] = Field(default={}, description="labels of the nodes to use")
    tolerations: list[dict[str, str | int]] = Field(default=[], description="taints to tolerate")
    affinity: AffinitySection = Field(default=AffinitySection(), description="more rules for the scheduler")
    podDisruptionBudget: BudgetSection = Field(default=BudgetSection(), description="what drains and restarts may take")
    serviceAccountName: Annotated[str, AfterValidator(names.dotted_name)] = Field(
        default="", description="name of a ServiceAccount"
    )
    securityContext: SecurityContextSection = Field(
        default=SecurityContextSection(), description="user and group IDs of the pods, or none"
    )
    networkPolicy: Annotated[NetworkPolicySection | None, BeforeValidator(policy_or_false)] = Field(
        default=NetworkPolicySection(), description="who may connect, or false"
    )
    patches: list[PatchSection] = Field(default=[], description="patches for the pods and Services")
    priorityClassName: str = Field(default="", description="name of a PriorityClass")
    imagePullPolicy: Annotated[str, AfterValidator(word(PullPolicy))] = Field(
        default="IfNotPresent", description="Always, IfNotPresent or Never"
    )
    imagePullSecrets: list[str] = Field(default=[], description="names of Secrets")


_MOST_SECONDS = 2**31 // 1000
"""Sentinels and haproxy read their times as milliseconds, in 32 bits."""


class SentinelSection(Section):
    """The Sentinels that watch a primary. Times are whole seconds."""

    primary_name: Annotated[str, AfterValidator(names.primary_name)] = Field(
        default="", description="what clients ask the Sentinels for"
    )
    port: Port | None = Field(default=None, description="port of the Sentinels; by default 20000 above port")
    count: Annotated[int, _between(3, 99, "sentinels-out-of-range", "Sentinels")] = Field(
        default=3, description="Sentinels, best an odd number"
    )
    quorum: Annotated[int, _between(1, 99, "quorum-out-of-range", "Sentinels")] | None = Field(
        default=None, description="Sentinels that must agree that the primary is down"
    )
    down_after: Annotated[int, _between(1, _MOST_SECONDS, "down-after-out-of-range", "seconds")] = Field(
        default=10, description="seconds without an answer after which a server counts as down"
    )
    failover_timeout: Annotated[int, _between(1, _MOST_SECONDS, "failover-timeout-out-of-range", "seconds")] = Field(
        default=15, description="seconds that one failover may take"
    )
    parallel_syncs: Annotated[int, _between(1, 2**31 - 1, "parallel-syncs-out-of-range", "replicas")] = Field(
        default=1, description="replicas that switch to a new primary at the same time"
    )
    open: bool = Field(default=False, description="whether clients may look up the primary without a password")


class SidecarSection(Section):
    """A program beside each server. ``true`` is short for ``{}``."""

    listen: Annotated[str, AfterValidator(word(Listen))]
    port_offset: Annotated[int, _between(1, 64_511, "sidecar-port-out-of-range", "an offset")]
    program: PathText
    image: Annotated[str, AfterValidator(names.image)] = Field(default="", description="its image, on Kubernetes")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        return {} if data is True else data


class ExporterSection(SidecarSection):
    """The exporters for Prometheus."""

    listen: Annotated[str, AfterValidator(word(Listen))] = Field(default="loopback", description="loopback or host")
    port_offset: Annotated[int, _between(1, 64_511, "sidecar-port-out-of-range", "an offset")] = Field(
        default=2_742, description="port of an exporter minus port of its server"
    )
    program: PathText = Field(default=EXPORTER, description="path of redis_exporter on the hosts")


class HaproxySection(SidecarSection):
    """The proxies that route clients to the primary."""

    listen: Annotated[str, AfterValidator(word(Listen))] = Field(default="host", description="loopback or host")
    port_offset: Annotated[int, _between(1, 64_511, "sidecar-port-out-of-range", "an offset")] = Field(
        default=10_000, description="port of a proxy minus port of the server beside it"
    )
    program: PathText = Field(default=HAPROXY, description="path of haproxy on the hosts")
    timeout: Annotated[int, _between(0, _MOST_SECONDS, "proxy-timeout-out-of-range", "seconds")] = Field(
        default=IDLE_SECONDS, description="seconds after which an idle connection is closed; 0 for never"
    )
    reads: bool = Field(default=False, description="whether there is an address for reads, which leads to replicas")
    read_port_offset: Annotated[int, _between(1, 64_511, "sidecar-port-out-of-range", "an offset")] = Field(
        default=11_000, description="port for reads minus port of the server; setting it turns reads on"
    )


class SpecSection(Section):
    """All of `cluster.yml`. The loader validates each field separately and never creates this class."""

    name: Annotated[str, AfterValidator(names.cluster_name)] = Field(description="the cluster's name")
    mode: Annotated[str, AfterValidator(word(Mode))] = Field(
        default="cluster", description="cluster, sentinel or standalone"
    )
    platform: Annotated[str, AfterValidator(word(Platform))] = Field(default="hosts", description="hosts or kubernetes")
    engine: EngineSection = Field(description="redis, valkey or bundled")
    shards: Annotated[int, AfterValidator(SHARD_RANGE)] = Field(default=3, description="shards, at least 3")
    replicas: Annotated[int, AfterValidator(REPLICA_RANGE)] = Field(default=1, description="replicas of each shard")
    port: Port = Field(default=6379, description="first client port, 1024 to 65535")
    bus_offset: Annotated[int, _between(1, 64_511, "bus-offset-out-of-range", "an offset")] = Field(
        default=10_000, description="bus port minus client port"
    )
    spread: Annotated[str, AfterValidator(word(Domain))] = Field(default="host", description="none, host, rack or zone")
    primary_zone: DomainText = Field(default="", description="the zone in which the primaries should be")
    max_unavailable: Annotated[int | str, BeforeValidator(lambda given: str(single_values.max_unavailable(given)))] = (
        Field(default=1, description="hosts or pods that may restart together: a number, or a share such as 34%")
    )
    ssh: SshSection = Field(default=SshSection(), description="ssh for all hosts")
    hosts: list[HostSection] = Field(description="the machines")
    settings: dict[str, Annotated[str, BeforeValidator(single_values.setting)]] = Field(
        default={}, description="directives of the server"
    )
    modules: list[ModuleSection] = Field(default=[], description="modules that every server loads")
    persistence: PersistenceSection = Field(default=PersistenceSection(), description="what survives a restart")
    storage: list[StorageSection] = Field(default=[], description="directories for data and backups")
    mounts: list[MountSection] = Field(default=[], description="file systems to mount")
    backup: BackupSection | None = Field(default=None, description="scheduled backups")
    restore: RestoreSection | None = Field(default=None, description="the backups that reinstalled hosts start with")
    security: SecuritySection = Field(default=SecuritySection(), description="password")
    users: dict[str, UserSection] = Field(default={}, description="users of the servers, by name")
    tls: Annotated[TlsSection | None, _OPTIONAL] = Field(
        default=None, description="true, or where the certificates are"
    )
    exporter: Annotated[ExporterSection | None, _OPTIONAL] = Field(
        default=None, description="true, or how Prometheus reaches the exporters"
    )
    haproxy: Annotated[HaproxySection | None, _OPTIONAL] = Field(
        default=None, description="true, or how clients reach the proxies"
    )
    firewall: Annotated[FirewallSection | None, _OPTIONAL] = Field(
        default=None, description="who may connect, such as {clients: [192.0.2.0/24]}"
    )
    service_manager: Annotated[str, AfterValidator(word(ServiceManager))] = Field(
        default="auto", description="auto or a manager"
    )
    transport: Annotated[str, AfterValidator(word(Transport))] = Field(default="direct", description="direct or ssh")
    paths: PathsSection = Field(default=PathsSection(), description="directories on the hosts")
    user: UserText = Field(default="shardwright", description="the servers' user; empty for the current one")
    user_id: Annotated[int, _between(1, 2**31 - 1, "user-id-out-of-range", "an ID")] | None = Field(
        default=None, description="ID of the servers' user; by default each host chooses one"
    )
    kubernetes: KubernetesSection | None = Field(default=None, description="where the pods run")
    sentinel: SentinelSection = Field(default=SentinelSection(), description="the Sentinels, with mode: sentinel")
    canary: bool = Field(default=True, description="whether verify writes and removes a key in every shard")
