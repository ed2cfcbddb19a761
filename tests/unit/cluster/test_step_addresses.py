"""Addresses of peers are looked up when a step is sent: no step and no saved plan holds one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from tests.kit.fake_cluster.clock import VirtualClock

from shardwright.errors import ObservationError
from shardwright.members.run_context import RunContext
from shardwright.model.endpoint import Endpoint, NodeId
from shardwright.model.plan import Meet, Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.control.phases.apply import PhaseSender
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import Observation
from shardwright.ports import Answer, Command

ONE, OTHER, LOST = (Seat(f"pod-{n}", f"node-{n}") for n in range(3))
ID = NodeId("a" * 40)


class Pods:
    """`ports.Transport` to servers that say OK to everything; `places` may change at any time."""

    def __init__(self) -> None:
        self.places = {ONE: Endpoint("10.0.0.1", 6379, 16379), OTHER: Endpoint("10.0.0.2", 6379, 16379)}
        self.heard: list[tuple[Seat, Command]] = []

    def endpoint(self, seat: Seat) -> Endpoint:
        if seat not in self.places:
            raise ObservationError("address-unknown", f"{seat} has no address")
        return self.places[seat]

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        self.heard += [(seat, command) for seat, batch in requests.items() for command in batch]
        return {seat: [b"OK"] * len(batch) for seat, batch in requests.items()}

    def close(self) -> None:
        """Nothing is open."""


def sent(pods: Pods, *steps: Meet | FinishSlot | MigrateSlots) -> list[tuple[object, str, bool]]:
    phase = Phase("test", steps, Until.INTRODUCED, 1.0)
    nothing_seen = merge_views(Observation({}, {}))
    refusals = PhaseSender(phase, nothing_seen, RunContext(pods, VirtualClock())).send()
    return [(refusal.step, refusal.message, refusal.lost) for refusal in refusals]


def test_a_step_goes_to_where_its_peer_is_by_then() -> None:
    pods, step = Pods(), Meet(ONE, OTHER)
    assert sent(pods, step) == []
    pods.places[OTHER] = Endpoint("10.0.7.7", 6380, 16380)
    assert sent(pods, step) == []
    assert pods.heard == [
        (ONE, ("CLUSTER", "MEET", "10.0.0.2", 6379, 16379)),
        (ONE, ("CLUSTER", "MEET", "10.0.7.7", 6380, 16380)),
    ]


def test_a_step_whose_peer_has_no_address_is_not_sent_and_the_others_are() -> None:
    pods = Pods()
    lost = Meet(ONE, LOST)
    assert sent(pods, lost, Meet(ONE, OTHER)) == [(lost, "pod-2 has no address", True)]
    assert pods.heard == [(ONE, ("CLUSTER", "MEET", "10.0.0.2", 6379, 16379))]


def test_slots_are_not_touched_where_their_target_has_no_address() -> None:
    pods = Pods()
    steps = (
        MigrateSlots(ONE, ID, LOST, ID, SlotSet.of(1, 2), atomic=False),
        FinishSlot(ONE, ID, 3, LOST, ID),
    )
    assert {message for _, message, _ in sent(pods, *steps)} == {"pod-2 has no address"}
    assert {command for _, command in pods.heard} <= {("TIME",)}
