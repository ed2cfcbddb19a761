"""Updates the Kubernetes objects of a cluster: `compare` finds the differences, `write` applies them.

Both use server-side apply. Every object is first sent as a dry run. So rejections, missing rights, and fields of other
managers are known before anything is written. Objects that would not change are not sent again.
"""

from __future__ import annotations

import http.client
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from shardwright.errors import EditError, PlanError, ShardwrightError
from shardwright.model.hazard_kind import HazardKind
from shardwright.platforms.kubernetes.containers import sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import MANAGER, Api, Object, Status
from shardwright.platforms.kubernetes.control.own_objects import protect_objects
from shardwright.platforms.kubernetes.control.pods.stale_containers import note_scripts, same_data_note
from shardwright.platforms.kubernetes.control.storage.volumes import release_set
from shardwright.platforms.kubernetes.differences import differences
from shardwright.platforms.kubernetes.former_mounts import with_mount_options_of
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.object_changes import (
    CLAIM,
    UNPROTECTED,
    ClaimsRejected,
    DryRun,
    ObjectChange,
    claim_changes,
    error_of,
    without_claim_changes,
)
from shardwright.platforms.kubernetes.ownership import MANAGED_BY, MARK, labels_of, owner, with_labels_of
from shardwright.platforms.kubernetes.pruning import PROTECTION, SYNC_OPTIONS, missing_protection, with_first_protection
from shardwright.ports import Clock

_PROTECTION_FIELDS = frozenset(f".metadata.annotations.{name}" for name in PROTECTION)


def dry_runs(api: Api, manifests: Iterable[Manifest], allowed: Collection[str]) -> dict[Manifest, DryRun]:
    """Ask what an apply of each manifest would do. `allowed` are the user's consents. Changes nothing."""
    force, unique = HazardKind.TAKES_OVER_FIELDS in allowed, dict.fromkeys(manifests)
    return dict(zip(unique, api.run_parallel(lambda manifest: _dry_run(api, manifest, force), unique), strict=True))


def compare(api: Api, manifests: Iterable[Manifest], allowed: Collection[str]) -> tuple[ObjectChange, ...]:
    """The changes of `dry_runs`.

    Raises:
        ShardwrightError: the API server rejects some objects. The error names all of them.
    """
    results = dry_runs(api, manifests, allowed).values()
    if error := error_of(results):
        raise error
    return tuple(result.change for result in results if result.change)


def write(api: Api, clock: Clock, changes: Sequence[ObjectChange], allowed: Collection[str]) -> None:
    """Write the changes that `compare` found, one kind after the other. Pods come last, because they need the rest."""
    kinds = dict.fromkeys(change.manifest.kind for change in changes)
    for kind in kinds:
        of_kind = [change for change in changes if change.manifest.kind == kind]
        for change in of_kind:
            if change.remade:
                # Its pods have no owner for a moment, and Argo CD prunes such pods.
                protect_objects(api, change.manifest.cluster, "Pod")
                release_set(api, clock, change.manifest.name)
        api.run_parallel(lambda change: _write(api, change, force=HazardKind.TAKES_OVER_FIELDS in allowed), of_kind)


def _write(api: Api, change: ObjectChange, *, force: bool) -> None:
    manifest = change.manifest
    paths = {field.path for field in change.fields}
    labels = {}
    annotations: dict[str, str] = {}
    if not paths or change.remade:
        text = with_first_protection(manifest.text)
        found = _apply(api, replace(manifest, text=text), dry=False, force=force)
        if text != manifest.text:  # that value is ours, and must not count as the user's
            found["metadata"].get("annotations", {}).pop(SYNC_OPTIONS, None)
    elif paths <= {f"metadata.labels.{MARK}", UNPROTECTED.path}:
        # After an apply, the data of a Secret would count as new, and pods would restart to read it.
        found = api.get(manifest.kind, manifest.name) or {"metadata": {}}
        if MARK not in labels_of(found):
            labels[MARK] = manifest.cluster
    else:  # an apply also for labels: no later one could change or remove those that a patch has set
        before = api.get(manifest.kind, manifest.name) if manifest.kind == "Secret" else None
        if before is not None and manifest.name == sidecar_secret(manifest.cluster):
            note_scripts(api, manifest.cluster, before)
        found = _apply(api, manifest, dry=False, force=force)
        if before is not None and found.get("data", {}).items() <= before.get("data", {}).items():
            annotations = same_data_note(before, found)  # no pod has anything new to read
    annotations |= missing_protection(found)
    if labels or annotations:
        api.mark(manifest.kind, manifest.name, labels=labels, annotations=annotations)


def as_applied(api: Api, manifest: Manifest, found: Object | None, *, force: bool) -> Object:
    """What an apply would make of the object `found`, except for its `claim_changes`. For errors, see `compare`."""
    manifest = with_labels_of(found, manifest)
    return _apply(api, without_claim_changes(manifest, found), dry=True, force=force)


def _dry_run(api: Api, manifest: Manifest, force: bool) -> DryRun:
    try:
        found = api.get(manifest.kind, manifest.name)
        _require_ours(manifest, found, api.namespace)
        manifest = with_mount_options_of(found, manifest)
        wanted = as_applied(api, manifest, found, force=force)
    except ShardwrightError as error:
        if error.code == HazardKind.TAKES_OVER_FIELDS and not force:  # a preview shows what the consent would change
            return replace(_dry_run(api, manifest, True), error=error)
        return DryRun(error=error)
    template = wanted["spec"]["template"] if manifest.kind == "StatefulSet" else None
    if found is None:
        return DryRun(ObjectChange(manifest), template=template)
    fields = differences(found, wanted)
    if missing_protection(wanted):
        fields = (*fields, UNPROTECTED)
    of_claims = claim_changes(manifest, found)
    fields = (*fields, *of_claims)
    change = ObjectChange(with_labels_of(found, manifest), fields, bool(of_claims)) if fields else None
    return DryRun(change, template=template)


def _require_ours(manifest: Manifest, found: Mapping[str, Any] | None, namespace: str) -> None:
    """Reject an existing object that is not of this cluster. Changing it would break what it belongs to."""
    if found is None or manifest.kind == CLAIM:
        return
    cluster = owner(manifest.kind, found)
    if cluster not in ("", manifest.cluster) and manifest.kind != "StorageClass":  # clusters may share a class
        hint = "give your cluster another name or namespace in cluster.yml"
        raise _object_refusal("object-of-another", manifest, f" exists already, and belongs to cluster {cluster}", hint)
    if MARK in labels_of(found) or labels_of(found).get(MANAGED_BY) == MANAGER:
        return
    hint = (
        "give your cluster another name in cluster.yml; or adopt the existing pods by their label:  "
        f"shardwright adopt LABEL=VALUE --namespace {namespace}"
    )
    raise _object_refusal("object-of-another", manifest, " exists already, and somebody else created it", hint)


def _object_refusal(
    code: str, manifest: Manifest, words: str, hint: str, kind: type[PlanError] = PlanError
) -> PlanError:
    """An error about an object, whose name `words` follow. Each pod has a Service, so one of these stands for all."""
    reason = words if manifest.kind == "Service" else ""
    return kind(code, f"{manifest}{words}", hint=hint, reason=reason)


def _apply(api: Api, manifest: Manifest, *, dry: bool, force: bool) -> Object:
    query = {"fieldManager": MANAGER, "fieldValidation": "Strict", "force": str(force).lower()}
    if dry:
        query["dryRun"] = "All"
    claim = manifest.kind == CLAIM
    if claim:
        query["force"] = "true"  # because the controller of the StatefulSet wrote it
    path = api.path(manifest.kind, manifest.name)
    try:
        return api.send("PATCH", path, manifest.text, query=query, kind="apply-patch+yaml")
    except Status as status:
        causes = (status.body.get("details") or {}).get("causes") or ()
        if status.number == http.client.CONFLICT and causes:
            # The user's own value replaces the one that we patched in.
            if not force and all(cause.get("field") in _PROTECTION_FIELDS for cause in causes):
                return _apply(api, manifest, dry=dry, force=True)
            held = "; ".join(f"{cause.get('field')}: {cause.get('message')}" for cause in causes)
            words = f": somebody else has set fields that cluster.yml sets, too: {held}"
            hint = f"remove them there; or overwrite them: --data allow={HazardKind.TAKES_OVER_FIELDS}"
            conflict = _object_refusal(HazardKind.TAKES_OVER_FIELDS, manifest, words, hint, EditError)
            conflict.offers_consent = True
            raise conflict from None
        if any(cause.get("field") == "spec.volumeClaimTemplates" for cause in causes):
            raise ClaimsRejected.of(manifest.name) from None
        refused = (http.client.FORBIDDEN, http.client.UNPROCESSABLE_ENTITY)
        if claim and status.number in refused and "is forbidden: User" not in f"{status}":
            hint = "set kubernetes.storage.size back; or let the StorageClass expand volumes (allowVolumeExpansion)"
            raise EditError("volume-not-resized", f"{manifest}: {status}", hint=hint) from None
        raise api.error(status) from None
