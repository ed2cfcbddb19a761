"""One shard on a bad day, as a model: each member is in some state, with some disk. The model knows whose data is newest.

It tells the survey of each mode what servers and disks would say, and plays the hosts and the servers for the stages of a
verb. Where real servers can't rank the copies, it picks the worst one. Real servers:
`integration/data_safety/test_newest_copy.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import combinations_with_replacement, product
from types import SimpleNamespace

from shardwright.errors import ApplyError, ObservationError, PlanError, ServersSilent
from shardwright.members.replication.survey import ServerAnswer
from shardwright.model.disk import NOT_LOOKED_AT, Disk, Position, Start
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.cluster.survey import survey_shards
from shardwright.modes.sentinel.state import SentinelView, State, Watch
from shardwright.modes.sentinel.survey import survey_shard

STATES = ("up", "cut off", "stopped", "crashed")
DISKS = ("whole", "older", "files gone", "damaged", "reinstalled")
FATES = tuple(product(STATES, DISKS))
NEWEST, OLDER = 2, 1
"""Versions of the data; 0 is none. The last write of each was at a thousand times that."""
REWRITE, BOOT, NOW = 2400.0, 2500.0, 3000.0
PORT = 6379


class Killed(BaseException):
    """The run ends here, with no chance to clean up."""


def days(replicas: int) -> Iterator[tuple[tuple[str, str], ...]]:
    """The fates of a primary and its replicas."""
    for primary in FATES:
        for others in combinations_with_replacement(FATES, replicas):
            yield (primary, *others)


@dataclass
class Server:
    number: int
    state: str
    disk: str
    version: int = 0
    aside: list[int] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.version = {"whole": NEWEST, "damaged": NEWEST, "older": OLDER}.get(self.disk, 0)
        self.rebooted = self.disk != "whole" and self.disk != "damaged"
        """If it is up: whether it has started since the outage."""
        self.started_with = self.version

    @property
    def seat(self) -> Seat:
        return Seat(f"h{self.number}:{PORT}", f"h{self.number}")

    @property
    def at(self) -> tuple[str, int]:
        return f"192.0.2.{self.number + 1}", PORT

    @property
    def id(self) -> str:
        return f"{self.number + 1:040x}"

    @property
    def up(self) -> bool:
        return self.state == "up"

    @property
    def readable(self) -> int:
        """The version that a server can serve from it."""
        return 0 if self.disk == "damaged" and not self.up else self.version


class BadDay:
    """`primary` is the member that the others follow. With `rewritten`, older replicas have the latest base files."""

    def __init__(self, fates, *, sharded: bool, majority: bool, aof: bool, rewritten: bool = False) -> None:
        self.rewritten = rewritten
        self.members = [Server(number, *fate) for number, fate in enumerate(fates)]
        self.primary, self.sharded, self.majority, self.aof = self.members[0], sharded, majority, aof
        self.epoch, self.effects_left, self.effects = 1, -1, 0
        self.allowed: set[Seat] = set()
        if self.serves:  # with nobody there, running replicas have copied it
            for member in self.members[1:]:
                if member.up:
                    self._copy(member)

    # --- the truth ---

    @property
    def serves(self) -> bool:
        return self.primary.up and bool(self.primary.version)

    def newest(self, *, with_silent: bool = True) -> int:
        return max((one.readable for one in self.members if with_silent or one.state != "cut off"), default=0)

    def kept(self) -> int:
        """The newest version that still exists, even if only aside."""
        return max(max([one.readable, *one.aside]) for one in self.members)

    def heal(self) -> None:
        """Hosts that were cut off are back, and their servers are down."""
        for member in self.members:
            member.state = "crashed" if member.state == "cut off" else member.state

    # --- what servers and disks say ---

    def survey(self, _context, read_disks, _now):
        answers = {one.seat: self._answer(one) for one in self.members}
        found = read_disks([one.seat for one in self.members if not one.up])
        disks = {seat: found.get(seat, NOT_LOOKED_AT) for seat in answers}
        if not self.sharded:
            return self._with_sentinels(answers, disks)
        seats = {one.at: one.seat for one in self.members}
        for number in (8, 9):  # the primaries of the other shards
            other = Server(number, "up" if self.majority else "crashed", "whole")
            running = ServerAnswer(Position(NOW, NOW), clock=NOW, uptime=NOW, nodes=self._nodes(other))
            answers[other.seat] = running if other.up else Silence(other.seat, "refused", "refused")
            disks[other.seat] = Disk(position=self._position(other), nodes=self._nodes(other))
        return survey_shards(answers, disks, seats)

    def _with_sentinels(self, answers, disks):
        sentinels = [Seat(f"s{number}", "") for number in range(3)]
        watch = Watch(self.primary.at, () if self.serves else ("s_down",), self.epoch, {}, {}, {}, "")
        views = {seat: SentinelView(False, frozenset({"cache"}), watch) for seat in sentinels if self.majority}
        topology = SimpleNamespace(quorum="2", all_sentinels=sentinels, primary_name="cache")
        addresses = {one.seat: one.at for one in self.members}
        return survey_shard(topology, State({}, views, {}), answers, disks, addresses)

    def _answer(self, member: Server):
        if not member.up:
            reason = "timed-out" if member.state == "cut off" else "refused"
            return Silence(member.seat, reason, reason)
        is_new = member.disk == "reinstalled" and not member.version
        leads = (member is self.primary and (self.sharded or member.version)) or (is_new and self.sharded)
        linked = self.serves and not leads and not is_new
        heard = linked or not (leads or member.rebooted)
        knows_history = member.version and (not member.rebooted or not self.aof)
        contact = NOW if linked or leads else 1000.0 * member.version * heard
        position = Position(contact, contact, 10.0, history=f"own-{member.number}", blank=not member.version)
        if knows_history:
            position = Position(contact, contact, 10.0, history="common", offset=1000 * member.version)
        follows = None if leads else self.primary.at if member is not self.primary and not is_new else ("127.0.0.1", 0)
        age = NOW - contact if heard else None
        return ServerAnswer(position, follows, linked, age, not member.version, self.aof, NOW, NOW, self._nodes(member))

    def disks(self, stopped) -> dict[Seat, Disk]:
        return {one.seat: self._disk(one, one.seat in stopped) for one in self.members if one.state != "cut off"}

    def _disk(self, member: Server, checked: bool) -> Disk:
        if member.disk == "reinstalled" and not member.up:
            return Disk()
        leads = member is self.primary
        at_start = self._position(Server(member.number, "crashed", "older")) if member.started_with else None
        booted = leads and member.up and member.rebooted and member.started_with != NEWEST
        return Disk(
            running=member.up,
            position=self._position(member),
            damage="bad file" if member.disk == "damaged" and checked else "",
            crashed=member.state != "stopped",
            replica=not leads,
            follows=None if leads else self.primary.at,
            nodes=self._nodes(member),
            start=Start(BOOT, at_start) if booted else None,
        )

    def _position(self, member: Server) -> Position | None:
        if not member.version:
            return None
        time = 1000.0 * member.version
        history = {"history": "common", "offset": 1000 * member.version}
        if not self.aof:
            return Position(time, time, 1.0, from_snapshot=True, **history)
        if self.rewritten and member.disk == "older" and member.number != self.primary.number:
            return Position(REWRITE, REWRITE, at_least=0.0, base_size=1000 * member.version)
        return Position(time, time, by_write=True, tail=str(time), **(history if member.state == "stopped" else {}))

    def _nodes(self, viewer: Server) -> str:
        if viewer.disk == "reinstalled" and not viewer.version:
            return f"{viewer.number + 101:040x} {viewer.at[0]}:{PORT}@1 myself,master - 0 0 0 connected"
        lines = []
        others = [Server(number, "up" if self.majority else "crashed", "whole") for number in (8, 9)]
        for node in (*self.members, *others):
            slots = {8: "6000-10999", 9: "11000-16383"}.get(node.number, "0-5999" if node is self.primary else "")
            displaced = node.disk == "reinstalled" and node.up and not node.version and viewer.up
            address = ":0@0" if displaced else f"{node.at[0]}:{PORT}@1"
            well = node.up and not displaced
            flags = ("myself," if node.number == viewer.number else "") + ("master" if slots else "slave")
            flags += ",fail?" if viewer.up and not well else ""
            epoch = node.number if node.number >= 8 else self.epoch
            link = "connected" if well else "disconnected"
            seen = int(1000 * (NOW if well else 1000 * NEWEST))
            lines.append(
                f"{node.id} {address} {flags} {'-' if slots else self.primary.id} 0 {seen} {epoch} {link} {slots}"
            )
        return "\n".join(line.rstrip() for line in lines)

    # --- as the hosts of a run ---

    def look(self) -> None:
        if any(one.state == "cut off" for one in self.members):
            raise ObservationError("host-unreachable", "a host does not answer", hint="bring it back")

    inspect = look

    def catch_up(self) -> None:
        pass

    def needs_survey(self) -> bool:
        return not all(one.up for one in self.members) or not self.majority

    def set_aside(self, seats) -> None:
        for member in (one for one in self.members if one.seat in seats):
            member.state = "stopped" if member.up else member.state
            self._effect()
            member.aside.append(member.readable)
            member.version, member.disk = 0, "files gone"
            self._effect()

    def mark_disks(self, seats, _mark, _verdicts=()) -> None:
        self.allowed |= {*seats}
        self._effect()

    def start_installed(self, seats) -> None:
        self.boot(seats)

    def ask(self, questions, timeout):
        return {one.seat: self._answer(one) for one in self.members if one.seat in questions}

    def prepare(self, before_start=tuple) -> None:
        before_start()
        self.boot()
        if not all(one.up for one in self.members):
            raise ApplyError("data-damaged", "a server can't read its data")

    def boot(self, seats=None) -> None:
        """Start these servers, or all that can start, as their guards would."""
        self.majority = True
        primary, *replicas = sorted(self.members, key=lambda one: one is not self.primary)
        for member in (primary, *replicas) if primary.version else (*replicas, primary):
            is_wanted = seats is None or member.seat in seats
            if is_wanted and member.state in ("stopped", "crashed") and member.disk != "damaged":
                heir = self._heir() if member is primary and member.seat not in self.allowed else None
                self.allowed.discard(member.seat)
                member.state, member.rebooted, member.started_with = "up", True, member.version
                if heir is not None:
                    self._promote(heir)
                self._replicate()
                self._effect()

    def _heir(self) -> Server | None:
        """The replica that the guard of the primary promotes."""
        primary = self.primary
        copies = [one for one in self.members if one is not primary and one.up and one.version]
        if primary.disk == "files gone":
            return self._picked(copies) if copies else None
        in_step = [one for one in copies if not one.rebooted and one.version >= primary.version]
        return in_step[0] if in_step and primary.version and primary.state == "crashed" else None

    # --- as the mode of a run ---

    def promote(self, _context, seat: Seat, *, deposes: bool) -> None:
        member = next(one for one in self.members if one.seat == seat)
        assert member.up
        if deposes or not self.serves:
            self._promote(member)
            self._replicate()
            self._effect()

    def preview_split(self, _context, _heirs):
        return None, None

    def raise_epochs(self, _context, _heirs) -> str:
        return ""  # silent members are off here, so they elect nobody

    def await_service(self, _context, *, is_chosen: bool) -> str:
        return "" if self.serves else "no primary answers"

    def deploy(self, *_arguments, **_options) -> SimpleNamespace:
        """The plan promotes only a replica that it can rank above all others."""
        if silent := [one for one in self.members if not one.up]:
            raise ServersSilent("some did not answer", len(silent), len(self.members) + 2, hint="bring them back")
        copies = [one for one in self.members if one.version]
        if not self.serves and copies:
            if not self._can_rank(copies) or (self.sharded and self.primary.disk == "files gone"):
                raise PlanError(
                    "slot-owner-missing" if self.sharded else "primary-unclear", "no primary", hint="deploy"
                )
            self._promote(self._picked(copies))
        self._replicate()
        return SimpleNamespace(report=SimpleNamespace(findings=()))

    def _can_rank(self, copies: list[Server]) -> bool:
        return len(copies) == 1 or not self.aof or not any(one.rebooted for one in copies)

    def _picked(self, copies: list[Server]) -> Server:
        return (max if self._can_rank(copies) else min)(copies, key=lambda one: one.version)

    def _promote(self, member: Server) -> None:
        self.primary, self.epoch = member, self.epoch + 10
        member.started_with = NEWEST  # it has not started as a primary

    def _replicate(self) -> None:
        for member in self.members:
            if self.serves and member.up and member is not self.primary:
                self._copy(member)

    def _copy(self, member: Server) -> None:
        member.version, member.disk, member.rebooted = self.primary.version, "whole", False

    def _effect(self) -> None:
        self.effects += 1
        self.effects_left -= 1
        if self.effects_left == 0:
            raise Killed
