"""Reads a `Snapshot`. Changes nothing. Each function raises `ShardwrightError` if the API server rejects a request."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from shardwright.engines import Version, engine_of
from shardwright.errors import ObservationError
from shardwright.platforms.kubernetes.blueprint import Blueprint
from shardwright.platforms.kubernetes.containers import CERTIFICATES, other_files, sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import MANAGER, Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_members
from shardwright.platforms.kubernetes.control.network.outer_services import surplus_services
from shardwright.platforms.kubernetes.control.own_objects import deployed_files, read_objects
from shardwright.platforms.kubernetes.control.pods.pod_queries import SCRIPTS, mounted_files
from shardwright.platforms.kubernetes.control.pods.stale_containers import pods_with_scripts
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods, selector
from shardwright.platforms.kubernetes.control.records.reconciler_status import has_release
from shardwright.platforms.kubernetes.control.records.secrets import deployed_password, secret_fields
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import dry_runs
from shardwright.platforms.kubernetes.control.rollout.outdated_pods import read_templates
from shardwright.platforms.kubernetes.control.rollout.trials import engine_in
from shardwright.platforms.kubernetes.control.storage.restores import is_closed
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims, read_released
from shardwright.platforms.kubernetes.image_change import depends_on_version, version_of_image, with_new_settings
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.ownership import MARK, labels_of
from shardwright.platforms.kubernetes.pod_names import declared_names, pods_of
from shardwright.platforms.kubernetes.policy_trial import plan_trial
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.volumes import needs_class, unseen_claims
from shardwright.spec.model import ClusterSpec


def read_snapshot(api: Api, spec: ClusterSpec) -> Snapshot:
    """Read what a blueprint needs."""
    sets = {one["metadata"]["name"]: one for one in read_objects(api, "StatefulSet", spec.name)}
    pods, config_map = read_pods(api, spec.name), api.get("ConfigMap", spec.name)
    # Without the old files, no check would notice an edit that the running pods can't take.
    files = config_map.get("data") if config_map is not None else mounted_files(api, pods.values(), SCRIPTS)
    secret_files = deployed_files(api, spec.name) if spec.haproxy and pods else {}
    return Snapshot(api.namespace, pods, read_claims(api, spec), sets, files or {}, read_policies(api), secret_files)


def read_policies(api: Api) -> list[Object]:
    """Read all NetworkPolicies. A user who only looks at the cluster may lack the right; a deploy needs it."""
    return if_allowed(lambda: api.objects("NetworkPolicy")) or []


def completed(api: Api, snapshot: Snapshot, blueprint: Blueprint, allowed: Collection[str]) -> Snapshot:
    """The snapshot with what a plan needs besides."""
    spec, pods, claims = blueprint.spec, snapshot.pods, snapshot.claims
    results = dry_runs(api, (*blueprint.first, *blueprint.final), allowed)
    has_changes = any(result.change for result in results.values())
    secret_runs = [run for one, run in results.items() if one.kind == "Secret"]
    # A rejected dry run does not tell what it would have changed.
    may_change_secret = any(run.error or (run.change and run.change.fields) for run in secret_runs)
    has_old_pods = any(pod.is_outdated(snapshot.revisions) for pod in pods.values())
    if trial := plan_trial(blueprint, replace(snapshot, dry_runs=results), allowed):
        results |= dry_runs(api, [trial.policy], allowed)  # a Role may name the policies that a deploy writes
    is_new = not claims and not pods_of(spec).empty_dir
    of_chart = is_new and has_release(api, spec.name)
    with_scripts: Collection[str] = ()
    if any(run.change for one, run in results.items() if str(one) == f"Secret {sidecar_secret(spec.name)}"):
        scripts = other_files(spec, pods_of(spec), blueprint.processes, sidecars=True)
        with_scripts = pods_with_scripts(api, spec.name, scripts)
    return replace(
        snapshot,
        dry_runs=results,
        templates=read_templates(api, spec.name) if pods and (has_changes or has_old_pods) else {},
        with_scripts=with_scripts,
        lost=lost_members(api, spec, pods, claims, allowed),
        surplus_services=surplus_services(api, spec),
        classes=if_allowed(lambda: api.objects("StorageClass")) if needs_class(spec, claims, blueprint.classes) else (),
        limit_ranges=() if pods_of(spec).memory else if_allowed(lambda: api.objects("LimitRange")) or (),
        other_namespaces=_other_namespaces(api, spec, of_chart=of_chart) if is_new else {},
        released=read_released(api, spec) if is_new and not pods_of(spec).adopt else (),
        trusted_cas=_trusted_cas(api, spec, snapshot) if blueprint.certificates is not None else (),
        replaced_password=if_allowed(lambda: deployed_password(api, spec.name)) if may_change_secret else None,
        version=_engine_version(api, spec, snapshot),
        of_chart=of_chart,
        predates_marks=bool(unseen_claims(claims)) and _predates_marks(api, spec.name),
        is_closed=is_closed(api, spec.name),
    )


def _other_namespaces(api: Api, spec: ClusterSpec, *, of_chart: bool) -> dict[str, Object | None] | None:
    has_export = pods_of(spec).export is not None
    if of_chart and not has_export:  # a release can't change its namespace, so one elsewhere is another release
        return {}
    claims = if_allowed(lambda: api.read("/api/v1/persistentvolumeclaims", labelSelector=selector(spec.name)))
    if claims is None:
        return None
    others = sorted({claim["metadata"]["namespace"] for claim in claims.get("items") or ()} - {api.namespace})
    pod = declared_names(spec)[0]
    return {other: api.get("PersistentVolume", f"{other}-{pod}") if has_export else None for other in others}


def _trusted_cas(api: Api, spec: ClusterSpec, snapshot: Snapshot) -> list[list[str]]:
    """The current CA of the pods is in the Secret that their StatefulSets name."""
    templates = [one["spec"]["template"] for one in snapshot.sets.values()]
    volumes = [volume for template in templates for volume in template["spec"].get("volumes") or ()]
    cas, in_pods = [], partial(mounted_files, api, snapshot.pods.values(), CERTIFICATES, "ca.crt")
    for secret in {volume["secret"]["secretName"] for volume in volumes if volume["name"] == "tls"}:
        try:
            text = secret_fields(api, secret).get("ca.crt", b"").decode("utf-8", "replace")
        except ObservationError as error:
            if error.code != "kubernetes-forbidden":
                raise
            # After a change of tls.secret, the chart's Role names only the new Secret.
            text = in_pods().get("ca.crt", "")
            if not text and any(pod.answers for pod in snapshot.pods.values()):
                raise
        cas.append((text or in_pods().get("ca.crt", "")).splitlines())  # the Secret may be deleted
    return cas or [(in_pods().get("ca.crt") or _left_ca(api, spec)).splitlines()]  # so may the StatefulSets


def _left_ca(api: Api, spec: ClusterSpec) -> str:
    """The CA of `tls: true` that clients still trust after somebody has deleted the pods. A removal deletes its Secret."""
    # A removal keeps the Secrets of an unfinished restore, so it could not end a refusal.
    if spec.tls is None or spec.tls.secret or is_closed(api, spec.name):
        return ""
    own = {secret["metadata"]["name"] for secret in read_objects(api, "Secret", spec.name)}
    if tls_secret(spec) not in own:
        return ""
    return secret_fields(api, tls_secret(spec)).get("ca.crt", b"").decode("utf-8", "replace")


def _engine_version(api: Api, spec: ClusterSpec, snapshot: Snapshot) -> Version | None:
    """A pod is asked only if the name of the image does not tell, and if the answer matters."""
    image, pods = pods_of(spec).image, snapshot.servers
    version = version_of_image(image)
    running = [pod.name for pod in pods if pod.running and pod.image == image]
    if version is None and running and depends_on_version(with_new_settings(spec, snapshot.configuration, pods)):
        engine = engine_in(api, running[0], engine_of(spec.engine.product.value).server)
        return engine[1] if engine else None
    return version


def _predates_marks(api: Api, cluster: str) -> bool:
    for kind in ("Secret", "ConfigMap"):
        found = api.get(kind, cluster) or {}
        writers = {one["manager"] for one in found.get("metadata", {}).get("managedFields") or ()}
        if MANAGER in writers and MARK not in labels_of(found):
            return True
    return False
