"""The contents of `cluster.yml`, fully validated.

Knows nothing of YAML or line numbers: the loader (`spec.load`) does. Version ranges stay text here, because only
`engines` can compare versions.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import PurePosixPath
from typing import Any

from shardwright.engines.acl_roles import DISPENSABLE, Role
from shardwright.engines.reserved_directives import PER_SERVER
from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX, NO_PASSWORD, STAND_IN
from shardwright.model.backup_place import Place
from shardwright.model.login import Login
from shardwright.model.masking import MASK
from shardwright.model.rule_need import RuleNeed
from shardwright.model.secret import Secret
from shardwright.model.server_modules import Module
from shardwright.spec.memory_room import HostMemory
from shardwright.spec.model.backup_schedule import BackupSchedule
from shardwright.spec.model.expose import Expose
from shardwright.spec.model.firewall import FirewallSpec
from shardwright.spec.model.listeners import Listeners
from shardwright.spec.model.max_unavailable import MaxUnavailable
from shardwright.spec.model.mounts import MountSpec
from shardwright.spec.model.policies import DEFAULT_IDS, NetworkRules, Patch, pod_security
from shardwright.spec.model.repository import Repository
from shardwright.spec.model.sidecars import Sidecar
from shardwright.spec.model.tls import AuthClients, Tls

PORT = "{port}"
"""In a path under `settings`, it stands for the port of each server."""
STANDARD_OUTPUT = ("", "/dev/stdout", "/dev/stderr")
"""Values of `logfile` that mean the usual log. A server could not open the last two: the journal is a socket."""
NO_LOG = "/dev/null"
SENTINEL_OFFSET = 20_000
"""The usual distance from the port of a server to that of the Sentinel beside it: 6379 and 26379."""


class Product(StrEnum):
    """What is installed: Redis or Valkey from the distribution, or the Valkey that this package contains."""

    REDIS = "redis"
    VALKEY = "valkey"
    BUNDLED = "bundled"


class Mode(StrEnum):
    """What the servers form: a cluster with hash slots, one primary watched by Sentinels, or a single server."""

    CLUSTER = "cluster"
    SENTINEL = "sentinel"
    STANDALONE = "standalone"

    @property
    def sharded(self) -> bool:
        """Whether the keys are spread over shards whose servers talk over a cluster bus. If not, there is one shard."""
        return self is Mode.CLUSTER


class Platform(StrEnum):
    """Where the servers run: on VMs, bare metal or this machine; or in pods. Use cases ask only for its properties."""

    HOSTS = "hosts"
    KUBERNETES = "kubernetes"

    @property
    def keeps_starting(self) -> bool:
        """Whether it starts each server that is down again and again, even if the files of that server are damaged."""
        return self is Platform.KUBERNETES

    @property
    def changes_ports_live(self) -> bool:
        """Whether running servers can get other ports, and turn TLS on or off."""
        return self is Platform.HOSTS

    @property
    def shows_disks(self) -> bool:
        """Whether each look shows the files aside. If not, a start since the last record of keys calls for a survey."""
        return self is Platform.HOSTS

    @property
    def drill_verb(self) -> str:
        """The words for what a drill does to its target."""
        return "break" if self is Platform.HOSTS else "delete pods by force:"


class ServiceManager(StrEnum):
    """What starts and supervises the servers. `AUTO` takes what the host has: systemd, else OpenRC, else direct."""

    AUTO = "auto"
    SYSTEMD = "systemd"
    OPENRC = "openrc"
    DIRECT = "direct"


class Transport(StrEnum):
    """How the control machine connects to nodes: by TCP, or through the hosts' ssh connections."""

    DIRECT = "direct"
    SSH = "ssh"


class Domain(StrEnum):
    """Failure domain in which a shard may have only one member."""

    NONE = "none"
    HOST = "host"
    RACK = "rack"
    ZONE = "zone"


@dataclass(frozen=True, slots=True)
class EngineChoice:
    """Product, version range as written (``"any"``, ``"7.0"``, ``">=8,<9"``), and the path of a bundle, if given."""

    product: Product
    version: str = "any"
    bundle: str | None = None
    suite: str | None = None
    """Another Debian suite to install from, such as ``bookworm-backports``; None: the suites of the host."""
    program: str | None = None
    """Path of a server that the user provides on the hosts."""
    repository: Repository | None = None

    @property
    def from_bundle(self) -> bool:
        """Whether the servers come from a bundle: the default one, or the one in `bundle`."""
        return self.product is Product.BUNDLED or self.bundle is not None


@dataclass(frozen=True, slots=True)
class Ssh:
    """How to log in to a host. Where a field is None, the user's ssh configuration decides.

    `key`, `known_hosts` and `config` are paths on the control machine.
    """

    user: str | None = None
    port: int | None = None
    key: str | None = None
    known_hosts: str | None = None
    strict_host_key: bool = True
    sudo: bool = True
    jump: str | None = None
    sudo_password: Secret | None = None
    config: str | None = None


@dataclass(frozen=True, slots=True)
class HostSpec:
    """One machine that runs `len(ports)` servers.

    `address` is the IP address that the servers listen on; others use `announced`. `connect` is the target of ssh;
    ``@local`` is the control machine itself. `hostname` is the name that the servers announce to clients. `leaving`:
    the host is reachable, but all servers are to be moved away from it.
    """

    name: str
    address: str
    ports: tuple[int, ...]
    zone: str = ""
    rack: str = ""
    connect: str = ""
    ssh: Ssh = field(default_factory=Ssh)
    leaving: bool = False
    hostname: str = ""
    sentinel: bool = False
    """Whether the inventory asks for a Sentinel on this host."""
    serverless_ports: tuple[int, ...] = ()
    """The ports of its seats that have a Sentinel, but no server. Nothing listens on these ports themselves."""
    announce: str = ""
    """The IP address that a NAT translates to `address`; empty if the host is not behind NAT."""
    dns_names: tuple[tuple[str, str], ...] = ()
    """The DNS names that were given for `address` and `announce`, each with its IP address."""

    @property
    def is_remote_loopback(self) -> bool:
        """Whether it is another machine whose servers are on loopback. Its address then does not identify it."""
        return self.connect != "@local" and (self.announced == "::1" or self.announced.startswith("127."))

    @property
    def announced(self) -> str:
        """The IP address by which other hosts, clients and shardwright know the host."""
        return self.announce or self.address

    @property
    def addresses(self) -> tuple[str, ...]:
        """The IP addresses that its connections may come from: `announced`, and `address` if that differs."""
        return tuple(dict.fromkeys((self.announced, self.address)))

    @property
    def paths(self) -> tuple[tuple[str, str, str], ...]:
        """Zone, rack and host of each of its servers."""
        return ((self.zone, self.rack, self.name),) * len(self.ports)


ENGINE_SAVE = ((3600, 1), (300, 100), (60, 10_000))
"""The engines' own save points, and the default without an append-only file."""
HOURLY_SAVE = ((3600, 1),)
"""The default beside an append-only file. A start loads no snapshot then, but each one writes all data."""


@dataclass(frozen=True, slots=True)
class Persistence:
    """What survives a restart.

    `save` holds RDB save points as (seconds, changes). If it is empty and `aof` is off, a restart loses all data.
    """

    aof: bool = True
    fsync: str = "everysec"
    save: tuple[tuple[int, int], ...] = HOURLY_SAVE

    @property
    def uses_disk(self) -> bool:
        """Whether running servers write their data to disk, in an append-only file or in snapshots."""
        return self.aof or bool(self.save)


@dataclass(frozen=True, slots=True)
class UserSpec:
    """One user of the servers. They accept `previous` as well as `password`, and reject `retired`.

    `rules` are the user's ACL rules for keys, channels and commands. `hashes` are the SHA-256 of further passwords,
    which shardwright does not know. `also_valid` and `also_retired` are not in `cluster.yml`: they come from a rotation
    that a reconciler has begun.
    """

    name: str
    role: Role
    password: Secret | None = None
    previous: Secret | None = None
    retired: Secret | None = None
    rules: tuple[str, ...] = ()
    hashes: tuple[Secret, ...] = ()
    also_valid: tuple[Secret, ...] = ()
    also_retired: tuple[Secret, ...] = ()

    @property
    def enabled(self) -> bool:
        """Whether it may log in."""
        return self.role is not Role.NONE

    @property
    def valid(self) -> tuple[Secret, ...]:
        """The passwords that servers should accept."""
        given = (self.password, *self.all_previous) if self.enabled else ()
        return tuple(secret for secret in given if secret is not None)

    @property
    def all_previous(self) -> tuple[Secret, ...]:
        """The passwords that are valid beside `password`."""
        return self.also_valid if self.previous is None else (self.previous, *self.also_valid)

    @property
    def all_retired(self) -> tuple[Secret, ...]:
        """The passwords that servers should reject."""
        return self.also_retired if self.retired is None else (self.retired, *self.also_retired)

    @property
    def logins(self) -> tuple[Login, ...]:
        """One login for each password. The first is the one that servers should accept."""
        given = (self.password, *self.all_previous, *self.all_retired)
        return tuple(Login(secret, self.name) for secret in given if secret is not None)


@dataclass(frozen=True, slots=True)
class Security:
    """Who may log in to the servers, and which users shardwright and the replicas log in as.

    The first fields are for the user `default`. It has no password only if all addresses are loopback, `open` is set,
    or the user is switched off. Servers accept `previous` as well, and reject `retired`; running servers may still know
    only one of these. `users` are the users in `cluster.yml`; `default` is among them only if its rights are limited.
    `identity` tells this deployment from all others that its members can reach; empty if nothing does.
    `denials` are the rules for disabled commands, such as ``-keys``. `default` has them even if it is not in `users`.
    `open_sentinels`: servers have passwords, but Sentinels answer look-ups without one.
    `bars_strangers`: members are open and on hosts, so they get the user of `server.stranger_user`.
    `needs_stand_in`: `denials` take commands that shardwright needs, and there is no operator.
    `keeps_stand_in`: there is an operator, but a `cluster.yml` without it would need the stand-in to log in.
    `sidecar`: the user of `server.sidecar_user`, if sidecars need it. It has no password until a run has found that.
    `ends_sidecar`: this run gives all sidecars their login, so it may turn off that user if they no longer need it.
    `trusted_network`: the user says that the network lets only members reach the cluster bus.
    `needs`: the rules of `users` and `denials` that not all servers know: see `server.known_rules`.
    """

    password: Secret | None = None
    open: bool = False
    previous: Secret | None = None
    retired: Secret | None = None
    users: tuple[UserSpec, ...] = ()
    also_valid: tuple[Secret, ...] = ()
    also_retired: tuple[Secret, ...] = ()
    identity: str = ""
    has_sentinels: bool = False
    denials: tuple[str, ...] = ()
    open_sentinels: bool = False
    bars_strangers: bool = False
    needs_stand_in: bool = False
    keeps_stand_in: bool = False
    sidecar: UserSpec | None = None
    ends_sidecar: bool = False
    trusted_network: bool = False
    needs: tuple[RuleNeed, ...] = ()

    @property
    def default(self) -> UserSpec:
        """The user of clients that log in without a user name."""
        named = next((user for user in self.users if user.name == DEFAULT), None)
        named = named or UserSpec(DEFAULT, Role.OPERATOR, rules=("~*", "&*", "+@all", *self.denials))
        named = replace(named, also_valid=self.also_valid, also_retired=self.also_retired)
        return replace(named, password=self.password, previous=self.previous, retired=self.retired)

    @property
    def others(self) -> tuple[UserSpec, ...]:
        """All users but `default`."""
        return tuple(user for user in self.users if user.name != DEFAULT)

    @property
    def sidecar_login(self) -> Login | None:
        """The login of exporters and proxies, with the old password while it changes: Sentinels learn the new one last."""
        if self.sidecar is not None:
            return Login(self.sidecar.password or Secret(MASK, hidden=""), self.sidecar.name)  # outside a run, a mask
        exporters = (user for user in self.others if user.role is Role.EXPORTER and user.valid)
        return next((Login(user.previous or user.valid[0], user.name) for user in exporters), None)

    @property
    def closed(self) -> bool:
        """Whether servers have passwords. They reject clients without one, unless `open` is set, too."""
        return self.password is not None or bool(self.users) or self.needs_stand_in

    @property
    def has_logins(self) -> bool:
        """Whether anybody logs in to the servers, if only their replicas."""
        return self.closed or bool(self.member_users)

    @property
    def restricts(self) -> bool:
        """Whether servers have logins or disabled commands."""
        return self.has_logins or bool(self.denials)

    @property
    def requires_login(self) -> bool:
        """Whether servers reject clients without a password."""
        return self.closed and not self.open

    @property
    def login(self) -> Login | None:
        """The login of shardwright: the first operator, else `default`; None if servers need no password."""
        return next(iter(self.first(Role.OPERATOR).logins), None)

    @property
    def replication(self) -> Login | None:
        """The login of replicas at their primaries, and of the scripts on the hosts."""
        return next(iter(self.member_user(Role.REPLICATION).logins), None)

    @property
    def member_users(self) -> tuple[UserSpec, ...]:
        """The users that servers have beyond those of `cluster.yml`: see `member_user`."""
        roles = (Role.REPLICATION, Role.SENTINEL) if self.has_sentinels else (Role.REPLICATION,)
        operator = self._stand_in if self.keeps_stand_in else self.first(Role.OPERATOR)
        users = dict.fromkeys((*map(self.member_user, roles), operator))
        sidecars = (self.sidecar,) if self.sidecar is not None and self.sidecar.valid else ()
        return (*(user for user in users if user.name.startswith(MEMBER_PREFIX)), *sidecars)

    def member_user(self, role: Role) -> UserSpec:
        """The user that replicas or Sentinels log in as.

        They trust whatever answers at an address, and two deployments may share a password. So with an `identity`, they
        get a copy of their user, under a name that the servers of any other deployment refuse.
        """
        user = self.first(role)
        # A standalone server needs no user for replicas, but its scripts need more than a limited `default` may do.
        if user.name == DEFAULT and (role is Role.SENTINEL or user.role is not Role.OPERATOR):
            user = self.first(Role.OPERATOR)
        # Scripts use CONFIG where they may. But replicas that need no login get none: it could not be taken back.
        if user.name == DEFAULT and self.needs_stand_in and (user.valid or self.identity):
            user = self._stand_in
        # A replica gives up if its login fails, even at an open server. A Sentinel goes on as `default`.
        if self.identity and self.open and role is Role.REPLICATION and not user.valid:
            user = replace(user, password=Secret(NO_PASSWORD))
        if not self.identity or not user.valid:
            return user
        return replace(user, name=f"{MEMBER_PREFIX}{role.value}:{self.identity}", hashes=())

    @property
    def logins(self) -> tuple[Login, ...]:
        """All known logins. The first are the most likely to have the right to change a server."""
        users = [self.first(Role.OPERATOR), self.default, *self.others]
        if self.has_sentinels:
            users.append(self._stand_in)  # an earlier deploy may have opened them
        return tuple(dict.fromkeys(login for user in users for login in user.logins))

    @property
    def former_logins(self) -> tuple[Login, ...]:
        """Logins beyond `logins`, for a server on which an earlier deploy has disabled commands such as CONFIG."""
        logins = (*self._stand_in.logins, Login(Secret(NO_PASSWORD, hidden=""), STAND_IN))
        return tuple(login for login in logins if login not in self.logins)

    @property
    def _stand_in(self) -> UserSpec:
        rules = ("~*", "&*", "+@all", *(rule for rule in self.denials if rule[1:] in DISPENSABLE))
        user = replace(self.default, name=STAND_IN, role=Role.OPERATOR, rules=rules, hashes=())
        if user.password is None and (self.needs_stand_in or (self.keeps_stand_in and self.open)):
            return replace(user, password=Secret(NO_PASSWORD))
        return user

    def first(self, role: Role) -> UserSpec:
        """The first user with this role that can log in; else `default`, or what stands in for it."""
        stands_in = role is Role.OPERATOR and (self.open_sentinels or self.needs_stand_in)
        usual = self._stand_in if stands_in else self.default
        return next((user for user in self.others if user.role is role and user.valid), usual)


@dataclass(frozen=True, slots=True)
class Paths:
    """Absolute directories on the hosts. The loader sets defaults that suit the service manager."""

    prefix: PurePosixPath = PurePosixPath("/opt/shardwright")
    config: PurePosixPath = PurePosixPath("/etc/shardwright")
    data: PurePosixPath = PurePosixPath("/var/lib/shardwright")
    run: PurePosixPath = PurePosixPath("/run/shardwright")
    log: PurePosixPath = PurePosixPath("/var/log/shardwright")


class Access(StrEnum):
    """How the control machine connects to pods: through the API server, or directly by TCP."""

    PORT_FORWARD = "port-forward"
    DIRECT = "direct"


@dataclass(frozen=True, slots=True)
class StorageClass:
    """A StorageClass that shardwright creates for a cluster; the fields are those of Kubernetes."""

    provisioner: str
    parameters: tuple[tuple[str, str], ...] = ()
    mount_options: tuple[str, ...] = ()

    @property
    def on_nfs(self) -> bool:
        """Whether nodes need the NFS client."""
        return "nfs" in self.provisioner

    @property
    def open_to_all(self) -> bool:
        """Whether the driver lets all users write to a new volume."""
        return self.on_nfs and dict(self.parameters).get("mountPermissions") == "0777"


@dataclass(frozen=True, slots=True)
class NfsExport:
    """A directory on an NFS server. It has one subdirectory for each pod, named after the pod.

    Clients mount `path`; the server itself knows it as `directory`. `host` is the server, if ssh reaches it.
    """

    server: str
    path: str
    mount_options: tuple[str, ...] = ()
    directory: str = ""
    host: HostSpec | None = None


@dataclass(frozen=True, slots=True)
class KubernetesSpec:
    """Where the pods of a cluster run, and their settings.

    Attributes:
        image: image of the server, with tag or digest; empty until the image of the bundled engine is built.
        nodes: nodes that pods may use, and how ssh reaches them; empty if shardwright does not prepare the nodes.
        bundles: paths of the bundles for nodes with another architecture than that of `engine`.
        pull_policy: when a node pulls the image, as in Kubernetes.
        context: context of the kubeconfig; empty for the current one.
        kubeconfig: path on the control machine; empty for the default files.
        namespace: empty for the context's namespace.
        access: how the control machine connects to pods.
        port: client port of each pod.
        storage_class: StorageClass of the volumes; empty for the default class.
        made_class: this class, if the deploy creates it.
        export: NFS export of the volumes, if the deploy creates each volume; there is no class then.
        names_mount_options: whether `cluster.yml` has the mount options of that class or export.
        local: directory on each node for local volumes; empty for none.
        storage_size: size of each volume, as in Kubernetes: ``10Gi``.
        sentinel_storage_size: size of the volume of a pod that has only a Sentinel.
        empty_dir: whether the pods have no claims, so that a new pod is a new server.
        expose: the Services for clients outside Kubernetes; None for none.
        adopt: labels of the pods of a cluster that somebody else made, as (name, value). Its data moves to our pods.
        labels: labels of every object, as (name, value).
        annotations: annotations of every pod, as (name, value).
        security: the given fields of the pods' securityContext, as JSON text.
        network: the rules for the NetworkPolicies; None for no policy.
        patches: patches for the pods and Services.
        pod: more fields of each pod, as in Kubernetes: (name, JSON text).
        affinity: the user's rules for the scheduler, as JSON text.
        disruption_budget: how many pods drains and rolling restarts may take at once.
        resources: resources of the server's container, as JSON text.
        sidecar_resources: resources of each other container, as JSON text.
        memory: memory limit of a container in bytes; 0 for none.
        memory_request: the bytes that it requests; 0 for none.
        heal_after: seconds after which the members of a silent node get new volumes on other nodes; 0 for never.
        retire_after: the same for members that wait for their local volumes on a drained node.
        cluster_domain: what the full DNS names of Services end with.
        name_taken: whether somebody else's Secret has the cluster's name, so that ours needs another.
        has_default_image: whether the chart has chosen `image`, because its values name none.
        patch_of: if `image` is a security patch that a run has chosen, what it stands in for: ``9.1``, ``9`` or ``latest``.
    """

    image: str
    nodes: tuple[HostSpec, ...] = ()
    bundles: tuple[str, ...] = ()
    pull_policy: str = "IfNotPresent"
    context: str = ""
    kubeconfig: str = ""
    namespace: str = ""
    access: Access = Access.PORT_FORWARD
    port: int = 6379
    storage_class: str = ""
    made_class: StorageClass | None = None
    export: NfsExport | None = None
    names_mount_options: bool = False
    local: str = ""
    storage_size: str = "10Gi"
    sentinel_storage_size: str = "1Gi"
    empty_dir: bool = False
    expose: Expose | None = None
    adopt: tuple[tuple[str, str], ...] = ()
    labels: tuple[tuple[str, str], ...] = ()
    annotations: tuple[tuple[str, str], ...] = ()
    security: str = DEFAULT_IDS
    network: NetworkRules | None = field(default_factory=NetworkRules)
    patches: tuple[Patch, ...] = ()
    pod: tuple[tuple[str, str], ...] = ()
    affinity: str = "{}"
    disruption_budget: int = 1
    resources: str = "{}"
    sidecar_resources: str = "{}"
    memory: int = 0
    memory_request: int = 0
    heal_after: int = 0
    retire_after: int = 0
    cluster_domain: str = "cluster.local"
    name_taken: bool = False
    has_default_image: bool = False
    patch_of: str = ""

    @property
    def security_context(self) -> dict[str, Any]:
        """The securityContext of the pods.

        For an fsGroup, the kubelet walks through the volume. Under root_squash it may not, and the pod never starts again.
        """
        return pod_security(self.security, owns_volumes=not (self.made_class and self.made_class.open_to_all))


@dataclass(frozen=True, slots=True)
class SentinelSpec:
    """The Sentinels of a deployment.

    Attributes:
        primary_name: name that clients use to ask Sentinels for the primary.
        count: number of Sentinels.
        quorum: number of Sentinels that must agree that the primary is down.
        down_after: seconds without an answer after which a server counts as down.
        failover_timeout: seconds that a failover may take; the next one of the same primary waits for twice as long.
        parallel_syncs: number of replicas that switch to a new primary at the same time.
        port_offset: port of a Sentinel minus the client port of its seat; it may be negative.
    """

    primary_name: str
    count: int
    quorum: int
    down_after: int
    failover_timeout: int
    parallel_syncs: int = 1
    port_offset: int = SENTINEL_OFFSET


@dataclass(frozen=True, slots=True)
class OwnMemory:
    """The bytes that one server may use at most, and those that are reserved for it; 0 for none."""

    limit: int
    request: int


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """All that the operator wants of one environment.

    `bus_offset` is added to a client port to get the bus port. `settings` are directives of the servers, as written,
    sorted by name. `spread` is the failure domain in which a shard may have only one member. With Sentinels there is
    one shard: the primary and its replicas. `backups` are the directories on the hosts that are meant for backups.
    Without `user_id`, each host chooses the ID of `user`.
    """

    name: str
    engine: EngineChoice
    shards: int
    replicas: int
    hosts: tuple[HostSpec, ...]
    bus_offset: int = 10_000
    settings: tuple[tuple[str, str], ...] = ()
    persistence: Persistence = field(default_factory=Persistence)
    mounts: tuple[MountSpec, ...] = ()
    backups: tuple[str, ...] = ()
    security: Security = field(default_factory=Security)
    service_manager: ServiceManager = ServiceManager.AUTO
    transport: Transport = Transport.DIRECT
    spread: Domain = Domain.HOST
    paths: Paths = field(default_factory=Paths)
    user: str = "shardwright"
    user_id: int | None = None
    canary: bool = True
    mode: Mode = Mode.CLUSTER
    platform: Platform = Platform.HOSTS
    kubernetes: KubernetesSpec | None = None
    tls: Tls | None = None
    sentinel: SentinelSpec | None = None
    exporter: Sidecar | None = None
    haproxy: Sidecar | None = None
    backup: BackupSchedule | None = None
    restore_from: Place | None = None
    """Where a deploy finds the backup for hosts that have lost everything."""
    firewall: FirewallSpec | None = None
    modules: tuple[Module, ...] = ()
    from_inventory: bool = False
    """Whether an inventory gave the hosts."""
    primary_zone: str = ""
    """The zone in which runs leave the primaries; empty for none."""
    memory_share: float = 0
    """`maxmemory` in percent; 0 if it is a size. For pods, `settings` has the bytes. For hosts, see `on_host`."""
    memories: tuple[HostMemory, ...] = ()
    """With a share: the hosts that this run has measured."""
    max_unavailable: MaxUnavailable = field(default_factory=MaxUnavailable)

    @property
    def most_unavailable(self) -> int:
        """How many hosts or pods a rolling restart may take down together. A budget of 0 blocks only drains."""
        if self.kubernetes is None:
            return self.max_unavailable.of(sum(not host.leaving for host in self.hosts))
        return min(self.max_unavailable.of(self.nodes_wanted), max(1, self.kubernetes.disruption_budget))

    @property
    def sentinel_offset(self) -> int:
        """The port of a Sentinel minus the client port of its seat."""
        return self.sentinel.port_offset if self.sentinel is not None else SENTINEL_OFFSET

    @property
    def nodes_wanted(self) -> int:
        """Number of servers: each shard has one primary and `replicas` replicas."""
        return self.shards * (1 + self.replicas)

    @property
    def server_hosts(self) -> tuple[HostSpec, ...]:
        """The hosts on which servers and their disks are installed. The nodes of pods are not among them."""
        return self.hosts if self.kubernetes is None else ()

    @property
    def own_memory(self) -> OwnMemory | None:
        """The memory that each server has to itself; None if the servers of a host share its memory."""
        pods = self.kubernetes
        return OwnMemory(pods.memory, pods.memory_request) if pods is not None else None

    @property
    def needs_watcher(self) -> bool:
        """Whether a primary can be replaced while it is cut off, and has a file with the writes that it takes then."""
        return bool(self.replicas) and self.persistence.aof

    @property
    def is_plain_cache(self) -> bool:
        """Whether only replicas keep the data while a server restarts."""
        on_exit = (value.lower().split() for name, value in self.settings if name.lower() == "shutdown-on-sigterm")
        saves = self.persistence.uses_disk or any("save" in flags for flags in on_exit)
        return bool(self.replicas) and not saves

    @property
    def runs_bundled_engine(self) -> bool:
        """Whether the servers come from the bundle in shardwright's package, not from the user's bundle or image."""
        image = self.kubernetes.image if self.kubernetes is not None else ""
        is_built_here = not image or image.startswith("shardwright.invalid/")
        return self.engine.product is Product.BUNDLED and self.engine.bundle is None and is_built_here

    @property
    def allows_dns_certificates(self) -> bool:
        """Whether the user's certificates may lack the hosts' addresses, because clients are sent to hostnames."""
        named = self.setting("cluster-preferred-endpoint-type", "").lower() == "hostname"
        return self.tls is not None and bool(self.tls.ca) and self.mode.sharded and named

    @property
    def listeners(self) -> Listeners:
        """The addresses of the setting `bind`."""
        return Listeners.parse(self.setting("bind", ""))

    @property
    def relies_on_network_policy(self) -> bool:
        """Whether only a NetworkPolicy protects a cluster bus. Whoever turns the policies off has something else."""
        has_policy = self.kubernetes is not None and self.kubernetes.network is not None
        return has_policy and self.mode.sharded and self.tls is None and not self.security.trusted_network

    @property
    def has_unseen_export(self) -> bool:
        """Whether the pods' directories are on an NFS server to which no run logs in."""
        export = self.kubernetes.export if self.kubernetes is not None else None
        return export is not None and export.host is None

    @property
    def needs_client_usage(self) -> bool:
        """Whether servers ask each other for certificates. The cluster bus always does."""
        return self.tls is not None and (self.mode.sharded or self.tls.auth_clients is not AuthClients.NO)

    @property
    def dh_parameters(self) -> str:
        """The user's file that servers with TLS read at each start; empty for none."""
        return self.setting("tls-dh-params-file", "") if self.tls is not None else ""

    @property
    def module_settings(self) -> dict[str, str]:
        """The settings of all modules, by name."""
        return {name: value for module in self.modules for name, value in module.settings}

    @property
    def common_settings(self) -> tuple[tuple[str, str], ...]:
        """The settings that have the same value on all servers."""
        return tuple((name, value) for name, value in self.settings if name not in PER_SERVER)

    def path_setting(self, name: str, port: int) -> str:
        """The path that the setting `name` gives the server on `port`; empty if there is none."""
        path = self.setting(name, "")
        return "" if path in STANDARD_OUTPUT else path.replace(PORT, str(port))

    def identified(self, identity: str) -> ClusterSpec:
        """The spec with this `Security.identity`."""
        return replace(self, security=replace(self.security, identity=identity))

    def memory_of(self, host: str) -> HostMemory | None:
        """What `memory_share` means on the host with this name; None if that is unknown."""
        return next((memory for memory in self.memories if memory.host == host), None)

    def on_host(self, host: str) -> ClusterSpec:
        """The spec with the bytes of `memory_share` on this host, if they are known."""
        memory = self.memory_of(host)
        if memory is None:
            return self
        return replace(self, settings=tuple({**dict(self.settings), "maxmemory": str(memory.maxmemory)}.items()))

    def setting(self, name: str, default: str) -> str:
        """The value of the setting `name` in `cluster.yml`, else `default`."""
        return dict(self.settings).get(name, default)
