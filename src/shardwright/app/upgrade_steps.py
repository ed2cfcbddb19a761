"""What a user must know or do after an upgrade of shardwright, and to which deployments that applies. Pure.

The first run after the upgrade says these steps. The changelog lists only those that no run can know in time.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from ipaddress import ip_address

from shardwright.model.auth_state import MEMBER_PREFIX, STAND_IN
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.platforms.guard_header import is_before
from shardwright.spec.inventory import is_ip
from shardwright.spec.model import ClusterSpec, Mode

CODE = "upgrade-step"


@dataclass(frozen=True, slots=True)
class Upgrade:
    """What is known of a deployment that an earlier release has deployed.

    Attributes:
        spec: its `cluster.yml`.
        allowed: the consents of this run.
        by_chart: whether the chart's reconciler deploys it.
        on_openshift: whether it runs there.
        left_snapshots: the temporary directories of this machine in which killed runs have left users' data.
    """

    spec: ClusterSpec
    allowed: Collection[str] = ()
    by_chart: bool = False
    on_openshift: bool = False
    left_snapshots: tuple[str, ...] = ()

    @property
    def has_remote_hosts(self) -> bool:
        """Whether runs log in to other machines."""
        return any(host.connect != "@local" for host in self.spec.hosts)

    @property
    def is_only_on_localhost(self) -> bool:
        """Whether no other deployment can get its addresses."""
        return bool(self.spec.hosts) and all(host.address in ("127.0.0.1", "::1") for host in self.spec.hosts)

    @property
    def gets_bus_filter(self) -> bool:
        """Whether a deploy closes its cluster bus although `cluster.yml` does not ask for that."""
        spec = self.spec
        if spec.mode is not Mode.CLUSTER or spec.firewall is not None or spec.security.trusted_network:
            return False
        remote = (host for host in spec.hosts if not (is_ip(host.address) and ip_address(host.address).is_loopback))
        return any(remote) or (bool(spec.hosts) and spec.listeners.beyond_loopback)


@dataclass(frozen=True, slots=True)
class _Step:
    """A step of the upgrade to `release`."""

    release: str
    subject: str
    applies: Callable[[Upgrade], object]
    message: str
    hint: str | Callable[[Upgrade], str]


_STEPS = (
    _Step(
        "0.9.0",
        "alerts",
        lambda one: one.spec.exporter is not None and not one.by_chart,
        "alert rules and dashboards of earlier releases are out of date: they can report a healthy server as faulty",
        f"write them again, and load them:  shardwright monitoring {ENVIRONMENT} --out monitoring",
    ),
    _Step(
        "0.8.0",
        "rolling restarts",
        lambda one: one.spec.mode is not Mode.STANDALONE,
        "a later deploy with nothing else to do may restart the servers in turn: for a security patch of their series, "
        "or for the watcher that keeps a cut-off primary's last writes",
        "no pipeline has to change. To choose the time of such restarts:  shardwright explain patches",
    ),
    _Step(
        "0.8.0",
        "cluster bus",
        lambda one: one.gets_bus_filter,
        "a deploy now closes the bus ports to all but the members, with an nftables table on each host. It refuses a "
        "new cluster without TLS where it can't",
        "clients need no change. Name servers that cluster.yml does not list under firewall.members. If your network "
        "protects the bus, and you want no table, add  trusted_network: true  under security",
    ),
    _Step(
        "0.8.0",
        "lost volumes",
        lambda one: one.spec.has_unseen_export and one.spec.relies_on_network_policy,
        "if this cluster ever loses its claims and PersistentVolumes, a deploy takes it for new, and stops unless "
        "the network enforces NetworkPolicies",
        "add kubernetes.storage.nfs.ssh, so that it sees the data; or set security.trusted_network, if that is true",
    ),
    _Step(
        "0.8.0",
        "login for CONFIG",
        lambda one: one.spec.security.keeps_stand_in,
        f"while CONFIG is disabled, a deploy now adds the user {STAND_IN} even if you have an operator. It may run "
        "CONFIG, and has the password of default, or a public one if default has none",
        "clients need no change. To avoid it, give default the role operator under users:  shardwright explain users",
    ),
    _Step(
        "0.6.0",
        "older copies",
        lambda one: not one.by_chart,
        "versions up to 0.5.0 put their older guard back when they deploy",
        "install this version in every pipeline and on every machine that deploys this cluster",
    ),
    _Step(
        "0.6.0",
        "members",
        lambda one: one.spec.mode is not Mode.STANDALONE and not one.is_only_on_localhost,
        f"members get a new user {MEMBER_PREFIX}... to log in to each other (masteruser), so none copies another deployment",
        "clients need no change. If you go back to 0.5.0 or earlier, delete those users:  shardwright explain users",
    ),
    _Step(
        "0.6.0",
        "host keys",
        lambda one: one.has_remote_hosts,
        "with a pyinfra inventory of your own, earlier releases could log in to a host whose key had changed",
        "begin such an inventory with  from shardwright.inventory import check_host_keys; check_host_keys()  "
        "If  ssh-keygen -F HOST  shows a key that you don't know, delete it and change your passwords",
    ),
    _Step(
        "0.6.0",
        "starts-empty",
        lambda one: one.spec.hosts and HazardKind.STARTS_EMPTY in one.allowed,
        f"this run allows {HazardKind.STARTS_EMPTY}, which now also covers an emptied or unmounted data directory",
        "if your pipeline always allows it, remove it there",
    ),
    _Step(
        "0.6.0",
        "snapshots",
        lambda one: one.left_snapshots,
        "killed runs of an earlier release have left snapshots of your data on this machine",
        lambda one: f"while no other run is at work, delete {' '.join(one.left_snapshots)}",
    ),
    _Step(
        "0.6.0",
        "global values",
        lambda one: one.by_chart,
        "the chart now applies the values under global: imageRegistry, imagePullSecrets and the storage class",
        "if you have any, they may restart the servers. Under Argo CD, set the storageClassName that your claims have",
    ),
    _Step(
        "0.6.0",
        "OpenShift",
        lambda one: one.on_openshift,
        "once OpenShift renews its ingress certificate, backups of earlier releases count as another deployment's",
        "make one backup before that",
    ),
    _Step(
        "0.5.0",
        "backups",
        lambda _: True,
        "backups of 0.4.0 and earlier name no deployment, so a new backup never deletes them to make room",
        "make a new backup, and delete the old ones when you no longer need them",
    ),
    _Step(
        "0.5.0",
        "ServiceAccounts",
        lambda one: one.by_chart,
        "the chart's jobs now have their own ServiceAccounts, without the reconciler's cloud role and pull secrets",
        "move these, or name the reconciler's account in backups.serviceAccount.name and restore.serviceAccount.name",
    ),
    _Step(
        "0.5.0",
        "haproxy",
        lambda one: one.spec.hosts and one.spec.haproxy is not None,
        "a running haproxy keeps its old behaviour until it restarts",
        "restart its service when it suits your clients",
    ),
    _Step(
        "0.5.0",
        "workingDir",
        lambda one: not one.spec.hosts,
        "these pods keep their volume as their working directory, so their probes can't start while an NFS volume hangs",
        "if your pods use NFS, patch their workingDir:  shardwright explain kubernetes",
    ),
)


def upgrade_steps(deployed_by: str, upgrade: Upgrade) -> Iterator[Finding]:
    """A warning for each step of a release after `deployed_by` that applies."""
    for step in _STEPS:
        if is_before(deployed_by, step.release) and step.applies(upgrade):
            hint = step.hint if isinstance(step.hint, str) else step.hint(upgrade)
            yield Finding(CODE, Severity.WARNING, step.subject, step.message, hint)
