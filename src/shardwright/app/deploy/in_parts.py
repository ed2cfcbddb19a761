"""The stages of a deploy for a front end that changes each host in a task of its own.

Only text passes from one task to the next. So each part has its own session, and looks at the hosts again.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from shardwright.app.data_safety.files_aside import report_files_aside
from shardwright.app.data_safety.unfinished_restore import closed
from shardwright.app.deploy.stages import Deploy
from shardwright.app.deploy.survival import check_survival
from shardwright.app.down_members import offering_to_skip, refuse_down_members, skip_down_members
from shardwright.app.hosts import new_cluster_bus
from shardwright.app.hosts.check_passwords import config_changes
from shardwright.app.hosts.site import HostSite
from shardwright.app.hosts.stopped_spares import start_needed_spares
from shardwright.app.session import Session
from shardwright.errors import PlanError, ServersSilent, ShardwrightError
from shardwright.platforms.hosts.changes.plan import Stage


def hosts_of(session: Session) -> HostSite:
    """The site of a session that has logged in on hosts."""
    site = session.site
    assert isinstance(site, HostSite)
    return site


def accept_unfinished_rebuild(site: HostSite) -> None:
    """For a task on one host: with `restore.from`, the last part continues a rebuild, so that is no reason to refuse."""
    environment = site.session.environment
    if environment.spec.restore_from is None:
        return
    site.look()
    _, is_unfinished = site.data()
    if is_unfinished:
        site.use(closed(environment))


def refusal_of_edit(session: Session) -> ShardwrightError | None:
    """What would end a whole deploy before its first write; None if nothing would. Changes nothing."""
    whole = Deploy(session)
    try:
        skip_down_members(session)
        session.site.inspect()
        refuse_down_members(session)
        whole.survey()
        whole.check_joins()
        whole.check_running_servers()
    except ShardwrightError as refusal:
        return refusal
    return None


class FirstPart(Deploy):
    """`install`, before the tasks that configure the hosts. A play may give the options for the plan only to `LastPart`.

    Attributes:
        postponed_by: the refusal that those options may end. Until then, no host may be changed.
    """

    postponed_by: ShardwrightError | None = None

    @property
    def knows_options(self) -> bool:
        """False: each part has its own consents."""
        return False

    @property
    def changes_hosts_itself(self) -> bool:
        """False: see `prepare_site`."""
        return False

    def install(self) -> None:
        """Change no host or server if the checks have postponed that."""
        self.check_installation()
        if self.postponed_by is None:
            self.prepare_running_servers()
            self.prepare()

    def check_running_servers(self) -> None:
        """Raise only the refusals that hold whatever options the last part gets."""
        whole = Deploy(self.session)
        try:
            with offering_to_skip(self.session):
                refuse_down_members(self.session)
            whole.check_running_servers()
        except (PlanError, ServersSilent) as refusal:
            super().check_running_servers()
            if not self._only_adds_servers():
                self.postponed_by = refusal
        else:
            self.rewritten, self.losing_modules = whole.rewritten, whole.losing_modules

    def _only_adds_servers(self) -> bool:
        """These start empty, and the user's tasks or another playbook may count on them."""
        site = hosts_of(self.session)
        if any(host.used_mounts for host in site.included):
            return False
        return bool(site.new_processes()) and not config_changes(site.inspections) and not site.awaiting_engine()

    def prepare_site(self, before_start: Callable[[], object]) -> None:
        """Leave the hosts to their own tasks. No task for all hosts comes between these and the start of the servers."""
        before_start()


class LastPart(Deploy):
    """`resume`, or `install` if the first part was postponed; then `form`.

    Attributes:
        mounts: whether mounts were postponed, too.
    """

    mounts = False

    def prepare_site(self, before_start: Callable[[], object]) -> None:
        """Mounts have a part of their own, which the play may have left out."""
        stages = [stage for stage in Stage if self.mounts or stage is not Stage.MOUNTS]
        hosts_of(self.session).configure(stages, before_start)

    def resume(self) -> None:
        """Find out what the earlier tasks have left to do."""
        site = hosts_of(self.session)
        skip_down_members(self.session)
        site.look()
        self.check_joins()
        check_survival(self.session)
        for host in site.included:  # an earlier task has written the rest of the files
            site.pending.hold_back(host, host.wanted().changes)
        starts = site.platform.supervisor.started() if site.platform.supervisor is not None else {}
        if rewritten := [seat for seat, start in starts.items() if start.rewritten]:
            self.session.announcements.replaced.rewritten = rewritten
        if self.session.platform.keeps_files_aside():  # the survey was made by an earlier task
            self.session.found += report_files_aside(self.session, self.recovery.verdicts, marks=True)

    def form(self, unproved: Collection[str]) -> None:
        """Go on once the servers run. `unproved` is what `HostSite.unproved_firewalls` said before any change."""
        site = hosts_of(self.session)
        # The task of one host can't tell whether the cluster is new, so it has only warned.
        if error := new_cluster_bus.refusal(site, tables_are_due=True):
            raise error
        start_needed_spares(site)
        site.prove_firewalls(unproved)
        with offering_to_skip(self.session):
            self.converge()
        self.roll_if_due()
        if self.session.proof is not None and self.session.proof.report.servers_healthy:
            site.mark_data()
        self.ask_for_postponed()
