"""`Blueprint`: the objects that a cluster in pods needs, given those that it has. Pure.

A deploy does not write the final objects at once. Surplus pods stay until they are emptied, and `appendonly` keeps its
value until the servers are switched live.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from textwrap import dedent, indent

from shardwright.model.certificates import Certificates
from shardwright.model.process import Process
from shardwright.platforms.guard_header import GuardHeader, NewerGuard, newer_guard
from shardwright.platforms.kubernetes.manifests import Manifest, manifests, public_configuration
from shardwright.platforms.kubernetes.namespace_policies import NamespacePolicies, fitted_policies
from shardwright.platforms.kubernetes.ownership import SHARD
from shardwright.platforms.kubernetes.pending_files import SHARED, PendingFiles
from shardwright.platforms.kubernetes.pod_names import SENTINEL, pod_names, pods_of, set_name, wanted_members
from shardwright.platforms.kubernetes.pods import server_container
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.storage_class import VolumeClasses, volume_classes
from shardwright.platforms.kubernetes.volumes import (
    adopting_pods,
    changed_claims,
    may_have_run,
    noted_appendonly,
    used_claims,
    with_volume_consent,
)
from shardwright.server.appendonly import appendonly_of
from shardwright.server.sidecar_user import former_watchers
from shardwright.server.users import UserLines
from shardwright.spec.model import ClusterSpec

GUARD = "guard.sh"


@dataclass(frozen=True, slots=True)
class Blueprint:
    """Every manifest that a run compares or writes comes from here.

    Attributes:
        spec: the `cluster.yml`.
        processes: the processes of one pod, the server first.
        certificates: those of the pods; None without TLS.
        policies: what follows from the NetworkPolicies of others.
        members: the number of pods for each shard, with the surplus ones that may have data.
        unstarted: the surplus pods that have never run. They go first: a restart would free a node for them.
        appendonly: its present value, if the servers have to be switched; else empty.
        leaves_volume: see `manifests`.
        classes: the StorageClasses of its claims.
        deployed_guard: the guard that stays if it is newer than ours.
        awaited: the pods that must run before the servers are changed.
        adopting: those that may take over the data of others.
        kept_users: the users of proxies that have yet to restart. Restarted servers must still let them in.
        first: the objects that a deploy writes first.
        final: the objects as a finished deploy leaves them.
        newer_guard: how `deployed_guard` differs from ours, if it is newer.
    """

    spec: ClusterSpec
    processes: Sequence[Process]
    certificates: Certificates | None
    policies: NamespacePolicies
    members: Mapping[str, int]
    unstarted: Sequence[str]
    appendonly: str
    leaves_volume: bool
    classes: VolumeClasses
    deployed_guard: str
    awaited: Sequence[str]
    adopting: Sequence[str]
    kept_users: UserLines = field(default_factory=dict, repr=False)
    first: tuple[Manifest, ...] = ()
    final: tuple[Manifest, ...] = ()
    newer_guard: NewerGuard | None = None

    def config_map(self, pending: PendingFiles | None, *, final: bool = False) -> Manifest:
        """The ConfigMap without the `pending` settings: while the servers change, or the `final` one."""
        objects, _ = self._objects(pending, final=final)
        return next(one for one in objects if one.kind == "ConfigMap")

    def _objects(self, pending: PendingFiles | None, *, final: bool) -> tuple[tuple[Manifest, ...], NewerGuard | None]:
        has_user_secret = self.spec.tls is not None and self.spec.tls.secret
        objects = manifests(
            self.policies.spec,
            self.processes,
            wanted_members(self.spec) if final else self.members,
            appendonly="" if final else self.appendonly,
            certificates=None if has_user_secret else self.certificates,
            leaves_volume=self.leaves_volume,
            pending=pending,
            claim_class=self.classes.for_new_claims,
            kept_users=None if final else self.kept_users,
        )
        return _with_newer_guard(objects, self.deployed_guard)


def blueprint_of(
    spec: ClusterSpec,
    processes: Sequence[Process],
    certificates: Certificates | None,
    snapshot: Snapshot,
    allowed: Collection[str],
    *,
    keeps_newer_guard: bool,
) -> Blueprint:
    """Render the objects. Raises the errors of `manifests`."""
    members, appendonly = _members(spec, snapshot), appendonly_of(snapshot.configuration)
    if not appendonly and not pods_of(spec).empty_dir:
        appendonly = noted_appendonly(snapshot.claims)
    if all(process.name != SENTINEL for process in processes):
        members.pop(SENTINEL, None)  # that pod can't be rendered, and the plan refuses the other mode
    existing, members = pod_names(spec.name, members), _without_unstarted(spec, members, snapshot)
    is_removed = all(pod.leaving for pod in snapshot.pods.values())  # then nothing else has the data of surplus pods
    awaited = pod_names(spec.name, members if is_removed else wanted_members(spec))
    # StatefulSets of 0.4.0 and earlier keep their directory until a patch sets it: an upgrade alone restarts no server.
    directories = [server_container(one["spec"]["template"]).get("workingDir") for one in snapshot.sets.values()]
    blueprint = Blueprint(
        spec,
        processes,
        certificates,
        fitted_policies(spec, snapshot.policies),
        members,
        sorted({*existing}.difference(pod_names(spec.name, members))),
        "" if appendonly == appendonly_of(public_configuration(spec, processes)) else appendonly,
        leaves_volume=not directories or "/" in directories,
        classes=volume_classes(spec, snapshot.sets.values(), snapshot.claims),
        deployed_guard=snapshot.files.get(GUARD, "") if keeps_newer_guard else "",
        awaited=awaited,
        adopting=adopting_pods(awaited, snapshot.pods, allowed),
        kept_users=_kept_users(spec, snapshot.secret_files),
    )
    final, newer_guard = blueprint._objects(None, final=True)
    first = final
    if members != wanted_members(spec) or blueprint.appendonly or blueprint.kept_users:
        first, _ = blueprint._objects(None, final=False)
    claims = tuple(changed_claims(spec, snapshot.claims))
    first = tuple(with_volume_consent(first, blueprint.adopting))
    return replace(blueprint, first=claims + first, final=claims + final, newer_guard=newer_guard)


def _kept_users(spec: ClusterSpec, files: Mapping[str, str]) -> UserLines:
    beginnings = tuple(f"user {name} " for name in former_watchers(files.get(SHARED, ""), spec.security))
    if not beginnings:
        return {}
    return {name: [line for line in text.splitlines() if line.startswith(beginnings)] for name, text in files.items()}


def _members(spec: ClusterSpec, snapshot: Snapshot) -> dict[str, int]:
    members, with_sets = wanted_members(spec), set()
    for name, stateful_set in snapshot.sets.items():
        shard = stateful_set["metadata"]["labels"][SHARD]
        if name == set_name(spec.name, shard):
            members[shard] = max(stateful_set["spec"]["replicas"], members.get(shard, 0))
            with_sets.add(shard)
    for shard, ordinal in used_claims(snapshot.claims):
        if shard not in with_sets:  # the cluster was removed, or a run ended while it replaced the StatefulSet
            members[shard] = max(ordinal + 1, members.get(shard, 0))
    return members


def _without_unstarted(spec: ClusterSpec, members: Mapping[str, int], snapshot: Snapshot) -> dict[str, int]:
    """A StatefulSet can only lose its last pods."""
    wanted, left = wanted_members(spec), dict(members)
    if SENTINEL in members:  # the plan refuses any other number of servers
        return left
    for shard in members:
        while left[shard] > wanted.get(shard, 0):
            if may_have_run(f"{set_name(spec.name, shard)}-{left[shard] - 1}", snapshot):
                break
            left[shard] -= 1
    return left


def _with_newer_guard(objects: tuple[Manifest, ...], deployed: str) -> tuple[tuple[Manifest, ...], NewerGuard | None]:
    """The objects with the `deployed` guard if it is that of a later shardwright, and how the two guards differ."""
    config_map = next(one for one in objects if one.kind == "ConfigMap")
    other_fields, key, ours = config_map.text.rpartition(f"\n  {GUARD}: |\n")  # it is the last field
    newer = newer_guard(GuardHeader.of(deployed), dedent(ours))
    if newer is None or newer.outdated:
        return objects, newer
    kept = replace(config_map, text=other_fields + key + indent(deployed, "    "))
    return tuple(kept if one is config_map else one for one in objects), newer


def way_back(cluster: str, namespace: str) -> str:
    """The command after which a deploy replaces the guard."""
    kubectl = f"kubectl -n {namespace}"
    return (
        f"{kubectl} get configmap {cluster} -o json | sed 's/# version: /# was: /' | {kubectl} replace -f -  "
        "and add  --data allow=takes-over-fields"
    )
