"""`RolloutRun`: carries out a `Rollout`. Its methods stand in the order in which a deploy calls them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace

from shardwright.model.report import Finding, Report, Severity
from shardwright.model.spec_change import explained
from shardwright.platforms.kubernetes.coming_restarts import NewService, Reason
from shardwright.platforms.kubernetes.containers import servers_secret, sidecar_secret
from shardwright.platforms.kubernetes.control.failures.lost_nodes import fence
from shardwright.platforms.kubernetes.control.network.outer_services import surplus_services
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.pods.watch_pods import FirstStarts, read_pods, read_revisions
from shardwright.platforms.kubernetes.control.records.user_record import PodUserRecord
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import compare
from shardwright.platforms.kubernetes.control.rollout.interim_secrets import with_scripts_in_use
from shardwright.platforms.kubernetes.control.rollout.object_writer import ObjectWriter
from shardwright.platforms.kubernetes.control.rollout.start_pods import PodStart
from shardwright.platforms.kubernetes.control.rollout.trials import changes_to_try, try_images, try_modules
from shardwright.platforms.kubernetes.control.rollout.try_policy import end_policy_trial, try_policy
from shardwright.platforms.kubernetes.control.storage.disk_pods import end_disk_pods
from shardwright.platforms.kubernetes.control.storage.volumes import (
    drop_notes,
    label_unused,
    mark_claims,
    read_claims,
)
from shardwright.platforms.kubernetes.image_change import unknown_settings
from shardwright.platforms.kubernetes.manifests import server_files
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.platforms.kubernetes.pending_files import SHARED, PendingFiles
from shardwright.platforms.kubernetes.plan import Rollout
from shardwright.platforms.kubernetes.pod_names import declared_names, pod_names, pods_of, set_of
from shardwright.platforms.kubernetes.pod_resources import resized_pods
from shardwright.platforms.kubernetes.policy_trial import has_leftovers, trial_policy
from shardwright.platforms.kubernetes.volumes import with_volume_consent
from shardwright.waiting import Wait

DELETION_LIMIT = 30.0
"""Seconds for the controllers to mark the pods of a scaled or deleted StatefulSet as deleted."""


@dataclass
class RolloutRun:
    """How far one rollout has come. Each method raises `ShardwrightError` if the API server rejects a request.

    Attributes:
        rollout: the plan.
        writer: writes its objects.
        pods: starts its pods.
        is_written: whether `start` has ended, so that the plan's snapshot is out of date.
        findings: warnings about trials that could not run, and limits that have to wait.
        first_starts: follows the new pods.
        coming: the restarts of the plan, as long as templates are held back that would show them.
    """

    rollout: Rollout
    writer: ObjectWriter
    pods: PodStart
    is_written: bool = False
    findings: list[Finding] = field(default_factory=list)
    first_starts: FirstStarts | None = None
    coming: dict[str, Reason | NewService | None] = field(default_factory=dict)
    _pending: PendingFiles | None = None
    _unwritten: Sequence[ObjectChange] = ()

    def end_killed_trial(self) -> None:
        """Delete what a killed run has left of its trial of the NetworkPolicy."""
        writer, cluster = self.writer, self.writer.spec.name
        if has_leftovers(cluster, self.rollout.snapshot):
            end_policy_trial(writer.api, writer.clock, cluster)
            writer.note([f"delete NetworkPolicy {trial_policy(cluster)}"])

    def try_policy(self, prepare_nodes: Callable[[], Iterable[str]]) -> None:
        """Carry out the plan's `policy_trial`. Its pods may need the image and the label that the nodes get."""
        writer, trial = self.writer, self.rollout.policy_trial
        assert trial is not None
        writer.note(prepare_nodes())
        try_policy(writer.api, writer.clock, trial, writer.progress)

    def start(
        self,
        maxmemories: Collection[int],
        prepare_nodes: Callable[[], Iterable[str]],
        before_start: Callable[[], object],
    ) -> None:
        """Update the nodes and the objects, and wait for the pods.

        Args:
            maxmemories: see `Rollout.pending_files`.
            prepare_nodes: returns its changes as text.
            before_start: is called when the nodes can mount volumes, and before the objects are written.
        """
        rollout, snapshot, writer = self.rollout, self.rollout.snapshot, self.writer
        api, clock, spec = writer.api, writer.clock, writer.spec
        try:
            if snapshot.claims:
                end_disk_pods(api, clock, spec.name)
            writer.note(fence(api, snapshot.lost))
            writer.note(prepare_nodes())
            self.findings += try_images(api, clock, rollout, writer.progress)
            self.findings += try_modules(api, clock, spec, changes_to_try(rollout), writer.progress)
            self._pending = rollout.pending_files(maxmemories)
            self._unwritten = self._first_changes()
            before_start()
            if any(change.manifest.kind == "Secret" for change in self._unwritten):
                PodUserRecord(api, spec).note([user.name for user in spec.security.others])
            self._write_and_wait(self._unwritten)
            self._expect_last_templates()
        finally:
            self.is_written, self._unwritten = True, ()

    def _first_changes(self) -> list[ObjectChange]:
        """Those of the plan, with a ConfigMap that has no pending settings, and with the old limits on memory."""
        rollout, blueprint, api, allowed = self.rollout, self.rollout.blueprint, self.writer.api, self.writer.allowed
        changes: list[ObjectChange] = []
        for change in self.rollout.changes:
            if change.manifest.kind == "ConfigMap" and self._pending is not None:
                config_map = with_volume_consent([blueprint.config_map(self._pending)], blueprint.adopting)
                changes += compare(api, config_map, allowed)
            elif change in self._of_sidecars:
                changes += compare(api, [with_scripts_in_use(api, change.manifest)], allowed)
            elif change in rollout.before_restarts:
                # A pod that is new or down may need the rest of the template.
                if not (change.renews_template and rollout.all_run) or self.writer.skips.names():
                    changes += compare(api, [rollout.meanwhile(change)], allowed)
            elif change not in rollout.after_proof:
                changes.append(change)
        return changes

    @property
    def _of_sidecars(self) -> list[ObjectChange]:
        secret = f"Secret {sidecar_secret(self.writer.spec.name)}"
        return [change for change in self.rollout.changes if change.fields and str(change.manifest) == secret]

    def write_templates(self) -> None:
        """Call this in `before_start`, before pods are deleted. The old template may be the reason why they are down.

        That starts no server: StatefulSets that are new, or get more pods, wait for the other objects.
        """
        if templates := [change for change in self._unwritten if change.renews_template]:
            self.writer.apply(templates)
            self._unwritten = [change for change in self._unwritten if not change.renews_template]
            self.pods.wait.until_observed()

    def _write_and_wait(self, changes: Sequence[ObjectChange]) -> None:
        blueprint, snapshot, writer = self.rollout.blueprint, self.rollout.snapshot, self.writer
        writer.note(label_unused(writer.api, snapshot.claims, declared_names(writer.spec), add=False))
        writer.apply(changes)
        drop_notes(writer.api, snapshot.claims)
        for name in blueprint.policies.surplus:
            writer.delete("NetworkPolicy", name)
        try:
            self.first_starts = self.pods.start(self.rollout)
        finally:
            mark_claims(writer.api, writer.spec)
            if blueprint.adopting:  # their consent ends with this start
                writer.update([blueprint.config_map(self._pending)])
        if snapshot.pods:  # an earlier run may have ended right after it wrote the configuration
            writer.note(explained(f"refresh the files of Pod {name}") for name in writer.refresh_files())

    def _expect_last_templates(self) -> None:
        """Nothing makes the files of a skipped member smaller, so its shard keeps the old limit."""
        held = {change.manifest.name for change in self.rollout.before_restarts}
        for name in self.writer.skips.names():
            if set_of(name) in held:
                held.remove(set_of(name))
                text = f"the pods of {set_of(name)} keep their limit on memory: the files of {name} may need it"
                self.findings.append(Finding("restart-needed", Severity.WARNING, name, text, "deploy when it is back"))
        for name in declared_names(self.writer.spec):
            if set_of(name) in held:
                self.coming[name] = self.rollout.restarts.get(name, Reason.OLD_TEMPLATE)

    def before_restart(self, pods: Collection[str]) -> None:
        """Write the last templates, and give these pods the pending settings, in files of their own."""
        self._write_last_templates()
        if self._pending is not None:
            self._advance(replace(self._pending, restarting=self._pending.restarting.union(pods)))

    def _write_last_templates(self) -> None:
        if self.coming:
            due = {*map(set_of, self.coming)}
            self.writer.update(one.manifest for one in self.rollout.before_restarts if one.manifest.name in due)
            self.pods.wait.until_observed()
            self.coming.clear()

    def save_settings(self, names: Collection[str] | None) -> None:
        """Write the pending settings with these names, or all, into the ConfigMap."""
        pending = self._pending
        if pending is None:
            return
        if pending.taken is not None:
            pending = replace(pending, taken=None if names is None else pending.taken.union(names))
        if pending.held or pending.unknown:
            api, spec = self.writer.api, self.writer.spec
            pods = read_pods(api, spec.name)
            members = [pods[name] for name in self.writer.skips.living(declared_names(spec)) if name in pods]
            if not resized_pods(spec, members, read_revisions(api, spec.name), self.coming):
                pending = replace(pending, held=frozenset())
            pending = replace(pending, unknown=unknown_settings(spec, (pod for pod in members if pod.answers)))
        self._advance(pending)

    def _advance(self, pending: PendingFiles) -> None:
        blueprint = self.rollout.blueprint
        old_files = server_files(blueprint.spec, blueprint.processes, blueprint.appendonly, self._pending)
        self._pending = pending
        if server_files(blueprint.spec, blueprint.processes, blueprint.appendonly, pending) != old_files:
            self.writer.update([blueprint.config_map(pending)])

    def end_surplus(self, emptied: Collection[str]) -> None:
        """End the surplus pods before the proof, if these are all of them. Otherwise one may still have data."""
        if self.is_written and self._surplus_pods.issubset(emptied):
            self._scale_down()

    @property
    def _surplus_pods(self) -> set[str]:
        spec = self.writer.spec
        return {*pod_names(spec.name, self.rollout.blueprint.members)}.difference(declared_names(spec))

    def finish(self, report: Report) -> None:
        """After the proof: write the final objects, and delete the surplus ones. Volumes stay."""
        blueprint, writer = self.rollout.blueprint, self.writer
        if blueprint.appendonly or pods_of(writer.spec).expose:  # this also drops the addresses of surplus pods
            has_old_pods = self._pending is not None and (self._pending.held or self._pending.unknown)
            writer.update([blueprint.config_map(self._pending if has_old_pods else None, final=True)])
        if blueprint.kept_users and not any(finding.code == "restart-needed" for finding in report.findings):
            writer.update(one for one in blueprint.final if one.kind == "Secret" and one not in blueprint.first)
        # A surplus pod is still a member, so it may have data. While members are down, no run empties one.
        if not writer.skips.names() and not any(finding.code == "spare-in-cluster" for finding in report.findings):
            self._scale_down()
            writer.update(with_scripts_in_use(writer.api, change.manifest) for change in self._of_sidecars)
            self._delete_unused_secrets()
            self._delete_surplus("Service")
        if self.rollout.after_proof and not surplus_services(writer.api, writer.spec):
            writer.apply(self.rollout.after_proof)

    def _scale_down(self) -> None:
        blueprint, api, spec = self.rollout.blueprint, self.writer.api, self.writer.spec
        self._write_last_templates()  # they have the old numbers of pods
        self.writer.update(one for one in blueprint.final if one.kind == "StatefulSet" and one not in blueprint.first)
        self.writer.note(label_unused(api, read_claims(api, spec), declared_names(spec), add=True))
        self._delete_surplus("StatefulSet")
        if surplus := self._surplus_pods:
            # Until a pod is marked as deleted, its kubelet would start its containers again, so they need their Secrets.
            for _ in Wait(self.writer.clock, DELETION_LIMIT, pause=0.1):
                if all(pod.leaving for name, pod in read_pods(api, spec.name).items() if name in surplus):
                    return

    def _delete_surplus(self, kind: str) -> None:
        wanted = {one.name for one in self.rollout.blueprint.final if one.kind == kind}
        for found in read_objects(self.writer.api, kind, self.writer.spec.name):
            if found["metadata"]["name"] not in wanted:
                self.writer.delete(kind, found["metadata"]["name"])

    def _delete_unused_secrets(self) -> None:
        """Delete the Secret of the servers, or that of the sidecars, once neither `cluster.yml` nor a pod needs it."""
        api, spec = self.writer.api, self.writer.spec
        of_servers = servers_secret(spec.name, name_taken=pods_of(spec).name_taken)
        wanted = {one.name for one in self.rollout.blueprint.final if one.kind == "Secret"}
        surplus = {of_servers, sidecar_secret(spec.name)} - wanted
        for secret in read_objects(api, "Secret", spec.name) if surplus else ():
            name, keys = secret["metadata"]["name"], {*(secret.get("data") or ())}
            has_keys_of_others = name == of_servers and keys != {SHARED}
            if name not in surplus or has_keys_of_others:
                continue
            # A pod that is being deleted keeps its files, and starts no container again.
            pods = [pod for pod in read_objects(api, "Pod", spec.name) if "deletionTimestamp" not in pod["metadata"]]
            volumes = [one for pod in pods for one in pod["spec"].get("volumes", ())]
            if not any(volume.get("secret", {}).get("secretName") == name for volume in volumes):
                self.writer.delete("Secret", name)
