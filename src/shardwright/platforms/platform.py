"""`Platform`: the interface between the use cases in `app` and the places where servers run. Narrow on purpose.

It has only what `app` calls.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Protocol

from shardwright.adapters.bounded_stream import Connect
from shardwright.errors import PlanError
from shardwright.model.drill import DrillTarget
from shardwright.model.report import Finding, Report
from shardwright.model.seat import Seat
from shardwright.ports import BusProber, Fault, Lock, Supervisor, UserRecord
from shardwright.server.host_drift import HostDrift


class Platform(Protocol):
    """The places (hosts or pods) where the servers of one run are."""

    @property
    def connect(self) -> Connect | None:
        """Opens connections to servers; None: plain TCP."""

    @property
    def lock(self) -> Lock | None:
        """Keeps other runs out; None if the run already holds the lock or needs none."""

    @property
    def prober(self) -> BusProber | None:
        """Tries to connect to bus ports from the places where the servers run."""

    @property
    def supervisor(self) -> Supervisor | None:
        """Restarts servers; None if this run must not restart any."""

    @property
    def left_out(self) -> Collection[str]:
        """Names of the places that this run leaves alone. Their files keep the old settings and the old password."""

    @property
    def writes_files(self) -> bool:
        """Whether the run updates the files of all servers. A preview answers for the run that it shows."""

    @property
    def user_record(self) -> UserRecord | None:
        """Knows which users deploys have written into the members' files; None if this run can't read that."""

    def seats(self) -> Iterable[Seat] | None:
        """The seats of the servers; None if `cluster.yml` declares them.

        Raises:
            ShardwrightError: the servers can't be inspected, or there are none.
        """

    def findings(self) -> Iterable[Finding]:
        """Findings about the places, for the report."""

    def client_findings(self, report: Report, *, wait: bool) -> Iterable[Finding]:
        """Findings about whether the places, as they are now, let the servers of `report` serve clients.

        With `wait`, the platform gets time to notice servers that have just become healthy.
        """

    def is_starting(self) -> bool:
        """Whether servers that this run has started are still on their way to listen. It is true for a limited time."""

    def silence_causes(self, names: Collection[str]) -> list[Finding]:
        """Why the servers with these names do not answer, for those whose place can tell."""

    def unreached_data(self) -> PlanError | None:
        """Why no shard may be given up: the platform keeps data for which no server answers. None if it keeps none."""

    def server_files(self, seats: Collection[Seat]) -> Mapping[Seat, str]:
        """The configuration that these servers would start with now, as far as the run can read it.

        Raises:
            ShardwrightError: it can't be read.
        """

    def deployed_versions(self) -> Mapping[str, str]:
        """The shardwright that has deployed each place last, as far as the run can tell from the guards.

        A newer guard that the run leaves alone is not listed: it has its own warning.

        Raises:
            ShardwrightError: they can't be read.
        """

    def keeps_files_aside(self) -> bool:
        """Whether a running server may keep data files aside, as far as this run can see."""

    def key_records(self) -> Iterable[str]:
        """The stored `KeyRecord` of each place that this run has looked at; empty text where there is none.

        Raises:
            ShardwrightError: it can't be read.
        """

    def write_key_record(self, text: str) -> Iterable[str]:
        """Store a `KeyRecord` at these places. That is none of the `changes`. Returns why it has failed at some.

        Raises:
            ShardwrightError: it has failed at all of them.
        """

    def with_old_certificate_files(self) -> Collection[str]:
        """The names of the seats whose servers can see the wanted certificate only after a restart."""

    def try_guards(self, seats: Collection[Seat]) -> Iterable[Finding]:
        """Findings about guards that can't connect to these servers, which accept shardwright's connections with TLS."""

    def changes(self) -> Iterable[tuple[str, str]]:
        """(place, text) of each change made so far."""

    @property
    def unsure(self) -> bool:
        """Whether a change was started at a place and its outcome is unknown."""

    def warnings(self, report: Report | None) -> Iterable[str]:
        """Warnings about the places, for the record of the run. `report` is the result of `verify`, if it ran."""

    def drift(self) -> HostDrift | None:
        """Differences at the places; None if the run didn't look for them."""

    def fault(self, target: DrillTarget, seconds: float) -> Fault:
        """A fault that breaks `target` for at most `seconds`, after which it repairs itself.

        Raises:
            PlanError: this run can't break `target`.
        """
