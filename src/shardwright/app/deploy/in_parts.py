"""`DeployInParts`: the stages of a deploy for a front end that changes each host in a task of its own.

Only text passes from one task to the next. So each part has its own session, and looks at the hosts again.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from shardwright.app.data_safety.files_aside import may_keep_files, report_files_aside
from shardwright.app.deploy.stages import Deploy
from shardwright.app.down_members import offering_to_skip, skip_down_members
from shardwright.app.hosts.site import HostSite
from shardwright.app.session import Session


def hosts_of(session: Session) -> HostSite:
    """The site of a session that has logged in on hosts."""
    site = session.site
    assert isinstance(site, HostSite)
    return site


class DeployInParts(Deploy):
    """The parts for all hosts together: `install` before the tasks that configure them, and `form` after these."""

    @property
    def knows_options(self) -> bool:
        """False: each part has its own consents."""
        return False

    def prepare_site(self, before_start: Callable[[], object]) -> None:
        """Leave the hosts to their own tasks. No task for all hosts comes between these and the start of the servers."""
        before_start()

    def form(self, unproved: Collection[str]) -> None:
        """Go on once the servers run. `unproved` is what `HostSite.unproved_firewalls` said before any change."""
        site = hosts_of(self.session)
        skip_down_members(self.session)
        site.look()
        for host in site.included:  # an earlier task has written the rest of the files
            site.pending.hold_back(host, host.wanted().changes)
        site.prove_firewalls(unproved)
        if may_keep_files(self.session):  # the survey was made by an earlier task
            self.session.found += report_files_aside(self.session, marks=True)
        with offering_to_skip(self.session):
            self.converge()
        if self.session.proof is not None and self.session.proof.report.healthy:
            site.mark_data()
