"""`CutOver`: the two steps that end a live import. The first does all that it can, so that writes pause briefly."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager

from shardwright.app.imports.client_changes import new_address
from shardwright.app.imports.lift_fence import REWRITE_HINT, LiftFence, stored_fence
from shardwright.app.imports.live_source import lift_command, open_source
from shardwright.app.imports.writer_warnings import EQUAL_BEFORE, warn_of_unseen_writes
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.imports.control.fence import Fence
from shardwright.imports.control.live_copy import LiveCopy
from shardwright.imports.control.other_writers import OtherWriters
from shardwright.imports.control.target import Target, put_marks_back
from shardwright.imports.mark import ImportMark
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.wording import count, duration

PAUSE_SECONDS = 1.0
"""A longer pause of writes is worth a warning beforehand."""


class CutOver:
    """The cut-over of a copy that was compared. For errors, see `LiveCopy` and `Fence`.

    `catch_up` finds the servers to fence. `_unfenced` says for each other replica why it gets no fence.
    `_unproved` is the mark from before the fence.
    """

    _unproved: ImportMark

    def __init__(self, session: Session, fence: Fence, target: Target, copy: LiveCopy) -> None:
        self._session, self._fence, self._target, self._copy = session, fence, target, copy
        self._primaries: Sequence[Seat] = ()
        self._replicas: Sequence[Seat] = ()
        self._unfenced: dict[Seat, str] = {}
        self._has_sent_proof = False

    @property
    def fenced_replicas(self) -> list[Seat]:
        """The replicas that have got the fence."""
        return [seat for seat in self._replicas if seat not in self._unfenced]

    def catch_up(self, mark: ImportMark) -> None:
        """Set this mark, and wait for a moment when little is left to copy."""
        self._target.mark(mark)
        self._unproved = mark
        # Clients switch before the last save. A crash in between must not take all keys, and the mark that says so.
        self._target.save()
        shards = self._copy.look()
        self._primaries = [shard.primary for shard in shards]
        self._replicas, self._unfenced = self._fence.replicas_of(shards)
        self._target.await_replicas()
        seconds = self._copy.await_quick_moment()
        if seconds > PAUSE_SECONDS:
            text = f"writes will pause for about {duration(seconds)}: many keys, or large ones, keep changing"
            self._session.warn(text)

    def fence_and_prove(self, mark: ImportMark, other_writers: OtherWriters, progress: PhaseProgress) -> None:
        """Fence the source, and compare the last changes. Then set this mark, and tell clients to switch."""
        session, clock = self._session, self._target.context.clock
        with self._lifted_on_error():
            self._unfenced |= self._fence.set(self._replicas)
            began = clock.now()
            self._fence.require_set(self._primaries)
            self._copy.prove()
            self._fence.require_held(self._primaries)
            keys, is_alone = self._copy.keys, other_writers.are_ruled_out()
            self._has_sent_proof = True
            self._target.mark(mark)
        pause = clock.now() - began

        for why in self._unfenced.values():
            session.warn(f"a replica of the source is not fenced, and would take writes after a failover: {why}")
        if not is_alone:
            warn_of_unseen_writes(session)
        result = "equal in source and target" if is_alone else EQUAL_BEFORE
        session.notes.append(f"cut over from {mark.name}: {count(keys, 'key')}, {result}")
        session.notes.extend(self._copy.coverage)
        if self._copy.has_streams:
            session.notes.append(
                "not compared, because the source may not replicate them: the delivery counts of stream entries that "
                "consumers have read again, consumers that never got an entry, and idle times"
            )
        session.notes.append(f"writes paused for {pause:.2f} s, from the fence until the proof")
        progress.result = f"clients can switch now to {new_address(session.environment, self._target)}"

    @contextmanager
    def _lifted_on_error(self) -> Iterator[None]:
        """A fence that this run has set does not outlast its failure. One that it has found stays."""
        session = self._session
        session.undo = self._lift_from_outside
        try:
            yield
        except BaseException as error:
            text = self._lift(self._fence)
            if text and isinstance(error, ShardwrightError):
                error.context["fence"] = text
            raise
        finally:
            session.undo = None

    def _lift_from_outside(self) -> None:
        """The cut-over may be in the middle of an exchange, so this has its own connections."""
        with open_source(self._session) as source:
            endpoints = map(self._fence.access.endpoint, self._fence.own)
            fence = Fence(source.access)
            fence.own = [source.access.seat_at(each.host, each.port) for each in endpoints]
            self._lift(fence)

    def _lift(self, fence: Fence) -> str:
        """Lift the fence, and say so. Return the warning if a server may still have it."""
        session = self._session
        lifted, faults, stored = fence.lift(fence.own)
        if lifted:
            session.steps.add(LiftFence(tuple(lifted)))
            session.warn(f"there was no cut-over, so the fence of {', '.join(map(str, lifted))} was lifted")
            self._withdraw_proof()
        if stored:
            session.warn(f"{stored_fence(stored)}; {REWRITE_HINT}")
        if not faults:
            return ""
        text = session.worded(f"{', '.join(map(str, faults))} may still be fenced: {lift_command(session.request)}")
        session.warn(text)
        return text

    def _withdraw_proof(self) -> None:
        """The source takes writes again, so no mark may say that the target has all keys."""
        if self._has_sent_proof:
            with closing(self._session.transport()) as transport:
                put_marks_back(dict.fromkeys(self._target.primaries, self._unproved), transport)
