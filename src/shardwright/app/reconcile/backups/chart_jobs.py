"""`ChartJobs`: the file ``chart-jobs.json``, which the chart puts beside `cluster.yml`."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from shardwright.errors import PlanError
from shardwright.model.stored_json import Stored
from shardwright.platforms.kubernetes.control.client.api import Object
from shardwright.spec.local_files.regular_files import read_stored

FORMAT = 1


@dataclass(frozen=True, slots=True)
class ChartJobs:
    """What the values say about backups and the restore.

    Attributes:
        place: stands for the place of scheduled backups; empty if no CronJob makes any.
        claim: the name of the claim for backups; empty if there is none.
        new_claim: the spec with which that claim is created if it is missing; empty if it must exist.
        restore_from: the backups that a deployment without data starts from; empty for none.
        restore_pod: the template of the pod that restores them. Its command lacks the backups and the consents.
    """

    place: str = ""
    claim: str = ""
    new_claim: Object = field(default_factory=dict)
    restore_from: str = ""
    restore_pod: Object = field(default_factory=dict)


def read_chart_jobs(spec: Path) -> ChartJobs | None:
    """Read the file beside this spec; None if there is none.

    Raises:
        PlanError: ``chart-unlike``. To go on without the file could start an empty cluster.
    """
    file = spec.with_name("chart-jobs.json")
    try:
        fields = Stored.parse(read_stored(file), FORMAT)
        restore = fields.get("restore", None)
        return ChartJobs(
            place=fields.get("place", "").text,
            claim=fields["claim"].text,
            new_claim=fields.get("newClaim", {}).mapping,
            restore_from=restore["from"].text if restore.value else "",
            restore_pod=restore["pod"].mapping if restore.value else {},
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        hint = "use the chart and the image of the same version; without Helm, move that file away"
        raise PlanError("chart-unlike", f"{file} can't be read: {error}", hint=hint) from None
