"""The use case `remove` on Kubernetes: deletes a cluster's objects, but its volumes only if the user confirms its name.

Like on hosts, running servers are only stopped if the user allows that.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path

from shardwright.app.environment import Environment
from shardwright.app.kubernetes.platform import open_pods
from shardwright.app.session import Options, Session
from shardwright.errors import PlanError, ShardwrightError
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Hazard
from shardwright.model.run import Command, RunRecord
from shardwright.model.seat import Seat
from shardwright.spec.model import ClusterSpec


def to_remove(environment: Environment, *, with_data: bool) -> tuple[str, ...]:
    """Return what `remove` would delete; changes nothing."""
    with open_pods(environment, connects=False) as (_, platform):
        return platform.objects(with_data=with_data)


def remove(environment: Environment, *, confirmed: str | None, reports: Path, allow: Collection[str] = ()) -> RunRecord:
    """Delete the cluster's objects.

    Args:
        environment: the cluster's environment.
        confirmed: the cluster's name, to delete its data too; None: keep the data.
        reports: directory of the records.
        allow: names of allowed hazards.

    Raises:
        ShardwrightError: `confirmed` is another name, servers run and may not be stopped, or the API server refuses.
    """
    name = environment.spec.name
    if confirmed not in (None, name):
        text = f"confirm_data is {confirmed!r}, and this cluster is {name!r}"
        raise PlanError("confirmation-differs", text, hint=f"to delete its data: --data confirm_data={name}")
    with open_pods(environment, lock=True, connects=False) as (there, platform):
        session = Session(there, platform, Command.REMOVE, Options(reports=reports))
        try:
            with session.locked():
                if confirmed is None:
                    _require_consent(environment.spec, platform.running(), allow)
                platform.remove(with_data=confirmed is not None)
        except ShardwrightError as error:
            session.fail(error)
            raise
        return session.record(None)


def _require_consent(spec: ClusterSpec, running: Sequence[Seat], allow: Collection[str]) -> None:
    if not running:
        return
    names = ", ".join(seat.name for seat in running)
    text = f"the removal would stop servers of {spec.name} that may serve clients: {names}"
    if not (spec.persistence.aof or spec.persistence.save):
        hint = f"to delete them anyway: --data confirm_data={spec.name}"
        raise PlanError("confirmation-differs", f"{text}; their keys are only in memory", hint=hint)
    if refusal := missing_consent((Hazard("stops-servers", names, text),), allow, "the removal"):
        raise refusal
