"""`HostSite`: the `Site` of a cluster on hosts. It works on all hosts at the same time, one batch a round trip."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from itertools import starmap
from typing import TYPE_CHECKING, Any

from shardwright.app.down_members import processes_on, silent_hosts
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.hosts import (
    catch_up,
    check_passwords,
    firewall,
    joins,
    member_sources,
    new_cluster_bus,
    nodes_conf_copies,
    stopped_spares,
    takeover,
)
from shardwright.app.hosts.configure_host import inspect_host, stage_changes
from shardwright.app.hosts.hosts_over_ssh import open_connections, through_hosts
from shardwright.app.hosts.left_out_sentinels import refuse_missing_sentinels
from shardwright.app.hosts.member_identity import identified_on_hosts
from shardwright.app.hosts.memory_share import measured_on_hosts
from shardwright.app.hosts.optional_roll import host_roll
from shardwright.app.hosts.pending_settings import PendingSettings
from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.app.hosts.unknown_ca import unknown_ca
from shardwright.app.job import Job
from shardwright.app.session import NewSession
from shardwright.app.shared_ca import shared_ca_hazards
from shardwright.app.site import FiltersBus, KeepsDisks, KeepsLook, OffersRoll, OptionalRoll, StartsServers, SwitchesBus
from shardwright.errors import LoginRefused, ObservationError, ShardwrightError, merged
from shardwright.model.consent import missing_consent
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.disk import Disk
from shardwright.model.drill import DrillTarget
from shardwright.model.edit import Aspect, Edit
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.placement import HostResources, PlaceForecast
from shardwright.model.process import server_of
from shardwright.model.progress import reporting
from shardwright.model.refusals import is_about_an_edit
from shardwright.model.report import Finding
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.modes.mode import RunResult
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.model import File
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.changes import retired_files
from shardwright.platforms.hosts.changes.actions import InstallPackages
from shardwright.platforms.hosts.changes.meanings import coming_restart, meaning, waiting_program
from shardwright.platforms.hosts.changes.pending_files import (
    switches_servers,
    user_changes,
    without_pending,
    without_untried,
)
from shardwright.platforms.hosts.changes.plan import (
    Change,
    Interim,
    Stage,
    awaits_program,
    binary_changed,
    switches_program,
    with_coming_program,
)
from shardwright.platforms.hosts.changes.removal import (
    unused_certificates,
)
from shardwright.platforms.hosts.control.bus_prober import ShellProber
from shardwright.platforms.hosts.control.cluster_bus import renew_bus
from shardwright.platforms.hosts.control.compare import compare, merged_drift
from shardwright.platforms.hosts.control.connections import Connections
from shardwright.platforms.hosts.control.deployment_id import write_deployment_id
from shardwright.platforms.hosts.control.file_diffs import file_diffs
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.key_record import write_key_record
from shardwright.platforms.hosts.control.lock import ClusterLock, refuse_other_run
from shardwright.platforms.hosts.control.lock_scope import folder_key
from shardwright.platforms.hosts.control.logged_in_platform import LoggedInPlatform
from shardwright.platforms.hosts.control.prove_firewall import prove_firewall
from shardwright.platforms.hosts.control.supervisor import HostsSupervisor, ObservedHost
from shardwright.platforms.hosts.control.try_guards import try_guards
from shardwright.platforms.hosts.control.unreachable_hosts import OneLoginTry
from shardwright.platforms.hosts.control.user_record import HostUserRecord
from shardwright.platforms.hosts.firewall.changes import needs_closing, needs_proof
from shardwright.platforms.hosts.firewall.wanted import needed_ports
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state import marks, moved_names, preflight, unseen_parts
from shardwright.platforms.hosts.state.data_directories import (
    awaits_mount,
    has_others_to_start,
    instances_with_data,
    refused_starts,
    surviving_data,
)
from shardwright.platforms.hosts.state.edit import edit_of
from shardwright.platforms.hosts.state.host_findings import host_notes, warning_lines
from shardwright.platforms.hosts.state.older_engines import host_engine, older_engines
from shardwright.platforms.hosts.state.refused_changes import refused_by_data
from shardwright.platforms.hosts.state.running_instances import has_left, is_running
from shardwright.platforms.hosts.state.saved_layout import saved_edit
from shardwright.platforms.hosts.state.stale_sentinels import saved_roles, stale_sentinels
from shardwright.platforms.hosts.storage.pending_mounts import unseen_mounts
from shardwright.platforms.hosts.takeover.old_servers import awaiting_takeover
from shardwright.ports import Fault
from shardwright.server.pending_settings import BusSwitch
from shardwright.server.restore_access import is_restoring
from shardwright.server.users import UserLines
from shardwright.spec.model import HostSpec

if TYPE_CHECKING:
    from shardwright.app.site import DataShell, Power
    from shardwright.platforms.hosts.control.seed_files import HostSeedFiles
    from shardwright.platforms.survey_script import DiskVerb

SUPPLIABLE = frozenset(
    {
        "address-not-there",
        "apt-failed",
        "disk-full",
        "distribution-service-running",
        "dnf-failed",
        "engine-not-offered",
        "module-file-missing",
        "nft-missing",
        "no-systemd",
        "open-files-low",
        "openssl-missing",
        "package-held",
        "package-pinned",
        "engine-program-differs",
        "engine-program-missing",
        "engine-program-unusable",
        "path-in-the-way",
        "port-taken",
        "read-only",
        "suite-missing",
    }
)
"""Refusals of a host that the user's own steps before a deploy may remove."""
LOGIN_SECONDS = 60.0
FIREWALL_PROOF = "Connect through the firewalls"

_DEPLOY_STAGES = {
    Stage.ENGINE: DeployStage.INSTALL,
    Stage.MOUNTS: DeployStage.MOUNT,
    Stage.OWNERSHIP: DeployStage.CONFIGURE,
    Stage.FIREWALL: DeployStage.CONFIGURE,
    Stage.FILES: DeployStage.CONFIGURE,
    Stage.KERNEL: DeployStage.CONFIGURE,
    Stage.SERVICES: DeployStage.START,
    Stage.IDENTITIES: DeployStage.START,
}
"""The stage of a deploy to which each batch belongs."""
_NEEDED_PARTS = {
    Command.STATUS: unseen_parts.SYSTEM,
    Command.BACKUP: unseen_parts.SYSTEM,
    Command.BACKUP_DRILL: unseen_parts.SYSTEM,
    Command.STOP: unseen_parts.SERVERS,
    Command.START: unseen_parts.SERVERS,
}
"""Verbs that need only some of a host's state. They also work while, for example, the mount for backups hangs."""


@contextmanager
def open_hosts(
    environment: Environment, front_end: FrontEnd, new_session: NewSession, *, lock: bool
) -> Iterator[HostSite]:
    """Provide the site until the run is over. It uses the front end's connections, or logs in by itself."""
    given = front_end.connections
    with nullcontext(given) if given is not None else open_connections(environment) as connections:
        yield HostSite(environment, front_end, connections, new_session, lock=lock)


class HostSite(RunHosts, FiltersBus, KeepsDisks, KeepsLook, OffersRoll, StartsServers, SwitchesBus):
    """See `Site`.

    Attributes:
        inspections: what the run knows of each host of the spec, except those that it skips because they are down.
        platform: reaches the servers on these hosts.
        connections: the logins to the hosts.
        operations, unsettled: see `FrontEnd`.
        allowed_on: by the name of a host, the hazards that are allowed there, beside those of the request.
        warned: whether the user has seen the warnings of the hosts.
        pending: the settings that the files don't have yet.
    """

    def __init__(
        self,
        environment: Environment,
        front_end: FrontEnd,
        connections: Connections,
        new_session: NewSession,
        *,
        lock: bool,
    ) -> None:
        spec, names = environment.spec, front_end.hosts
        self.inspections = [HostInspection(host) for host in spec.hosts]
        included = [host for host in self.inspections if names is None or host.spec.name in names]
        self.connections, self.operations = connections, front_end.operations
        connections = self._logins = OneLoginTry(connections, dict(front_end.unreachable))
        self.unsettled = front_end.unsettled
        self._left_out = [host.name for host in spec.hosts if names is not None and host.name not in names]
        self._shell = HostShell(connections, self._left_out, folder=folder_key(spec), spec=spec)
        environment = measured_on_hosts(environment, [host.spec for host in included], self._shell)
        look = new_session(environment, HostsPlatform(connect=through_hosts(spec, connections)))
        environment = identified_on_hosts(look, [host.spec for host in included], self._shell)
        spec = environment.spec
        self.allowed_on: dict[str, Collection[str]] = {}
        self.warned = False
        self.pending = PendingSettings(self)
        trust, by_address = HostPaths.trust_of(spec), not spec.allows_dns_certificates
        self.platform = LoggedInPlatform(
            connect=through_hosts(spec, connections),
            lock=ClusterLock(spec, connections, is_backup=look.request.command is Command.BACKUP) if lock else None,
            prober=ShellProber(
                spec.hosts,
                environment.addresses,
                self._shell,
                self._bus_not_probed,
                trust,
                by_address=by_address,
                bus=server_of(environment.mode.processes).has_bus,
            ),
            supervisor=HostsSupervisor(self._shell, self._supervised, takes_over=True),
            told=lambda: [host.summary for host in self.inspections],
            limited=front_end.left_out,
            brings_files=True,
            notes=host_notes,
            compared=lambda: merged_drift(self.inspections),
            breaks=self._fault,
            guards=partial(try_guards, spec, environment.addresses, self._shell),
            records_keys=partial(write_key_record, spec, self._shell),
            user_record=HostUserRecord(self._shell, lambda: self.included),
            connections=connections,
        )
        session = new_session(environment, self.platform)
        self._shell.progress = session.progress
        needed_parts = _NEEDED_PARTS.get(session.request.command, unseen_parts.DEPLOYMENT)
        super().__init__(session, HostAccess(spec, environment.blueprints, self._shell, needed_parts), included)

    def down_members(self) -> Mapping[Seat, str]:
        """See `Site.down_members`. No script may run on a host that is left out, so there its servers must tell."""

        def log_in(host: HostInspection) -> None:
            with suppress(ObservationError):  # the inspection reports it
                self._shell.read(host.spec, ":", seconds=LOGIN_SECONDS)

        run_parallel(log_in, [host for host in self.included if host.spec.name not in self._logins.reached])
        reasons = {name: error.reason for name, error in self._logins.unreachable.items()}
        if all(host.spec.name in reasons for host in self.included):  # the run would have nothing left to do
            return {}
        for name in silent_hosts(self.session, [name for name in self._left_out if name not in reasons]):
            reasons[name] = "none of its servers answers"
        seats = [seat for seat in self.session.environment.mode.processes if seat.host in reasons]
        return {process: reasons[process.host] for process in processes_on(self.session, seats)}

    def _skip_down_hosts(self) -> None:
        down = {seat.host for seat in self.session.down}
        self.inspections = [host for host in self.inspections if host.spec.name not in down]
        self.included = [host for host in self.included if host.spec.name not in down]

    @property
    def _is_whole(self) -> bool:
        return not self._left_out and not self.session.down

    def look(self) -> None:
        """See `KeepsLook.look`."""

        def look(host: HostInspection) -> Iterable[ShardwrightError]:
            if self.session.verb.checks_hosts:
                return self._check(host, needs_consent=False)
            self.access.look(host)
            blueprint, state = host.blueprint_and_state
            if preflight.lacks_root(blueprint, state):
                return (preflight.no_root(host.spec, state),)
            if self.session.request.command is Command.DRIFT:
                compare(host, self._shell)
            return ()

        self._skip_down_hosts()
        with self._same_names():
            self.on_each(look)

    def inspect(self) -> None:
        """See `Site.inspect`. If anything is to be changed, the hosts' warnings come before that."""
        refusals: Sequence[ShardwrightError] = ()
        try:
            self.check_each(needs_consent=True)
        except ShardwrightError as error:
            refusals = error.parts
        if refusals := self._with_shared_refusals(refusals):
            raise merged(refusals, subject="checks or changes")
        if takeover_refusal := takeover.refusal(self.session, self.inspections):
            raise takeover_refusal
        # A missing disk must not keep other servers down. If there are any, `configure` refuses after their start.
        starts_others = any(host.locked_out or has_others_to_start(*host.blueprint_and_state) for host in self.included)
        if not starts_others and (refusals := self._refused_starts()):
            raise merged(refusals, subject="checks or changes")
        if check_passwords.config_changes(self.inspections):
            running = check_passwords.running_seats(self.included, self.session.environment.servers)
            check_passwords.require_contact(running, self.session.transport)
        if not self.warned and any(host.changes_wanted for host in self.included):
            self.warned = True
            for line in warning_lines(host.summary for host in self.included):
                self.session.warn(line)

    def catch_up(self) -> None:
        """See `Site.catch_up`."""
        catch_up.reset_clones(self)
        catch_up.stop_locked_out(self)
        catch_up.retire_missed(self)

    def check_each(self, *, needs_consent: bool) -> None:
        """The part of `inspect` that each host passes on its own. See `inspect_host`."""
        self._skip_down_hosts()
        self.on_each(partial(self._check, needs_consent=needs_consent))

    def _check(self, host: HostInspection, *, needs_consent: bool) -> tuple[ShardwrightError, ...]:
        allowed = self.allowed_on.get(host.spec.name, ())
        return inspect_host(self.session, self.access, host, needs_consent=needs_consent, allowed=allowed)

    def forecast(self) -> tuple[PlaceForecast, ...]:
        """See `Site.forecast`."""
        refuse_other_run(self.access.spec, self._shell)
        self._skip_down_hosts()
        places = [*run_parallel(self._forecast, self.included)]
        own = [error.about(place.place) for place in places for error in place.errors]
        refusals = self._with_shared_refusals(own)
        if error := takeover.refusal(self.session, self.inspections):
            refusals.append(error)
        if not refusals:  # a run meets these last
            refusals += self._refused_starts()
        places = [replace(place, refusals=tuple(e for e in place.refusals if e in refusals)) for place in places]
        places = stopped_spares.announced(self, catch_up.announced(self, places))
        places = member_sources.announced(self, places) if not refusals else places
        shared = [error for error in refusals if error not in own]
        # What a faulty host shows may be incomplete.
        edit = self._edit() if refusals and all(map(is_about_an_edit, refusals)) else Edit()
        return replace(places[0], refusals=(*places[0].refusals, *shared), edit=edit), *places[1:]

    def _refused_starts(self, *, is_final: bool = False) -> list[ShardwrightError]:
        """The refusals of lost marks. Until `is_final`, a remount or the user's own steps may bring a disk back."""
        refusals: list[ShardwrightError] = []
        for host in self.included:
            may_change = not is_final and (self.session.request.remount or host.spec.name in self.unsettled)
            if host.seen is not None and not host.starts_empty and not may_change:
                refusals += refused_starts(subject(host.spec), *host.seen)
        return refusals

    def _with_shared_refusals(self, own: Sequence[ShardwrightError]) -> list[ShardwrightError]:
        """Add what no single host can know to the hosts' `own` refusals."""
        self._refuse_moved_names()
        if not all(is_about_an_edit(error) or isinstance(error, LoginRefused) for error in own):
            return [*own]
        spec, seen = self.access.spec, self._seen()
        saved = saved_edit(spec, seen, needs_own_data=self._needs_own_data)
        by_data = [*refused_by_data(spec.name, seen, saved)]
        # All other refusals would be effects of a new mode.
        if saved.touches(Aspect.MODE):
            return [*by_data]
        if own and self._edit().touches(Aspect.MODE):
            return [*own]
        shared = (
            unknown_ca(self.session, seen),
            stale_sentinels(starmap(saved_roles, seen)),
            older_engines(starmap(host_engine, seen)),
            self.pending.bus_refusal(self._left_out, self.platform.limited.hint) if not own else None,
            new_cluster_bus.refusal(self) if not own else None,
            *by_data,
        )
        known = {error.code for error in own}
        refusals = [*own, *(error for error in shared if error is not None and error.code not in known)]
        foreign = [*marks.mixed_deployments(seen)] or [*marks.doubtful_renames(seen)]
        if not any(state.trust[0] for _, state in seen):
            foreign += shared_ca_hazards(self.session)
        if error := missing_consent(foreign, self._allowed, "the deploy"):
            refusals.append(error)
        if not refusals:
            refuse_missing_sentinels(self.session, self.included, self._left_out)
            refusals += check_passwords.consents_of_sentinels(self.session, self.inspections)
        return refusals

    def _seen(self) -> marks.Hosts:
        return [host.blueprint_and_state for host in self.included if host.state]

    @property
    def _allowed(self) -> set[str]:
        return set(self.session.request.allow).union(*self.allowed_on.values())

    @property
    def _needs_own_data(self) -> bool:
        return HazardKind.STARTS_EMPTY not in self._allowed and not is_restoring(self.access.spec.security)

    def _edit(self) -> Edit:
        return edit_of(self.access.spec, self._seen(), needs_own_data=self._needs_own_data)

    @contextmanager
    def _same_names(self) -> Iterator[None]:
        """After a look at the hosts, refuse DNS names with a new address. That explains other errors, so it wins."""
        try:
            yield
        except ShardwrightError:
            self._refuse_moved_names()
            raise
        self._refuse_moved_names()

    def _refuse_moved_names(self) -> None:
        remembered = (pair for host in self.included if host.state for pair in host.state.dns_names)
        error = moved_names.moved_names(self.access.spec, remembered)
        if error is not None and HazardKind.CHANGES_ADDRESS not in self.session.request.allow:
            raise error from None

    def _forecast(self, host: HostInspection) -> PlaceForecast:
        name, allow = host.spec.name, self.session.request.allow
        try:
            errors = self._check(host, needs_consent=True)
        except ShardwrightError as error:
            return PlaceForecast(name, unseen=error)
        doubts = [error for error in errors if name in self.unsettled and error.code in SUPPLIABLE]
        refusals = [error for error in errors if error not in doubts]
        if any(error.code != "hazard-not-allowed" for error in refusals):
            return PlaceForecast(name, refusals=tuple(refusals))
        if doubts:
            refusals += self.access.missing_consents(host, allow)
        self.access.judge(host)
        wanted = host.wanted().changes
        try:
            nodes_conf_copies.check_restores(
                host.spec, wanted, self.session.environment.servers, self.session.transport, allow
            )
        except ShardwrightError as error:
            refusals.append(error)
        # Long lists are cut, and the versions of packages must be seen.
        in_order = sorted(wanted, key=lambda change: not isinstance(change.action, InstallPackages))
        changes = [meaning(change, *host.blueprint_and_state) for change in in_order]
        if waiting := awaits_program(*host.blueprint_and_state):  # first: it affects clients, and long lists are cut
            request = self.session.request
            follows_hosts = request.restart and request.plan is None and request.out is None
            changes.insert(0, coming_restart(waiting) if follows_hosts else waiting_program(waiting))
        changes[:0] = takeover.announcements(host)
        changes += firewall.later_changes(*host.blueprint_and_state, allow)
        changes += [text for text, _ in retired_files.after_proof(*host.blueprint_and_state)]
        warnings = [f"{text} [{code}]" for text, code in host.warnings.items()]
        warnings += [f"{text} [{code}]" for code, text in unseen_mounts(*host.blueprint_and_state)]
        warnings += [f"unless your earlier steps change that, the run stops: {e.message} [{e.code}]" for e in doubts]
        running = tuple(seat.name for seat in check_passwords.running_seats([host], self.session.environment.servers))
        ports = needed_ports(self.access.spec, host.blueprint_and_state[0])
        stages = self._coming_stages(host, has_changes=bool(changes))
        place = PlaceForecast(name, tuple(changes), tuple(refusals), None, tuple(warnings), running, ports, stages)
        if not self.session.request.diff:
            return place
        files = [change for change in wanted if isinstance(change.action, File)]
        return replace(place, diffs=file_diffs(self.access.shell, host, files))

    def _coming_stages(self, host: HostInspection, *, has_changes: bool) -> frozenset[DeployStage]:
        """The stages of a deploy that would change a host."""
        stages = set()
        for batch, stage in _DEPLOY_STAGES.items():
            wanted = stage_changes(host, batch, tuple(Stage))
            due = without_pending(wanted, *host.blueprint_and_state)
            if due:
                stages.add(stage)
            if due != wanted:  # a new setting gets into the files when a running server has taken it
                stages.add(DeployStage.FORM)
        if has_changes and not stages:  # restarts, and what waits for them
            stages.add(DeployStage.FORM)
        return frozenset(stages)

    def rewriting(self) -> tuple[Seat, ...]:
        """See `Site.rewriting`. An inventory may have lost a host, so its servers are always asked first."""
        if not check_passwords.config_changes(self.inspections) and not self.session.environment.spec.from_inventory:
            return ()
        return check_passwords.running_seats(self.inspections, self.session.environment.servers)

    def switches_together(self) -> bool:
        """See `Site.switches_together`."""
        return any(switches_servers(*host.seen) for host in self.included if host.seen is not None)

    def expected_supervisor(self) -> HostsSupervisor | None:
        """See `Site.expected_supervisor`."""
        hosts = self._observed()
        new = self.new_processes()
        running: list[bool] = []
        for _, blueprint, state in hosts:
            installed = [one for one in blueprint.instances if one.spoken_to.name not in new]
            running += [is_running(one, state, blueprint.manager) for one in installed if not has_left(one, state)]
        if not running or not all(running):
            return None
        if not new and not any(host.wanted().changes for host in self.included):
            return None
        if self._edit().hides_servers:
            return None
        later = self._with_coming_programs()
        return HostsSupervisor(self._shell, lambda: later)

    def awaiting_engine(self) -> list[Seat]:
        """See `Site.awaiting_engine`."""
        seats = []
        for host in self._reached().included:
            blueprint, state = host.blueprint_and_state
            later = with_coming_program(blueprint, state)
            is_installed = later.server == state.server
            for server in blueprint.servers:
                if not is_running(server, state, blueprint.manager) or not binary_changed(server, blueprint, later):
                    continue
                if not is_installed or switches_program(server, blueprint, state):
                    seats.append(server.seat)
        return seats

    def new_processes(self) -> set[str]:
        """See `Site.new_processes`."""
        names = {seat.name for seat in stopped_spares.needed_spares(self)}
        for _, blueprint, state in self._observed():
            in_use = (*instances_with_data(blueprint, state), *awaiting_takeover(blueprint, state))
            for instance in blueprint.instances:
                is_installed = state.path(instance.config).kind == "file"
                was_spare = state.data_of(instance.name).alone and not has_left(instance, state)
                if was_spare or not (
                    is_installed or instance in in_use or is_running(instance, state, blueprint.manager)
                ):
                    names.add(instance.spoken_to.name)
        return names

    def needs_survey(self) -> bool:
        """See `Site.needs_survey`."""
        seen = [host.seen for host in self.inspections if host.seen is not None]
        running: list[bool] = []
        for blueprint, state in seen:
            running += [
                is_running(one, state, blueprint.manager) for one in blueprint.servers if not has_left(one, state)
            ]
        all_run = all(running) and len(seen) == len(self.inspections)
        return any(state.aside for _, state in seen) or (not all_run and any(starmap(instances_with_data, seen)))

    def disks(self, stopped: Collection[Seat]) -> Mapping[Seat, Disk]:
        """See `Site.disks`."""
        from shardwright.app.hosts.disks import read_disks  # most runs don't need its imports

        return read_disks(self, stopped)

    def set_aside(self, seats: Collection[Seat], *, with_identity: bool = False) -> None:
        """See `Site.set_aside`."""
        from shardwright.app.hosts.disks import set_aside  # most runs don't need its imports

        set_aside(self._reached(), seats, with_identity=with_identity)

    def mark_disks(self, seats: Collection[Seat], mark: DiskVerb, verdicts: Sequence[str] = ()) -> None:
        """See `Site.mark_disks`."""
        from shardwright.app.hosts.disks import mark_disks  # most runs don't need its imports

        mark_disks(self._reached(), seats, mark, verdicts)

    def data_shell(self, seat: Seat) -> DataShell:
        """See `Site.data_shell`."""
        from shardwright.app.hosts.disks import HostDataShell  # most runs don't need its imports

        return HostDataShell(self.access, seat)

    def start_installed(self, seats: Collection[Seat]) -> None:
        """See `StartsServers.start_installed`."""
        from shardwright.app.hosts.power import HostPower  # most runs don't need its imports

        HostPower(self._reached()).start_installed(seats)

    def _reached(self) -> RunHosts:
        return RunHosts(self.session, self.access, [host for host in self.included if host.seen is not None])

    def accept_logins(self, lines: UserLines) -> None:
        """See `Site.accept_logins`."""
        self._reached().change(Interim.LOGINS.value, lambda host: user_changes(*host.blueprint_and_state, lines))

    def admit_members(self) -> None:
        """See `FiltersBus.admit_members`."""
        firewall.admit_members(self)

    def try_filters(self, *, goes_on: bool) -> tuple[Finding, ...]:
        """See `FiltersBus.try_filters`."""
        return firewall.try_filters(self, goes_on=goes_on)

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        """See `Site.prepare`."""
        unproved = self.unproved_firewalls()
        self.configure(tuple(Stage), before_start)
        stopped_spares.start_needed_spares(self)
        self.prove_firewalls(unproved)

    def awaits_mounts(self) -> bool:
        """See `KeepsDisks.awaits_mounts`."""
        return any(awaits_mount(*host.blueprint_and_state) for host in self._reached().included)

    def mount(self) -> None:
        """See `KeepsDisks.mount`. Only the servers' user may be able to read an export."""
        self.configure((Stage.ENGINE, Stage.MOUNTS, Stage.OWNERSHIP))
        run_parallel(self.access.look, self.included)

    def is_configured(self) -> bool:
        """See `KeepsDisks.is_configured`."""
        for _, blueprint, state in self._observed():
            if any(state.path(server.config).kind == "file" for server in blueprint.servers):
                return True
        return False

    def surviving_data(self) -> Finding | None:
        """See `KeepsDisks.surviving_data`."""
        return surviving_data(host.blueprint_and_state for host in self._reached().included)

    def configure(
        self, stages: Collection[Stage], before_start: Callable[[], object] = tuple, *, settled: bool = False
    ) -> None:
        """The changes of `prepare` that belong to these stages. For `settled`, see `HostInspection.wanted`."""

        def due_changes(stage: Stage, host: HostInspection) -> Sequence[Change]:
            changes = stage_changes(host, stage, stages, settled=settled)
            if settled:
                return without_untried(changes, *host.blueprint_and_state)
            return self.pending.hold_back(host, changes)

        # A play may lack the task that calls `catch_up`.
        catch_up.reset_clones(self)
        if Stage.FILES in stages:
            catch_up.stop_locked_out(self)
        for stage in Stage:
            if stage not in stages:
                continue
            self.session.enter(_DEPLOY_STAGES[stage])
            if stage is Stage.SERVICES:
                new_cluster_bus.refuse_before_start(self)
                joins.refuse_start_at_new_address(self)
                before_start()
                self._end_pause_of_stop()
            self.change(stage.value, partial(due_changes, stage))
        if Stage.SERVICES in stages and (refusals := self._refused_starts(is_final=True)):
            raise merged(refusals, subject="checks or changes")

    def follow_bus(self, switch: BusSwitch) -> None:
        """See `SwitchesBus.follow_bus`."""
        self.pending.follow_bus(self._shell, switch)

    def renew_bus(self, limits: Mapping[Seat, str]) -> None:
        """See `SwitchesBus.renew_bus`."""

        def renew(host: HostInspection) -> tuple[()]:
            renew_bus(self._shell, host, limits, self.access.spec.security.login)
            return ()

        self._reached().on_each(renew)

    def save_settings(self, names: Collection[str] | None = None) -> None:
        """See `Site.save_settings`."""
        self.pending.save(names)

    def _end_pause_of_stop(self) -> None:
        """If Sentinels are about to start beside running servers, a killed stop may have paused the primary."""
        starts_sentinels = False
        for _, blueprint, state in self._observed():
            for instance in blueprint.instances:
                if instance not in blueprint.servers and not is_running(instance, state, blueprint.manager):
                    starts_sentinels = True
        running = check_passwords.running_seats(self.included, self.session.environment.servers)
        if starts_sentinels and running:
            from shardwright.members.replication.control.last_writes import end_pause_of_stop  # rarely needed

            with closing(self.session.transport()) as transport:
                end_pause_of_stop(running, transport)

    def unproved_firewalls(self) -> list[str]:
        """The names of the hosts whose firewall rules will change, or were never proved. Ask before `configure`."""
        return [host.spec.name for host in self.included if needs_proof(*host.blueprint_and_state)]

    def prove_firewalls(self, names: Collection[str]) -> None:
        """Connect from all hosts of the run to the hosts with these names."""
        names = {*names, *member_sources.admit(self, self.included)}
        sources = [host.spec for host in self.included]
        if targets := [host for host in sources if host.name in names]:
            with reporting(self.session.progress, FIREWALL_PROOF, count(len(targets), "host")):
                excused = partial(joins.left_to_proof, self)
                prove_firewall(
                    self._shell, self.access.blueprints, sources, targets, self._firewall_not_probed, excused
                )

    def optional_roll(self, restarted: Collection[Seat], *, asks_hosts: bool, is_preview: bool) -> OptionalRoll:
        """See `OffersRoll.optional_roll`."""
        return host_roll(self, restarted, asks_hosts=asks_hosts, is_preview=is_preview)

    def finish(self, proof: RunResult) -> None:
        """See `Site.finish`."""
        self.finish_hosts(proof.identities, changed=proof.changed, whole=self._is_whole)
        self.mark_data()

    def mark_data(self) -> None:
        """After a proof with all hosts, note in their data directories that they belong together."""
        if not self._is_whole:
            return
        for failure in write_deployment_id(self.included, self._shell):
            self.session.warn(f"the next deploy tries again to mark the data as this deployment's: {failure}")

    def finish_hosts(self, identities: Mapping[Seat, str], *, changed: bool, whole: bool) -> None:
        """Do `finish` with the facts of a proof.

        Args:
            identities: the node ID of each server.
            changed: whether the deploy has changed the servers.
            whole: whether all hosts took part in it. Otherwise certificates and firewall rules may still be in use.
        """
        # The guard of a server that this run has started may have let a replica take over since the last look.
        may_have_new_roles = any(one.changes for one in self.included)

        def copies(host: HostInspection) -> Sequence[Change]:
            has_node_lists = any(server.endpoint.bus_port for server in host.blueprint_and_state[0].servers)
            if has_node_lists and may_have_new_roles and not changed:
                self.access.look(host)
            return nodes_conf_copies.copy_changes(*host.blueprint_and_state, identities, changed=changed)

        def deferred_files(host: HostInspection) -> Sequence[Change]:
            """The files of servers whose persistence was switched while they ran, or whose new engine knows more rules."""
            if not host.deferred:
                return ()
            self.access.look(host)
            return without_untried(host.wanted(settled=True).of(Stage.FILES), *host.blueprint_and_state)

        def former_members(host: HostInspection) -> Sequence[Change]:
            if not needs_closing(*host.blueprint_and_state):
                return ()
            self.access.look(host)
            return firewall.closing(host, self.session.request.allow)

        self.on_each(lambda host: takeover.confirm(self.session, self.access, host))
        self.change("Back up nodes.conf", copies)
        if whole:
            self.change("Remove certificates", lambda host: unused_certificates(*host.blueprint_and_state))
            self.change("Finish firewall rules", former_members)
        self.change("Finish configuration", deferred_files)
        self.retire_old_files()

    def retire_old_files(self) -> None:
        """After the proof, move the data files away that servers without persistence no longer write."""
        if self.access.spec.persistence.uses_disk:
            return

        def old_files(host: HostInspection) -> Sequence[Change]:
            if host.changes or self.session.steps.phases:  # the run may have written a configuration or a snapshot
                self.access.look(host)
            return [Change(Stage.FILES, *change) for change in retired_files.after_proof(*host.blueprint_and_state)]

        self.change("Retire old data files", old_files)

    def data(self) -> tuple[str, bool]:
        """See `Site.data`."""
        seen = [host.blueprint_and_state for host in self.included]
        full = [instance for blueprint, state in seen for instance in instances_with_data(blueprint, state)]
        found = (
            f"{count(len(full), 'server runs or has', 'servers run or have')} data, such as {full[0].name}"
            if full
            else ""
        )
        return found, any(state.restoring for _, state in seen)

    def resources(self) -> dict[str, HostResources]:
        """See `KeepsLook.resources`."""
        from shardwright.platforms.hosts.changes.host_resources import resources_of  # few runs need it

        seen = [(host, resources_of(*host.seen)) for host in self.included if host.seen is not None]
        return {host.spec.name: replace(resources, clock_offset=host.least_clock_offset) for host, resources in seen}

    def seed_files(self) -> HostSeedFiles:
        """See `Site.seed_files`."""
        from shardwright.platforms.hosts.control.seed_files import HostSeedFiles  # only restores need its imports

        return HostSeedFiles(self.access, self.included, self._shell.upload, self.session.require_lock)

    def restore_records(self) -> Sequence[str]:
        """See `Site.restore_records`."""
        return self.seed_files().read_records()

    def write_restore_record(self, record: str) -> None:
        """See `Site.write_restore_record`."""
        self.seed_files().write_record(self.session.mode.servers.nodes, record)

    def use(self, environment: Environment) -> None:
        """See `Site.use`."""
        self.access = HostAccess(environment.spec, environment.blueprints, self._shell)
        self.session.use(environment, self.platform)

    def removal(self) -> Job[Any]:
        """See `Site.removal`."""
        from shardwright.app.hosts.removal import HostRemoval  # most runs don't need its imports

        names = ", ".join(self._left_out)
        warning = f"not part of {self.platform.limited.of}, so nothing was removed there: {names}" if names else ""
        return HostRemoval(self, warning)

    def power(self) -> Power:
        """See `Site.power`."""
        from shardwright.app.hosts.power import HostPower  # most runs don't need its imports

        return HostPower(self)

    def _observed(self) -> tuple[ObservedHost, ...]:
        """The last inspection of each host. With these, a run without restarts needs no extra round trip."""
        return tuple(ObservedHost(host.spec, *host.seen) for host in self.inspections if host.seen is not None)

    def _with_coming_programs(self) -> tuple[ObservedHost, ...]:
        hosts = self._observed()
        return tuple(ObservedHost(spec, wanted, with_coming_program(wanted, state)) for spec, wanted, state in hosts)

    def _supervised(self) -> tuple[ObservedHost, ...]:
        """The hosts that a plan is made for. A preview installs nothing, so it counts on the engine that its run would."""
        if self.session.request.dry and self.session.verb.installs:
            return self._with_coming_programs()
        return self._observed()

    def _bus_not_probed(self, spec: HostSpec, text: str) -> None:
        next(host for host in self.inspections if host.spec.name == spec.name).warn("bus-not-probed", text)

    def _firewall_not_probed(self, spec: HostSpec, text: str) -> None:
        next(host for host in self.inspections if host.spec.name == spec.name).warn("firewall-not-probed", text)

    def _fault(self, target: DrillTarget, seconds: float) -> Fault:
        from shardwright.platforms.hosts.control.host_fault import HostFault  # only drills need its imports

        return HostFault(target, seconds, self.inspections, self.access.spec, self._shell)
