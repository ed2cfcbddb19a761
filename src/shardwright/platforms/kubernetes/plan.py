"""`plan_rollout`: what a deploy does to the objects and pods of a cluster, or why it refuses. Pure.

Previews and runs use the same `Rollout`. It is complete also if it has refusals, because these must stop no repair.
It says which pods need a restart; the mode decides when.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from shardwright.errors import PlanError, ShardwrightError
from shardwright.model.consent import require_allowed
from shardwright.model.edit import Aspect, Edit
from shardwright.model.plan import Hazard
from shardwright.model.refusals import collected
from shardwright.model.report import Finding
from shardwright.platforms.kubernetes.blueprint import Blueprint, way_back
from shardwright.platforms.kubernetes.coming_restarts import Restarts, coming_restarts, restart_reason
from shardwright.platforms.kubernetes.edit import edit_of
from shardwright.platforms.kubernetes.expose import refuse_old_engine, refuse_redirection
from shardwright.platforms.kubernetes.image_change import (
    refuse_image_change,
    rejected_by_version,
    unknown_settings,
    with_new_settings,
)
from shardwright.platforms.kubernetes.lost_members import missing_fence
from shardwright.platforms.kubernetes.manifests import Manifest, public_configuration, server_files
from shardwright.platforms.kubernetes.meanings import deletion, restart
from shardwright.platforms.kubernetes.memory_change import fitted_to_limits, lower_limit, with_old_limit
from shardwright.platforms.kubernetes.object_changes import ObjectChange, error_of
from shardwright.platforms.kubernetes.pending_files import PendingFiles
from shardwright.platforms.kubernetes.pod_names import declared_names, pod_names, pods_of, set_of
from shardwright.platforms.kubernetes.pod_resources import refuse_low_default, require_room, resized_pods
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.policy_trial import PolicyTrial, has_leftovers, plan_trial, trial_policy
from shardwright.platforms.kubernetes.refused_changes import half_restored, refused_changes
from shardwright.platforms.kubernetes.repairs import Repairs, is_half_restored, plan_repairs
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.standalone import pods_without_sentinel, require_restart_consent
from shardwright.platforms.kubernetes.terminating_claims import replacement_hazards
from shardwright.platforms.kubernetes.volumes import (
    check_class,
    file_before_removal,
    pods_with_data,
    refuse_released_volumes,
    refuse_second_cluster,
    used_pods,
)
from shardwright.server.config_lines import values_of
from shardwright.server.restore_access import is_restoring
from shardwright.spec.model import ClusterSpec


@dataclass(frozen=True, slots=True)
class Rollout:
    """The plan of a deploy, up to the point where all pods run.

    Attributes:
        blueprint: what is wanted.
        snapshot: what was found.
        edit: how the two differ.
        changes: the writes, in their order.
        before_restarts: the StatefulSets among them that wait until the data fits a lower limit on memory.
        after_proof: those that wait until the surplus outer Services are gone.
        restarts: why pods need a restart after the writes, by name: see `coming_restarts`.
        resized: see `resized_pods`.
        without_sentinel: the pod that restarts right after the writes, to get its Sentinel.
        new: the pods that start for the first time.
        all_run: whether all other pods are Ready on working nodes, except those that are skipped.
        surplus: the pods that start only to be emptied. The deploy goes on without those that can't run.
        policy_trial: what comes before the first write; None unless the cluster is new.
        refusals: all reasons against the deploy.
        findings: warnings for its report.
        repairs: what may be done although the deploy is refused, or has failed.
    """

    blueprint: Blueprint
    snapshot: Snapshot
    edit: Edit
    changes: Sequence[ObjectChange]
    before_restarts: Sequence[ObjectChange]
    after_proof: Sequence[ObjectChange]
    restarts: Restarts
    resized: Sequence[PodState]
    without_sentinel: Sequence[PodState]
    new: Sequence[str]
    all_run: bool
    surplus: Sequence[str]
    policy_trial: PolicyTrial | None = None
    refusals: Sequence[ShardwrightError] = ()
    findings: Sequence[Finding] = ()
    repairs: Repairs = field(default_factory=Repairs)

    @property
    def absent_surplus(self) -> list[str]:
        """The surplus pods that have to start before the servers can be asked for a plan."""
        pods = self.snapshot.pods
        return [name for name in self.surplus if name not in pods or pods[name].leaving]

    @property
    def rewrites_servers(self) -> bool:
        """Whether servers get another configuration. The list of their modules is in the template of their pods."""
        kinds = {"ConfigMap", "Secret", "StatefulSet"} if self.blueprint.spec.modules else {"ConfigMap", "Secret"}
        return any(change.manifest.kind in kinds for change in self.snapshot.changes(self.blueprint.final))

    def meanwhile(self, change: ObjectChange) -> Manifest:
        """The StatefulSet for the pods that have to start before this change of `before_restarts`."""
        name, pods = change.manifest.name, self.snapshot.pods
        limits = [pod.memory for pod in self.resized if set_of(pod.name) == name]
        # A pod without a node may only find one with the lower request. The others would restart for it in vain.
        have_nodes = all(one in pods and pods[one].node for one in self.blueprint.awaited if set_of(one) == name)
        present = self.snapshot.sets.get(name) if have_nodes else None
        return with_old_limit(change.manifest, max(limits) if all(limits) else 0, present)

    def awaiting_image(self) -> set[str]:
        """The running pods whose StatefulSet gets another image."""
        pods, image = self.snapshot.pods, pods_of(self.blueprint.spec).image
        sets = [change for change in self.changes if change.manifest.kind == "StatefulSet"]
        paths = [one.path for change in sets for one in change.fields]
        created = {change.manifest.name for change in sets if not change.fields}
        has_orphans = any(set_of(name) in created for name in pods)
        if not has_orphans and not any(path.startswith("spec.template.spec.containers") for path in paths):
            return set()
        return {name for name, pod in pods.items() if pod.answers and not pod.has_image(image)}

    def lines(self) -> list[str]:
        """What a preview shows of the objects."""
        blueprint, snapshot = self.blueprint, self.snapshot
        lines = []
        if has_leftovers(blueprint.spec.name, snapshot):
            lines.append(f"delete NetworkPolicy {trial_policy(blueprint.spec.name)}, and the pods of that trial")
        if self.policy_trial is not None:
            lines.append(str(self.policy_trial))
        lines += map(str, snapshot.changes(blueprint.final))
        lines += [deletion("Service", name) for name in snapshot.surplus_services]
        if not self.refusals:
            final = {*map(str, blueprint.final)}
            lines += [str(change) for change in self.changes if str(change.manifest) not in final]
            surplus = [
                one for one in blueprint.first if one.kind in ("StatefulSet", "Service") and str(one) not in final
            ]
            lines += [deletion(one.kind, one.name, " when it holds no data") for one in surplus]
            lines += [deletion("Service", name) for name in blueprint.unstarted]
            lines += self._unplanned_restarts()
            late = [name for name in self.new if set_of(name) in {one.manifest.name for one in self.before_restarts}]
            lines += [restart(name, "it gets the lower limit on memory once its data fits") for name in late]
        return [*lines, *(deletion("NetworkPolicy", name) for name in blueprint.policies.surplus)]

    def _unplanned_restarts(self) -> list[str]:
        """The restarts that no plan of the servers shows, because there is none until the missing pods run."""
        pods, names, lines = self.snapshot.pods, declared_names(self.blueprint.spec), []
        if not self.absent_surplus and pods.keys() >= {*names}:
            return []
        for pod in (pods[name] for name in names if name in pods):
            if not pod.leaving and (reason := restart_reason(pod, self.snapshot.revisions, self.restarts)):
                lines.append(restart(pod.name, str(reason)))
        return lines

    def pending_files(self, maxmemories: Collection[int]) -> PendingFiles | None:
        """The settings that stay out of the ConfigMap at first; None if none do. `maxmemories` are the live ones."""
        blueprint, pods, claims = self.blueprint, self.snapshot.pods, self.snapshot.claims
        spec, processes = blueprint.spec, blueprint.processes
        if is_restoring(spec.security):  # a rebuild has checked its backup against the new settings
            return None
        before = self.snapshot.configuration or file_before_removal(
            claims,
            public_configuration(spec, processes),
            has_directories=pods_of(spec).export is not None or bool(pods_of(spec).local),
        )
        running = {name for name, pod in pods.items() if pod.answers and pod not in self.without_sentinel}
        pending = PendingFiles(before, stopped=frozenset({*blueprint.awaited, *self.surplus} - running))
        # A pod that is down gets the new image at once.
        pending = replace(pending, unknown=unknown_settings(spec, (pods[name] for name in running)))
        used = used_pods(spec.name, self.snapshot)
        pending = fitted_to_limits(pending, spec, self.resized, maxmemories, used)
        wanted_files = server_files(spec, processes, blueprint.appendonly, None)
        return None if server_files(spec, processes, blueprint.appendonly, pending) == wanted_files else pending


def plan_rollout(
    blueprint: Blueprint, snapshot: Snapshot, allowed: Collection[str], skipped: Collection[str]
) -> Rollout:
    """Decide on a deploy. `allowed` are the user's consents, and `skipped` the pods that it goes on without."""
    spec, needs, pods = blueprint.spec, blueprint.processes[0].needs, snapshot.pods
    declared, with_data = declared_names(spec), pods_with_data(spec.name, snapshot.claims)
    living = [name for name in declared if name not in skipped]
    new = [name for name in living if name not in pods and name not in with_data]
    surplus = sorted({*with_data}.intersection(pod_names(spec.name, blueprint.members)).difference(declared))
    lost = {member.name for member in snapshot.lost}
    expected = {*pods, *declared, *surplus, *lost}.difference(new, skipped, blueprint.unstarted)
    ready = {name for name, pod in pods.items() if pod.ready and not pod.leaving} - lost
    changes = snapshot.changes(blueprint.first)
    restarts = coming_restarts(blueprint, snapshot)
    resized = resized_pods(spec, [pods[name] for name in living if name in pods], snapshot.revisions, restarts)
    held = _lower_limits(spec, snapshot, changes, resized)
    for change in held:  # a shard with a skipped member keeps its resources, so these are no reason for a restart
        if change.manifest.name in map(set_of, skipped) and all(".resources" in one.path for one in change.fields):
            restarts = {name: why for name, why in restarts.items() if set_of(name) != change.manifest.name}
    # Until the outer Services are gone, the old policy has to guard them.
    policy = [change for change in changes if change.fields and str(change.manifest) == f"NetworkPolicy {spec.name}"]
    rollout = Rollout(
        blueprint,
        snapshot,
        edit_of(blueprint, snapshot),
        changes,
        before_restarts=held,
        after_proof=policy if snapshot.surplus_services else (),
        restarts=restarts,
        resized=resized,
        without_sentinel=pods_without_sentinel(needs, pods.values()),
        new=new,
        all_run=bool(expected) and expected <= ready,
        surplus=surplus,
        policy_trial=plan_trial(blueprint, snapshot, allowed),
    )
    refusals, findings = _judge(rollout, allowed, skipped)
    loses_keys = any(hazard.code not in allowed for hazard in _replacement_hazards(rollout))
    repairs = plan_repairs(blueprint, snapshot, rollout.edit, allowed, refusals, loses_keys=loses_keys)
    return replace(rollout, refusals=refusals, findings=findings, repairs=repairs)


def _lower_limits(
    spec: ClusterSpec, snapshot: Snapshot, changes: Sequence[ObjectChange], resized: Sequence[PodState]
) -> list[ObjectChange]:
    """Any pod that is made again gets the limit of its template, whatever its files need."""
    names = {set_of(pod.name) for pod in resized if lower_limit(spec, pod)}
    existing = Counter(map(set_of, snapshot.pods))
    # If a quota or a LimitRange keeps a member from being created, only the lower limit may bring it back.
    names -= {name for name, found in snapshot.sets.items() if existing[name] < found["spec"]["replicas"]}
    return [change for change in changes if change.has_new_template and change.manifest.name in names]


def _judge(
    rollout: Rollout, allowed: Collection[str], skipped: Collection[str]
) -> tuple[list[ShardwrightError], list[Finding]]:
    blueprint, snapshot, edit = rollout.blueprint, rollout.snapshot, rollout.edit
    spec = blueprint.spec
    refusals: list[ShardwrightError] = []
    findings: list[Finding] = []
    with collected(refusals):
        refuse_image_change(snapshot.servers, pods_of(spec).image, allowed)
    with collected(refusals):
        refuse_old_engine(spec, blueprint.processes[0].needs, snapshot.pods.values())
    refusals += refused_changes(spec.name, edit)
    if is_half_restored(spec, snapshot):
        return [*refusals, half_restored(spec.name)], findings
    # The other checks are about pods and volumes that would never exist.
    if edit.touches(Aspect.MODE, Aspect.STORAGE):
        return refusals, findings
    with collected(refusals):
        findings += refuse_second_cluster(spec, snapshot, allowed)
    with collected(refusals):
        refuse_released_volumes(spec, snapshot, allowed)
    with collected(refusals):
        findings += check_class(spec, snapshot, allowed)
    _judge_configuration(rollout, allowed, refusals)
    with collected(refusals):
        _judge_memory(rollout)
    unfenced = [one for one in snapshot.lost if one.may_run and not one.overdue and one.name not in skipped]
    if refusal := missing_fence(unfenced):
        refusals.append(refusal)
    with collected(refusals):
        require_allowed(_replacement_hazards(rollout), allowed, "the deploy")
    if blueprint.newer_guard and blueprint.newer_guard.outdated:
        command = way_back(spec.name, snapshot.namespace)
        refusals.append(blueprint.newer_guard.refusal(f"ConfigMap {spec.name}", command))
    return refusals, findings


def _judge_configuration(rollout: Rollout, allowed: Collection[str], refusals: list[ShardwrightError]) -> None:
    spec, snapshot = rollout.blueprint.spec, rollout.snapshot
    if snapshot.version is not None:
        with_settings = with_new_settings(spec, snapshot.configuration, snapshot.servers)
        refusals += rejected_by_version(with_settings, snapshot.version)
    if addresses := rollout.edit.first(Aspect.OUTER_ADDRESSES):
        with collected(refusals):
            refuse_redirection(spec.name, addresses, allowed)
    for pod in rollout.without_sentinel:
        with collected(refusals):
            require_restart_consent(pod, values_of(snapshot.configuration), allowed)
    rejection = error_of(snapshot.dry_runs.values())
    if isinstance(rejection, PlanError):
        refusals += rejection.parts
    elif rejection is not None and not refusals:  # else it may only be their consequence
        refusals.append(rejection)


def _judge_memory(rollout: Rollout) -> None:
    """Judge the limit that new pods would get, and the limits of the pods that stay as they are."""
    spec, snapshot, revisions = rollout.blueprint.spec, rollout.snapshot, rollout.snapshot.revisions
    stateful_set = next(one for one in rollout.blueprint.first if one.kind == "StatefulSet")
    if template := snapshot.dry_runs[stateful_set].template:
        refuse_low_default(spec, snapshot.limit_ranges, template)
    members = [snapshot.pods[name] for name in declared_names(spec) if name in snapshot.pods]
    current = [pod for pod in members if revisions.get(pod.shard) == pod.revision]
    require_room(spec, [pod for pod in current if not rollout.restarts.get(pod.name)])


def _replacement_hazards(rollout: Rollout) -> list[Hazard]:
    """Those of the pods that are deleted outside a rolling restart."""
    pods, lost = rollout.snapshot.pods, rollout.snapshot.lost
    placed = [pod for pod in pods.values() if pod.node and not pod.leaving]
    failing = [pod for pod in placed if pod.reason or pod.name in rollout.blueprint.adopting]
    replaced = (*(member.pod for member in lost if member.pod is not None), *failing, *rollout.without_sentinel)
    return [*replacement_hazards(replaced, pods, rollout.snapshot.claims)]
