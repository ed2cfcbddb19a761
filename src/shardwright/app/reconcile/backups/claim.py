"""The claim for backups. Neither Helm nor a removal of the cluster knows it as theirs, so nothing deletes it."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.app.reconcile.backups.chart_jobs import ChartJobs
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.records.reconciler_status import create
from shardwright.spec.values.quantity import bytes_of_quantity

_KIND = "PersistentVolumeClaim"


def require_claim(api: Api, cluster: str, jobs: ChartJobs) -> Object | None:
    """Read the claim; create it if the values give its size. Return None if there is none.

    Raises:
        ShardwrightError: the API server rejects a request.
    """
    claim = api.get(_KIND, jobs.claim) if jobs.claim else None
    if claim is not None or not jobs.new_claim:
        return claim
    metadata = {"name": jobs.claim, "labels": {"shardwright/backups-of": cluster}}
    create(api, _KIND, {"metadata": metadata, "spec": jobs.new_claim})
    return api.get(_KIND, jobs.claim)


def claim_findings(jobs: ChartJobs, claim: Object | None) -> Iterator[Finding]:
    """Warn of a claim that is missing or about to be deleted, and of values that it does not follow."""
    name = jobs.claim
    if claim is None or "deletionTimestamp" in claim["metadata"]:
        if name:
            text = f"the claim {name} {'does not exist' if claim is None else 'is being deleted, with its backups'}"
            hint = "name an existing claim in backups.claim.name, or give backups.claim.size for a new one"
            yield Finding("backups-unreadable", Severity.WARNING, name, text, hint)
        return
    if not jobs.new_claim:
        return
    size, wanted_size = (spec["resources"]["requests"]["storage"] for spec in (claim["spec"], jobs.new_claim))
    if bytes_of_quantity(size) < bytes_of_quantity(wanted_size):
        text = f"backups.claim.size is {wanted_size}, but the claim {name} exists already, with {size}"
        yield Finding("no-effect", Severity.WARNING, name, text, f"enlarge it: kubectl edit pvc {name}")
    found = claim["spec"].get("storageClassName")
    if (wanted := jobs.new_claim.get("storageClassName", found)) != found:
        text = f"backups.claim.storageClassName is {wanted}, but the claim {name} exists already, with {found}"
        yield Finding("no-effect", Severity.WARNING, name, text, "for a new claim, set another backups.claim.name")
