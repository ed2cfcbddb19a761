"""Finds keys that no client can reach, because their primary does not own their slot. Read-only.

A move leaves such keys if both of its ends forget it: after ``CLUSTER SETSLOT STABLE``, or on Redis after both fail
over. All slots are served then, and no view shows the fault.

To ask every primary about every slot would be slow in a large cluster. So each primary first counts its own slots. Only
one with keys outside these is asked about the other slots.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from shardwright.errors import PlanError
from shardwright.model.endpoint import host_port
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wire import Silence
from shardwright.model.wording import count
from shardwright.modes.cluster.control.observation.databases import count_keys, count_outside
from shardwright.modes.cluster.control.observation.observe import ALWAYS, observe
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import Observation, Role
from shardwright.modes.cluster.state import ClusterState
from shardwright.ports import Transport

TIMEOUT = 30.0
"""Seconds for one exchange."""


def hidden_keys(state: ClusterState, transport: Transport) -> Iterator[Finding]:
    """Report primaries that have keys in slots of other primaries.

    It leaves out open slots, slots without an owner, and clusters whose views differ. Other checks report these.
    """
    if not state.agreed:
        return
    moving = [seat for seat, view in state.views.items() if view.migrating or view.trimming]
    yield from map(_moving, moving)
    holders = (node for node in state.nodes.values() if node.role is Role.PRIMARY and node.view.keys)
    primaries = {node.seat: node for node in holders if node.seat not in moving}
    closed = state.covered - SlotSet.of(*(slot.slot for slot in state.open_slots))
    owned, loads = {e: n.slots for e, n in primaries.items()}, {e: n.view.load for e, n in primaries.items()}
    for seat, outside in count_outside(owned, loads, transport, TIMEOUT).items():
        if outside == 0:
            continue
        foreign = closed - primaries[seat].slots
        counts = count_keys({seat: foreign}, {seat: loads[seat]}, transport, TIMEOUT)[seat]
        if isinstance(counts, Silence):
            yield _uncounted(seat, counts.detail)
        elif len(counts) < len(foreign):
            yield _uncounted(seat, "it refuses CLUSTER COUNTKEYSINSLOT")
        elif held := {slot: keys for slot, keys in counts.items() if keys}:
            yield from _by_owner(seat, held, state)
        elif outside and closed == ALL_SLOTS:  # Redis 8.8 reports 0 for slots that it does not own
            yield _unlocated(seat, outside)


def hidden_keys_on(seats: Collection[Seat], transport: Transport) -> Iterator[Finding]:
    """Like `hidden_keys`, but it asks only these servers, and the cluster need not be whole.

    A server that starts goes by its own view when it deletes keys. So each one is judged by that alone.
    """
    observation = observe(transport, seats, ALWAYS)
    for seat, silence in observation.silences.items():
        yield _uncounted(seat, silence.detail)
    for seat, view in observation.views.items():
        yield from hidden_keys(merge_views(Observation({seat: view}, {})), transport)


def refuse_restart_with_hidden_keys(state: ClusterState, transport: Transport) -> None:
    """Stop before a rolling restart if keys are hidden: Valkey and newer Redis delete them when they start.

    Raises:
        PlanError: ``restart-deletes-keys``.
    """
    for finding in hidden_keys(state, transport):
        if finding.severity is Severity.ERROR:
            raise PlanError("restart-deletes-keys", f"no server is restarted: {finding.message}", hint=finding.hint)


def _by_owner(holder: Seat, counts: Mapping[int, int], state: ClusterState) -> Iterator[Finding]:
    owners = [(str(node.seat), node.id, node.slots) for node in state.nodes.values()]
    owners += [(host_port(node.address, node.port), node.id, node.slots) for node in state.strangers]
    for owner, owner_id, owned in owners:
        if slots := owned & SlotSet.of(*counts):
            keys = count(sum(counts[slot] for slot in slots), "key")
            message = f"{holder} has {keys} that no client can reach, in slots that {owner} owns: {slots}"
            mark = f"CLUSTER SETSLOT {next(iter(slots))} IMPORTING {owner_id}"
            others = "and the same for each of the other slots; " if len(slots) > 1 else ""
            hint = f"a restart can delete them; to keep them, run on {holder}: {mark}  {others}then deploy again"
            yield Finding("keys-hidden", Severity.ERROR, str(holder), message, hint)


def _unlocated(holder: Seat, keys: int) -> Finding:
    message = f"{holder} has {count(keys, 'key')} that no client can reach, and does not say in which slots"
    hint = (
        f"a restart deletes them; to keep them, run on {holder} for each slot of the last move: "
        "CLUSTER SETSLOT SLOT IMPORTING ID-OF-ITS-OWNER  then deploy again. See  shardwright explain keys-hidden"
    )
    return Finding("keys-hidden", Severity.ERROR, str(holder), message, hint)


def _moving(seat: Seat) -> Finding:
    message = f"{seat} is moving slots, so its keys were not counted, and may not have been compared with its replicas"
    hint = "a deploy waits until that ends; see  shardwright explain keys-uncounted"
    return Finding("keys-uncounted", Severity.WARNING, str(seat), message, hint)


def _uncounted(seat: Seat, why: str) -> Finding:
    message = f"{seat} could not be checked for keys in slots of other primaries: {why}"
    return Finding("keys-uncounted", Severity.WARNING, str(seat), message, "shardwright explain keys-uncounted")
