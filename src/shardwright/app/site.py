"""`Site`: the hosts or pods of a run, as its stages see them. A question never writes.

A `Platform` only reaches servers that exist. A site also installs and removes them. That needs the servers' answers,
too, so sites are in `app`: `hosts.site` and `kubernetes.site`.

`Site` has only what every platform does. What some can do besides is an *ability*: a small protocol that a site inherits.
A use case asks for the ability, and goes on without it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from shardwright.server.pending_settings import BusSwitch
from shardwright.server.users import UserLines

if TYPE_CHECKING:
    from shardwright.app.environment import Environment
    from shardwright.app.job import Job
    from shardwright.members.replication.recovery import Recovery
    from shardwright.model.disk import Disk
    from shardwright.model.placement import HostResources, PlaceForecast, SurvivalChange
    from shardwright.model.progress import PhaseProgress
    from shardwright.model.report import Finding, Report
    from shardwright.model.seat import Seat
    from shardwright.modes.mode import RunResult
    from shardwright.platforms.seed_files import SeedFiles
    from shardwright.platforms.survey_script import DiskVerb
    from shardwright.ports import Supervisor

MOST_OUTPUT = 8 << 20
"""Bytes that one command of a `DataShell` may print."""


class DataShell(Protocol):
    """Runs commands where one server has its data directory `data`, as the user of that server."""

    data: str

    def run(self, command: Sequence[str], *, changes: bool) -> Sequence[str]:
        """The lines of its output and its errors. `changes`: whether it writes."""


class Site(Protocol):
    """Where the servers of one run are installed. Each method may raise `ShardwrightError`."""

    def down_members(self) -> Mapping[Seat, str]:
        """The processes that are down, and why. Once they are in `Session.down`, all other methods leave them alone."""

    def inspect(self) -> None:
        """Read the state, and raise every refusal of a deploy."""

    def forecast(self) -> tuple[PlaceForecast, ...]:
        """Like `inspect`, but return the refusals, and what `prepare` and `finish` would change."""

    def rewriting(self) -> tuple[Seat, ...]:
        """The servers that may run; empty if `prepare` rewrites the configuration of none of them."""

    def catch_up(self) -> None:
        """Deal with members that have passwords or CAs which have left `cluster.yml`. Call `inspect` first."""

    def switches_together(self) -> bool:
        """Whether `prepare` writes a change that all running servers must be asked about: see `has_switch`."""

    def expected_supervisor(self) -> Supervisor | None:
        """What tells now which servers will need a restart after `prepare`.

        None if there is nothing to plan before that: it changes nothing, or has to start servers that have run before.
        Also None if the servers can't be planned for, because of the `Edit`.
        """

    def awaiting_engine(self) -> Collection[Seat]:
        """The running servers whose program `prepare` replaces on their host, in their guard, or in their StatefulSet."""

    def new_processes(self) -> Collection[str]:
        """The names of the seats on which `prepare` starts a process for the first time."""

    def needs_survey(self) -> bool:
        """Whether the deployment may have data, and a server is down or keeps files aside. As of the last look."""

    def disks(self, stopped: Collection[Seat]) -> Mapping[Seat, Disk]:
        """Read the data directories of all servers, and check the files of the `stopped` ones for damage.

        It works even if `inspect` has failed, and raises nothing: a disk that can't be read says why.
        """

    def set_aside(self, seats: Collection[Seat], *, with_identity: bool = False) -> None:
        """Stop these servers, and move their data files aside. `prepare` or a start then starts them without data.

        `with_identity`: they start as new nodes.
        """

    def mark_disks(self, seats: Collection[Seat], mark: DiskVerb, verdicts: Sequence[str] = ()) -> None:
        """Leave a mark for the guards of these servers. It works even if `inspect` has failed.

        `verdicts` are for `REPORTED`: ``older:NAME`` or ``newer:NAME`` for each set of files aside that gets a mark.
        """

    def data_shell(self, seat: Seat) -> DataShell:
        """The way to the files of a server. A pod must run for that."""

    def accept_logins(self, lines: UserLines) -> None:
        """Put these users into the existing files that `prepare` will rewrite. Those of a rebuild stay closed."""

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        """Install the engine, write the configuration, and start the servers. Call `inspect` first.

        It calls `before_start` once the disks are mounted, and before it starts any server.
        Existing files keep their old settings for now: see `server.pending_settings`.
        """

    def save_settings(self, names: Collection[str] | None = None) -> None:
        """Write the pending settings with these names, or all, into the files of all servers."""

    def finish(self, proof: RunResult) -> None:
        """Write and delete what had to wait until the cluster was proved."""

    def data(self) -> tuple[str, bool]:
        """What holds data, in words, or empty; and whether that is marked as an unfinished restore."""

    def seed_files(self) -> SeedFiles | None:
        """What puts snapshots into the servers' directories; None if that is impossible here."""

    def restore_records(self) -> Sequence[str]:
        """The record of the last rebuild, from each server that has one beside its data. Call `Session.look` first."""

    def write_restore_record(self, record: str) -> None:
        """Store this line beside the data of each server."""

    def use(self, environment: Environment) -> None:
        """Continue the session with another environment for the same places. Inspect them again after that."""

    def removal(self) -> Job[Any]:
        """The job that removes what was deployed, as the request says. Call `Session.look` first."""

    def power(self) -> Power:
        """What stops and starts the whole deployment. Call `Session.look` first."""


@runtime_checkable
class KeepsLook(Protocol):
    """A site that reads its machines once, and answers from that. Without this ability, it asks whenever it needs to."""

    def look(self) -> None:
        """Read what a run needs that installs nothing: a verification, a backup, a drill."""

    def resources(self) -> dict[str, HostResources]:
        """What each host has for its servers, by its name, as of the last look or inspection."""


@runtime_checkable
class StartsServers(Protocol):
    """A site on which a stopped server stays down until somebody starts it."""

    def start_installed(self, seats: Collection[Seat]) -> None:
        """After a failed `inspect`: start these servers, and all Sentinels and sidecars, as a boot would."""


@runtime_checkable
class KeepsDisks(Protocol):
    """A site whose disks can be read before any server starts on them. It answers as of the last look or inspection."""

    def awaits_mounts(self) -> bool:
        """Whether the directory of a server is on storage that `prepare` has yet to mount."""

    def mount(self) -> None:
        """Do the part of `prepare` that makes all disks readable, and look again. It writes no configuration."""

    def is_configured(self) -> bool:
        """Whether any server has its configuration. Its data may outlast that: a removal, or a reinstall."""

    def surviving_data(self) -> Finding | None:
        """Which servers have data that has outlasted their configuration, and where; None if there are none."""


@runtime_checkable
class SwitchesBus(Protocol):
    """A site that finishes a change of the cluster bus by itself, also if this run ends."""

    def follow_bus(self, switch: BusSwitch) -> None:
        """Make sure that all servers and their files switch, once any server has."""

    def renew_bus(self, limits: Mapping[Seat, str]) -> None:
        """Give these servers `CLOSING_LINKS` for a moment, and then these values again."""


@runtime_checkable
class FiltersBus(Protocol):
    """A site on which each machine has its own list of the members that may reach the cluster bus."""

    def admit_members(self) -> None:
        """Add the new members to these lists."""

    def try_filters(self, *, goes_on: bool) -> tuple[Finding, ...]:
        """Try the filters that `prepare` would set. With `goes_on`, a default one that breaks a link is only left out.

        Returns:
            The finding that says so, if there is one.
        """


@runtime_checkable
class ExposesServers(Protocol):
    """A site whose servers may have other addresses for clients outside the platform."""

    def outside_findings(self, report: Report) -> tuple[Finding, ...]:
        """Findings about the way of those clients to the servers of `report`."""


@runtime_checkable
class AssignsVolumes(Protocol):
    """A site that chooses the disk of a server when it starts. That disk may be a new one, or have unknown data."""

    def may_have_older_data(self) -> bool:
        """Whether the servers of a rebuild may have started with data that `Site.data` could not see before."""


@runtime_checkable
class Heals(Protocol):
    """A site on which a deploy can repair a member that is down, or make it again elsewhere."""

    def healing(self) -> Healing | None:
        """What does that; None until the site is inspected."""


@runtime_checkable
class Schedules(Protocol):
    """A site that chooses the machine of each server itself, so that no seat says where a new one will run."""

    def survival_change(self) -> SurvivalChange | None:
        """Like `Mode.survival_change`, as of the last inspection; None if the deploy can't end any survival."""


@runtime_checkable
class OffersRoll(Protocol):
    """A site whose running servers may gain from a restart that `cluster.yml` does not ask for."""

    def optional_roll(self, restarted: Collection[Seat], *, asks_hosts: bool, is_preview: bool) -> OptionalRoll:
        """That roll, for a run that restarts these servers anyway. Without `asks_hosts`, it uses only the last look."""


class OptionalRoll(Protocol):
    """A rolling restart that nobody has asked for. Only `install` raises `ShardwrightError`."""

    @property
    def gains(self) -> Sequence[str]:
        """What it would bring, in words; empty if there is no reason for it."""

    @property
    def way_out(self) -> str:
        """How the user can ask for it."""

    @property
    def warnings(self) -> Sequence[Finding]:
        """Why patches can't be had."""

    @property
    def has_other_changes(self) -> bool:
        """Whether the site still differs from `cluster.yml`, as of the last look."""

    def expected_supervisor(self) -> Supervisor:
        """What tells now which servers will restart after `install`."""

    def obtain(self) -> None:
        """Make sure that the patches can be had, and install nothing. Those that can't move from `gains` to `warnings`."""

    def forecast(self, places: Sequence[PlaceForecast]) -> tuple[PlaceForecast, ...]:
        """These places, which have no other changes, with those of `install`."""

    def install(self) -> Supervisor:
        """Install the patches. Returns what restarts the servers."""


class Healing(Protocol):
    """Makes the members of dead or drained machines again elsewhere. Each method may raise `ShardwrightError`."""

    @property
    def has_lost_members(self) -> bool:
        """Whether members are on such a machine."""

    def forecast(self, recoveries: Sequence[Recovery]) -> PlaceForecast:
        """What the other methods would change and refuse, after this survey."""

    def replace_lost_members(self, recoveries: Sequence[Recovery], promote: Callable[[], object]) -> None:
        """Judge the lost copies, call `promote`, and have the members made again. Inspect the site again afterwards."""

    def restore_addresses(self) -> bool:
        """If members may restart, give addresses to running ones that have lost theirs. Returns whether there were any."""

    def await_unrepaired(self) -> bool:
        """Wait for the members that are down, and that the deploy's changes can't repair. Returns whether there were any."""

    def refuse_unrepaired(self) -> None:
        """For a preview: raise the error of `await_unrepaired`, if these members have failed."""

    def restore_spread(self, converge: Callable[[], object]) -> None:
        """After a proof: move replicas to machines that have come, and call `converge` after each."""


class Power(Protocol):
    """Stops and starts the processes of a deployment. Each method may raise `ShardwrightError`."""

    @property
    def sentinels_stay(self) -> bool:
        """Whether Sentinels can only stop together with their servers."""

    def is_server(self, seat: Seat) -> bool:
        """Whether the process at this seat holds data."""

    def running(self) -> Sequence[Seat]:
        """All processes that the platform runs now, or is starting or stopping."""

    def ending(self) -> Collection[Seat]:
        """Those of them that an earlier run has already told to stop."""

    def dormant(self) -> Sequence[Seat]:
        """The processes that don't run, but that the platform would start by itself."""

    def require_stoppable(self) -> None:
        """Refuse a stop by which the platform would delete data, or that it can't carry out."""

    def stop(self, seats: Collection[Seat], progress: PhaseProgress, *, last: bool = False) -> None:
        """Stop these processes until somebody starts them, and wait for their end.

        `last`: no others are left. Then the dormant ones stay down, too.
        """

    def start_order(self, emptied: Collection[Seat]) -> Iterable[tuple[str, Sequence[Seat]]]:
        """The phases of a start, each with its title and its processes. The files of the `emptied` ones go aside."""

    def start(self, seats: Collection[Seat], progress: PhaseProgress) -> None:
        """Start these processes, and wait until they run. They may still be loading their data."""

    def is_held(self) -> bool:
        """Whether a stop has left something that `start` does not undo."""

    def release(self, progress: PhaseProgress) -> None:
        """Undo that."""
