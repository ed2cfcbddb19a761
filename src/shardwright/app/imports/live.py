"""Imports from running servers: relays replicate them, the target follows the relays, and a cut-over ends that.

Nothing is kept between two runs but the mark in the target, and the note of `OtherWriters`.
After a kill, a failover or a broken link, the import takes new snapshots and copies all keys again. That is slower than
continuing, but needs no state that could be wrong.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from shardwright.app.backup.local_engine import engine_of_program, local_modules
from shardwright.app.executor import execute
from shardwright.app.imports.client_changes import client_changes
from shardwright.app.imports.cut_over import CutOver
from shardwright.app.imports.cut_over_requests import CutOverRequests, request_cut_over, taking_requests
from shardwright.app.imports.first_copy import FirstCopy, require_other_servers
from shardwright.app.imports.live_source import lift_command, open_source
from shardwright.app.imports.meter import Meter
from shardwright.app.imports.program import MISSING, Programs
from shardwright.app.imports.steps import (
    CatchUp,
    CompareKeys,
    CopyKeys,
    FenceSource,
    FinishImport,
    FollowSource,
    ImportStep,
    SaveFence,
    SetMark,
    plan_of,
)
from shardwright.app.imports.target import open_target, own_mark
from shardwright.app.job import Job
from shardwright.app.session import Session
from shardwright.backups.control.snapshot_server import available_memory
from shardwright.backups.restore_hazards import local_hazards
from shardwright.engines.snapshot_formats import format_of
from shardwright.engines.version import Version
from shardwright.errors import ApplyError, ObservationError, PlanError, ShardwrightError
from shardwright.imports.control.changed_keys import ChangedKeys
from shardwright.imports.control.fence import Fence
from shardwright.imports.control.live_copy import LOOK_SECONDS, LiveCopy, await_snapshots
from shardwright.imports.control.other_writers import OtherWriters
from shardwright.imports.control.relay import Relay, require_replication
from shardwright.imports.control.source_shards import CHANGED, SourceShard, SourceShards
from shardwright.imports.control.target import TARGET_CHANGED, Target
from shardwright.imports.mark import CUTTING_OVER, PROVED, TALLIED, ImportMark
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Plan
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.wording import count, duration
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number, product_of

STARTS = 5
"""How often in a row an import starts with new snapshots."""
STEADY_SECONDS = 600.0
"""After following this long, earlier starts no longer count."""
LEAST_SHARE = 0.75
"""A snapshot with less than this share of the keys that the source counts before and after it is not whole."""
_LAST_COMMON = (7, 2)
"""Valkey knows all commands of Redis up to this series."""
_HOW_TO_END = f"to cut over, run this command once more, with  --cut-over --data allow={HazardKind.FENCES_SOURCE}"


def import_live(session: Session) -> None:
    """Check the source, copy it, follow it, and cut over when that is asked for.

    Raises:
        ShardwrightError: something does not fit, the import has failed, or nobody has asked for the cut-over in time.
    """
    with open_source(session) as source, ExitStack() as held:
        place = source.access.url.place
        if session.request.cut_over:
            _require_fence_consent(session, source)
            if request_cut_over(session, place):
                return
        shards, target = source.find(), held.enter_context(open_target(session))
        requests = None if session.request.cut_over else held.enter_context(taking_requests(session, place))
        with closing(_LiveImport(session, source, shards, target, requests)) as job:
            execute(session, job)


def preview_live_import(session: Session) -> None:
    """Like `import_live`, but it neither asks an import that runs to cut over, nor takes that import's requests."""
    with open_source(session) as source:
        if session.request.cut_over:
            _require_fence_consent(session, source)
        shards = source.find()
        with open_target(session) as target, closing(_LiveImport(session, source, shards, target)) as job:
            execute(session, job)


def _require_fence_consent(session: Session, source: SourceShards) -> None:
    """Refuse before any plan is made: an import that runs already may carry the cut-over out."""
    url, fence = str(source.access.url), Fence(source.access)
    primaries = [shard.primary for shard in source.listed()]
    fence.require_possible(primaries)
    text = f"{url} will refuse all writes until you lift the fence, which CONFIG REWRITE saves in its files"
    hazards = [Hazard(HazardKind.FENCES_SOURCE, url, text)]
    if leaking := fence.leaking(primaries):
        text = (
            f"{leaking[0]} runs scripts, and before Redis 7.0 these write despite the fence. Such writes would be lost: "
            "stop the clients that send them first"
        )
        hazards.append(Hazard(HazardKind.DISCARDS_WRITES, url, text))
    if refusal := missing_consent(hazards, session.request.allow, "the cut-over"):
        raise refusal


class _LiveImport(Job[ImportStep]):
    """One run, from its first snapshots to its cut-over.

    Without `requests`, nobody can ask for the cut-over later. Unless the run's own request does, its plan ends with
    following: the steps of the cut-over are planned when a command with the consent asks for them.
    """

    subject = "the import"
    _first_copy: FirstCopy
    _changes: Sequence[ChangedKeys]
    _copy: LiveCopy
    _cut_over: CutOver

    def __init__(
        self,
        session: Session,
        source: SourceShards,
        shards: Sequence[SourceShard],
        target: Target,
        requests: CutOverRequests | None = None,
    ) -> None:
        self._session, self._source, self._shards, self._target = session, source, shards, target
        self._requests = requests
        self._url, self._clock = source.access.url, target.context.clock
        self._meter, self._fence = Meter(session, self._clock), Fence(source.access)
        self._programs, self._relays = Programs(session), ExitStack()
        self._other_writers = OtherWriters(target, self._url.place)
        self._resumed = False
        self._may_start_again = True
        self._must_start_again = False
        self._starts = 0
        self._fenced_replicas: Sequence[Seat] = ()
        self._follows_until: float | None = None

    def close(self) -> None:
        """Stop the relays."""
        self._relays.close()

    def plan(self) -> Plan[ImportStep]:
        session, primaries = self._session, [shard.primary for shard in self._shards]
        require_other_servers(self._shards, self._target)
        mark = own_mark(self._target, self._url.place)
        fenced, _ = self._fence.find(primaries)

        # An earlier run has ended after its proof. Clients may have written to the target since.
        if mark is not None and mark.state == PROVED and fenced == primaries and not self._has_lost_a_shard():
            session.notes.append(f"an earlier run has cut over from {self._url}, so no key is copied again")
            for seat in self._target.unmarked():
                session.warn(
                    f"{seat} lacks the mark of that run. If it has lost its data since, run the same command once "
                    "more: it compares all keys, and asks before it changes any"
                )
            self._may_start_again = False
            replicas, _ = self._fence.replicas_of(self._shards)
            self._fenced_replicas, _ = self._fence.find(replicas)
            return plan_of([SaveFence(str(self._url)), FinishImport()])

        self._resumed = mark is not None and mark.state != PROVED
        if fenced:
            text = f"the source is fenced, and refuses writes. To lift the fence: {lift_command(session.request)}"
            session.warn(session.worded(text))
        require_replication(self._source.access, primaries)
        if not session.request.cut_over:
            self._warn_of_cut_over(primaries)
        return self._plan_start()

    def _has_lost_a_shard(self) -> bool:
        """Whether a primary has neither keys nor the mark. A client's FLUSHALL would have left the mark."""
        loads = self._target.loads()
        return any(not loads[seat].keys for seat in self._target.unmarked())

    def carry_out(self, phase: Phase[ImportStep], progress: PhaseProgress) -> None:
        self._meter.turn_to(progress.name)
        match phase.steps[0]:
            case SetMark() as step:
                self._resumed = True
                self._first_copy.carry_out(step)
            case CopyKeys() as step:
                self._first_copy.carry_out(step)
                functions = self._first_copy.checks.functions
                self._copy = LiveCopy(self._source, self._changes, self._target, functions, self._meter.tell)
                self._cut_over = CutOver(self._session, self._fence, self._target, self._copy)
            case FollowSource():
                self._follow(progress)
            case CompareKeys():
                keys = self._copy.keys
                self._copy.compare_all(lambda done: self._meter.count(done, keys))
            case CatchUp():
                self._cut_over.catch_up(self._mark(CUTTING_OVER))
            case FenceSource():
                self._cut_over.fence_and_prove(self._mark(PROVED), self._other_writers, progress)
                self._fenced_replicas = self._cut_over.fenced_replicas
                self._may_start_again = False  # clients write to the target now, so the fence stays, whatever fails
            case SaveFence():
                self._save_fence()
            case FinishImport():
                self._relays.close()
                self._target.finish()
            case step:
                self._first_copy.carry_out(step)

    def survives(self, error: ShardwrightError) -> bool:
        """A failover, a restart or moved slots on either side make the import start again, `STARTS` times in a row."""
        if error.code not in (CHANGED, TARGET_CHANGED) or not self._may_start_again or self._starts >= STARTS:
            return False
        self._relays.close()
        self._session.warn(f"{error.message}. The import starts again")
        self._must_start_again = True
        return True

    def rest(self, plan: Plan[ImportStep]) -> Plan[ImportStep]:
        if self._must_start_again:
            return self._plan_start()
        match plan.steps[0]:
            case FollowSource():
                return plan_of(self._cut_over_steps())
            case CatchUp() if self._requests is not None and not self._requests.asked:
                self._session.warn("the command that asked for the cut-over has ended; following goes on")
                return plan_of([FollowSource(str(self._url))])
        return super().rest(plan)

    def finish(self) -> None:
        session = self._session
        session.notes += client_changes(session.environment, self._source, self._target)
        replicas = () if self._source.remembers_replicas else self._fenced_replicas
        command = lift_command(session.request, map(self._source.access.endpoint, replicas))
        session.notes.append(f"the source refuses writes with NOREPLICAS. To undo that: {command}")

    def _save_fence(self) -> None:
        seats = [*(shard.primary for shard in self._shards), *self._fenced_replicas]
        unsaved: dict[str, list[str]] = {}
        for seat, why in self._fence.save(seats).items():
            unsaved.setdefault(why, []).append(str(seat))
        for why, names in unsaved.items():
            self._session.warn(
                f"a restart of {', '.join(names)} lifts the fence: {why}. Writes that clients then send there are not "
                "copied, so shut the old servers down once your clients have moved"
            )

    def _warn_of_cut_over(self, primaries: Sequence[Seat]) -> None:
        """Say now what will stop the cut-over, which may come hours later."""
        if obstacles := self._fence.obstacles(primaries):
            self._session.warn(
                f"the cut-over will fail, because the source can't be fenced: {'; '.join(obstacles.values())}. Give the "
                "user +config|get +config|set before then; or stop all clients that write, and add --writers-stopped"
            )
        if leaking := self._fence.leaking(primaries):
            self._session.warn(
                f"the cut-over will need {HazardKind.DISCARDS_WRITES}: {leaking[0]} runs scripts, and before Redis 7.0 "
                "these write despite the fence"
            )

    def _warn_of_partial_snapshots(self, relays: Sequence[Relay]) -> None:
        """Only the fence makes the numbers exact. But a proxy that replicates one shard of several shows now."""
        try:
            infos = self._source.read_infos((relay.shard.primary for relay in relays), "keyspace")
        except ObservationError:
            return  # following notices a failover, and starts again
        for relay in relays:
            primary, found = relay.shard.primary, relay.source.load().keys
            counted = min(ServerLoad.of(info).keys for info in (relay.shard.info, infos[primary]))
            if found < LEAST_SHARE * counted:
                self._session.warn(
                    f"{primary} counts {count(counted, 'key')}, but has replicated {found:,}. The cut-over will fail "
                    "if that stays so. If it is a proxy, export an RDB file of each shard, and import these files"
                )

    def _plan_start(self) -> Plan[ImportStep]:
        """Plan from new snapshots. The servers may change again before that plan is made."""
        while True:
            if self._must_start_again:
                self._must_start_again = False
                self._meter.turn_to("wait for the source")
                self._target.settle()
                self._shards = self._source.settle(self._clock, self._meter.tell)
            self._starts += 1
            try:
                return self._plan_copy()
            except ShardwrightError as error:
                if not self.survives(error):
                    raise

    def _plan_copy(self) -> Plan[ImportStep]:
        """Start the relays, and check what they hold."""
        session, shards = self._session, self._shards
        program = _relay_program(session, self._programs, shards)
        modules = local_modules(session.environment.spec, program)
        primaries = count(len(shards), "primary", "primaries")
        with self._meter.planning(f"replicate {primaries} of {self._url} to this machine"):
            relay_of = partial(Relay, self._source.access, program=program, modules=modules)
            relays = [self._relays.enter_context(closing(relay_of(shard))) for shard in shards]
            self._changes = await_snapshots(relays, self._relays, self._clock, self._meter.tell)
        sources = [relay.source for relay in relays]
        self._warn_of_partial_snapshots(relays)
        self._first_copy = FirstCopy(
            session, self._target, shards, sources, self._meter, self._other_writers, self._resumed
        )
        later_steps = self._cut_over_steps() if session.request.cut_over else [FollowSource(str(self._url))]
        return self._first_copy.plan(self._mark("copying"), later_steps)

    def _cut_over_steps(self) -> Sequence[ImportStep]:
        url = str(self._url)
        return CompareKeys(url), CatchUp(url), FenceSource(url), SaveFence(url), FinishImport()

    def _follow(self, progress: PhaseProgress) -> None:
        """Follow until the cut-over is asked for. The limit of the request counts across starts."""
        assert self._requests is not None
        limit, began = self._session.request.follow, self._clock.now()
        self._follows_until = self._follows_until or began + limit
        self._target.mark(self._mark("following"))
        progress.tell(self._session.worded(_HOW_TO_END))
        next_look = began
        while not self._requests.asked:
            self._copy.follow()
            if self._clock.now() >= next_look:
                next_look = self._clock.now() + LOOK_SECONDS
                if not self._other_writers.are_ruled_out():
                    self._session.warn("others write to the target. The import may overwrite that, or fail its proof")
                    next_look = math.inf
            if self._clock.now() - began > STEADY_SECONDS:
                self._starts = 0
            if self._clock.now() > self._follows_until:
                text = f"nobody has asked for the cut-over within {duration(limit)} of following"
                raise ApplyError("import-unfinished", text, hint=_HOW_TO_END)

    def _mark(self, state: str) -> ImportMark:
        return ImportMark(self._url.place, str(self._url), state, TALLIED)


def _relay_program(session: Session, programs: Programs, shards: Sequence[SourceShard]) -> Path:
    """Return a program that knows the source's format and commands, if this machine has room for all its data."""
    engines = [(product, Version.parse(version)) for product, version in (product_of(shard.info) for shard in shards)]
    product, version = max(engines, key=lambda engine: (format_of(*engine), engine[1]))
    is_common = product == "redis" and version.series <= _LAST_COMMON
    what = f"the source ({product} {version})"
    program = programs.reader_of(format_of(product, version), what, "" if is_common else product, (product, version))
    here = engine_of_program(program)
    if here is not None and here[0] == product and here[1].series < version.series:
        text = f"the source is {product} {version}, and may use commands that {program} ({here[1]}) does not know"
        raise PlanError(MISSING, text, hint=programs.how_to_get(product))
    hazards = local_hazards(sum(number(shard.info, "used_memory") for shard in shards), available_memory())
    if refusal := missing_consent(tuple(hazards), session.request.allow, "replicating the source"):
        raise refusal
    return program
