"""The atomic slot migration of Redis 8.4 between fake servers: CLUSTER MIGRATION.

The target starts an import, and has the keys before it owns their slots. If the import fails, the target deletes them and
retries every second, until it is cancelled. A server has one task at a time. Sources delete moved keys at once.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from shardwright.model.slots import SLOT_COUNT, SlotSet
from shardwright.model.wire import Reply, ReplyError

from . import migration, replication
from .replies import arity

if TYPE_CHECKING:
    from .server import FakeServer

RETRY = 1.0
UNSTABLE = "all slot states must be STABLE to start a slot migration task."
UNKNOWN = ReplyError("ERR unknown argument")


@dataclass
class Task:
    """An import on its target, or an export on its source. `mask` has its slots."""

    id: str
    importing: bool
    mask: int
    source: str
    target: str
    state: str = "none"
    error: str = ""
    retries: int = 0

    @property
    def is_over(self) -> bool:
        """Whether the server has put it into its archive."""
        return self.state in ("completed", "canceled")

    @property
    def is_active(self) -> bool:
        """Whether CLUSTER INFO counts it."""
        return not self.is_over and (self.importing or self.state != "failed")


def run(s: FakeServer, given: list[str]) -> Reply:
    """CLUSTER MIGRATION IMPORT first last ... | STATUS ID id | STATUS ALL | CANCEL ID id | CANCEL ALL."""
    action, choice = given[0].lower(), [given[1].lower(), *given[2:]]
    if action == "import":
        return _import(s, given[1:])
    if action not in ("status", "cancel") or choice[0] not in ("id", "all"):
        return UNKNOWN
    tasks = [task for task in s.tasks if choice in (["all"], ["id", task.id])]
    if action == "status":
        return [_entry(task) for task in tasks]
    running = [task for task in tasks if not task.is_over]
    for task in running:
        _cancel(s, task, "user request")
    return len(running)


def refuse_setslot(s: FakeServer, slot: int) -> ReplyError | None:
    """The error for a slot that is in a task, even a failed one."""
    if any(task.mask >> slot & 1 and not task.is_over for task in s.tasks):
        return ReplyError(f"ERR Slot {slot} is currently in an active atomic slot migration.")
    return None


def _import(s: FakeServer, bounds: list[str]) -> Reply:
    mask = _mask(bounds)
    if isinstance(mask, ReplyError):
        return mask
    if why := _unfit(s, mask) or _make_room(s):
        return ReplyError(f"ERR {why}")
    task = Task(s.cluster.new_id(), True, mask, _owner(s, mask), s.id)
    s.tasks.insert(0, task)
    s.clock.after(s.cluster.delay(), _Attempt(s, task).connect)
    return task.id.encode()


def _mask(bounds: list[str]) -> int | ReplyError:
    if len(bounds) % 2:
        return arity("cluster|migration")
    mask = 0
    for first, last in zip(bounds[::2], bounds[1::2], strict=True):
        if not all(word.isdigit() and int(word) < SLOT_COUNT for word in (first, last)):
            return ReplyError("ERR Invalid or out of range slot")
        if int(first) > int(last):
            return ReplyError(f"ERR start slot number {first} is greater than end slot number {last}")
        mask |= ((1 << (int(last) - int(first) + 1)) - 1) << int(first)
    return mask


def _owner(s: FakeServer, mask: int) -> str:
    """The ID of the node that owns all of these slots; empty if there is none."""
    return next((peer.id for peer in s.everyone if not peer.replica and not mask & ~peer.slots), "")


def _unfit(s: FakeServer, mask: int) -> str:
    if s.myself.replica:
        return "slot migration not allowed on replica."
    if s.migrating or s.importing:
        return UNSTABLE
    owner = _owner(s, mask)
    if not owner:
        return "slots belong to different source nodes"
    return "this node is already the owner of the slot range" if owner == s.id else ""


def _make_room(s: FakeServer) -> str:
    """A new task replaces a failed one. Returns why there is no room for it."""
    for task in s.tasks:
        if task.state == "failed":
            _cancel(s, task, "new import requested")
        elif not task.is_over:
            return "another ASM task is already in progress"
    return ""


def _cancel(s: FakeServer, task: Task, reason: str) -> None:
    task.state, task.error = "canceled", f"Cancelled due to {reason}"
    if task.importing:
        replication.trim(s)


class _Attempt:
    """The tries of one import, each with some time between its snapshot and the change of the owner."""

    def __init__(self, target: FakeServer, task: Task) -> None:
        self._target, self._task, self._boot = target, task, target.boot

    @property
    def _is_wanted(self) -> bool:
        return self._target.boot == self._boot and self._target.running and not self._task.is_over

    def connect(self) -> None:
        target, task = self._target, self._task
        if not self._is_wanted:
            return
        if why := _unfit(target, task.mask):
            _cancel(target, task, why)
            return
        task.source, task.state = _owner(target, task.mask), "connecting"
        source = target.cluster.listening(target.peers[task.source].at, client=True)
        if source is None:
            self._fail("Connection refused")
        elif self._stands_still(source):
            target.clock.after(0.1, self.connect)
        elif source.migrating or source.importing:
            self._fail(f"-ERR {UNSTABLE}")
        elif task.mask & ~source.owned:
            self._fail("-ERR This node is not the owner of the slots")
        elif why := _make_room(source):
            self._fail(f"-ERR {why}")
        else:
            self._copy(source)

    def _stands_still(self, source: FakeServer) -> bool:
        target, cluster = self._target, self._target.cluster
        return source.frozen or target.frozen or cluster.is_cut(source, target) or cluster.is_cut(target, source)

    def _copy(self, source: FakeServer) -> None:
        target, task, boot = self._target, self._task, source.boot
        export = Task(task.id, False, task.mask, source.id, target.id, "send-bulk-and-stream")
        source.tasks.insert(0, export)
        task.state = "accumulate-buffer"
        for server in (target, *(feed.replica for feed in target.copying.feeds)):
            server.arriving = task.mask
        slots = [slot for slot in source.store.slots() if task.mask >> slot & 1]
        snapshot = {key: value for slot in slots for key, value in source.store.in_slot(slot).items()}
        for key, value in snapshot.items():
            replication.write(target, (key, value, None))

        def finish() -> None:
            serves = source.boot == boot and source.running and not task.mask & ~source.owned and not export.is_over
            if not self._is_wanted or not serves or target.myself.replica:
                export.state = export.state if export.is_over else "failed"
                self._fail("Connection is closed")
            elif self._stands_still(source):
                target.clock.after(0.1, finish)
            else:
                replication.trim(target)  # the hand-over copies the keys as they are now
                migration.hand_over(source, target, task.mask)
                task.state = export.state = "completed"
                task.error = ""

        target.clock.after(0.02 + len(snapshot) / migration.KEYS_A_SECOND, finish)

    def _fail(self, error: str) -> None:
        if self._is_wanted:
            self._task.state, self._task.error = "failed", f"Main channel - Failed to sync with source node: {error}"
            replication.trim(self._target)
            self._target.clock.after(RETRY, self._retry)

    def _retry(self) -> None:
        self._task.retries += self._is_wanted
        self.connect()


def _entry(task: Task) -> Reply:
    fields: dict[str, str | int] = {
        "id": task.id,
        "slots": " ".join(f"{r.first}-{r.last}" for r in SlotSet(task.mask).ranges()),
        "source": task.source,
        "dest": task.target,
        "operation": "import" if task.importing else "migrate",
        "state": task.state,
        "last_error": task.error,
        "retries": task.retries,
    }
    return [word if isinstance(word, int) else word.encode() for pair in fields.items() for word in pair]
