"""`forecast`: what a deploy would do on each host. Inspects all hosts in parallel and changes nothing."""

from __future__ import annotations

from shardwright.errors import ShardwrightError
from shardwright.model.placement import PlaceForecast
from shardwright.platforms.hosts.changes.plan import awaits_program
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.control.parallel import run_parallel
from shardwright.spec.model import HostSpec


def forecast(access: HostAccess) -> tuple[PlaceForecast, ...]:
    """The changes on each host, in the order of the spec. If a host can't be inspected, its entry has the reason."""

    def look(host: HostSpec) -> PlaceForecast:
        inspection = HostInspection(host)
        try:
            access.look(inspection)
        except ShardwrightError as error:
            return PlaceForecast(host.name, unseen=error)
        if refusals := access.refusals(inspection):
            return PlaceForecast(host.name, refusals=refusals)
        access.judge(inspection)
        warnings = tuple(f"{text} [{code}]" for text, code in inspection.warnings.items())
        changes = [change.text for change in inspection.wanted().changes]
        if waiting := awaits_program(*inspection.blueprint_and_state):
            restart = f"restart {', '.join(waiting)} with the new program at the end, one host at a time"
            changes.insert(0, restart)  # first, because it affects clients and long lists are truncated
        return PlaceForecast(host.name, tuple(changes), access.missing_consents(inspection, ()), warnings=warnings)

    return tuple(run_parallel(look, access.spec.hosts))
