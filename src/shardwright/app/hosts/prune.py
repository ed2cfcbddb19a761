"""The stage of `prune`: removes unused versions of bundled engines from the hosts, except the newest."""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.app.hosts.site import HostSite
from shardwright.app.session import Session
from shardwright.platforms.hosts.changes import prune_engines
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.host_access import HostInspection, unreadable


def prune(session: Session) -> None:
    """Remove the old versions. The request says how many stay.

    Raises:
        ShardwrightError: the versions of a host can't be listed or removed.
    """
    site, prefix = session.site, str(session.environment.spec.paths.prefix)
    assert isinstance(site, HostSite)
    keep = session.request.keep if session.request.keep is not None else prune_engines.KEPT

    def removals(host: HostInspection) -> Sequence[Change]:
        script = prune_engines.list_script(prefix)
        output = site.access.shell.read(host.spec, script, seconds=prune_engines.LIST_SECONDS)
        if prune_engines.COMPLETE not in output.lines:
            raise unreadable(host.spec, "its versions could not be listed", output)
        return prune_engines.removals(prefix, prune_engines.read_list(output.lines)[keep:])

    site.change(session, prune_engines.Pruning.VERSIONS.value, removals)
