"""`Stepwise`: carries out plans on a fake cluster, one step at a time. Checks that no step harms slots, keys or copies.

It is for property tests of planning. Gossip is instant, and after each phase enough time passes for every wait to end.
The steps are sent as real commands to the fake servers.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from functools import cache
from typing import Any

from tests.kit.fake_cluster import replication
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.commands import execute
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.session import Session
from tests.kit.fake_cluster.supervisor import FakeSupervisor

from shardwright.members.run_context import RunContext
from shardwright.model.plan import AddSlots, Failover, Phase, Restart, Step, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.slots import SLOT_COUNT, slot_of
from shardwright.model.wire import ReplyError
from shardwright.modes.cluster.control.observation.observe import read_fitted_state, read_state
from shardwright.modes.cluster.control.phases.apply import PhaseSender
from shardwright.modes.cluster.control.phases.refused_steps import may_retry
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology

MOMENT = 0.01
"""Seconds until all servers know about a change."""
REST = 8.0
"""Seconds to wait after a phase. Longer than a full copy, a manual failover, or the delay until a server reports
"ok"."""


class Stepwise:
    """New servers at `seats`. They keep their data when they restart.

    Args:
        seats: the seats of the servers.
        settings: settings for all servers, in addition to the defaults.
    """

    def __init__(self, seats: Collection[Seat], settings: Mapping[str, str] | None = None) -> None:
        wanted = {"appendonly": "yes", **(settings or {})}
        self.cluster = FakeCluster(seats, settings=wanted, gossip="instant")
        self._transport = self.cluster.transport()
        self._supervisor = FakeSupervisor(
            self.cluster, self._transport, product="valkey", version=self.cluster[0].version, settings=wanted
        )
        self._old: dict[Seat, int] = {}
        self._last_state: ClusterState | None = None
        self.max_unavailable = 1
        self._settings = settings
        self._made: list[tuple[str, tuple[Any, ...]]] = []

    def twin(self) -> Stepwise:
        """New servers in the same state. Can't be used after a plan was carried out on these."""
        twin = Stepwise(self.cluster.seats, self._settings)
        for name, arguments in self._made:
            getattr(twin, name)(*arguments)
        return twin

    @property
    def servers(self) -> dict[Seat, FakeServer]:
        """The servers by seat."""
        return {server.seat: server for server in self.cluster.servers}

    @property
    def old(self) -> set[Seat]:
        """The servers that still need a restart."""
        return {seat for seat, boot in self._old.items() if self.cluster[seat].boot == boot}

    def provide(self, seats: Iterable[Seat]) -> None:
        """Start a new server at each of these seats that has none."""
        for seat in seats:
            if seat not in self.cluster.seats:
                self._made.append(("provide", ([seat],)))
                self.cluster.add(seat)

    def outdate(self, seat: Seat) -> None:
        """Mark a server as one that needs a restart."""
        self._made.append(("outdate", (seat,)))
        self._old[seat] = self.cluster[seat].boot

    def put(self, seat: Seat, slot: int, value: int = 1) -> None:
        """Give a server a key in this slot, even if it does not own the slot."""
        self._made.append(("put", (seat, slot, value)))
        replication.write(self.cluster[seat], (key_of(slot), b"%d" % value, None))

    def order(self, seat: Seat, *command: str | int) -> None:
        """Send a command to a server, outside of the code under test."""
        self._made.append(("order", (seat, *command)))
        reply = execute(self.cluster[seat], Session(), [str(word).encode() for word in command])
        assert not isinstance(reply, ReplyError), f"{command} at {seat}: {reply}"

    def meet(self, one: Seat, other: Seat) -> None:
        """Introduce a server to another one, and thereby to all servers that they know."""
        at = self.cluster.endpoint(other)
        self.order(one, "CLUSTER", "MEET", at.host, at.port, at.bus_port)
        self.rest(MOMENT)

    def rest(self, seconds: float = REST) -> None:
        """Let time pass."""
        self._made.append(("rest", (seconds,)))
        self.cluster.clock.sleep(seconds)

    def state(self, topology: Topology) -> ClusterState:
        """The state, as the code under test reads it."""
        return self._aged(read_state(topology, self._transport))

    def fitted(self, topology: Topology) -> tuple[Topology, ClusterState]:
        """The topology adapted to the running servers, and the state that belongs to it."""
        fitted, state = read_fitted_state(topology, self._transport)
        return fitted, self._aged(state)

    def _aged(self, state: ClusterState) -> ClusterState:
        self._last_state = replace(state, outdated=dict.fromkeys(self.old, ("it is old",)))
        return self._last_state

    def run(self, steps: Iterable[Step]) -> None:
        """Carry out the steps of one phase in this order, with all restarts at once. Then wait for its end."""
        steps = sorted(steps, key=lambda step: isinstance(step, FinishSlot | MigrateSlots))  # the order in a real run
        restarts = [step.node for step in steps if isinstance(step, Restart)]
        if restarts:
            self._assert_may_be_down([self.cluster[seat] for seat in restarts])
            assert self._supervisor.restart(restarts) == {}
        for step in steps:
            if not isinstance(step, Restart):
                self._send(step)
        self.rest()
        owned = [server.owned for server in self.cluster.servers]
        assert sum(map(int.bit_count, owned)) == self.served().bit_count(), "a slot has two owners"
        assert not any(other.peers for other in self.cluster.neighbours.values()), "another process was introduced"

    def served(self) -> int:
        """All slots that have an owner, as a bit mask."""
        mask = 0
        for server in self.cluster.servers:
            mask |= server.owned
        return mask

    def data(self) -> dict[bytes, bytes]:
        """The keys and values that clients can read, from all primaries."""
        primaries = [server for server in self.cluster.servers if not server.myself.replica]
        return {key: value for server in primaries for key, value in server.store.values().items()}

    def picture(self) -> dict[Seat, tuple[object, ...]]:
        """Everything that matters about each server: ID, primary, slots, peers, settings and data. Without counters."""
        return {
            server.seat: (
                server.id,
                server.myself.primary_id,
                server.owned,
                {peer.id: (peer.primary_id, peer.slots) for peer in server.peers.values()},
                server.settings,
                server.store.values(),
            )
            for server in self.cluster.servers
        }

    def _send(self, step: Step) -> None:
        served, data = self.served(), self.data()
        if isinstance(step, AddSlots):
            holders = [s for s in self.cluster.servers if not s.myself.replica and s.seat != step.node]
            assert not any(slot in step.slots for s in holders for slot in s.store.slots()), "others have keys of them"
        if isinstance(step, Failover):
            assert not {step.node, step.primary} <= self.old, "handed over to a server that is still to be restarted"
        context = RunContext(self._transport, self.cluster.clock)
        # A move asks the state that it was planned on for the modules of its source.
        state = (
            self._last_state
            if isinstance(step, MigrateSlots)
            else ClusterState({}, {}, (), (), (), (), (), agreed=True)
        )
        sending = PhaseSender(Phase("one step", (step,), Until.WHOLE, 0), state, context)
        refused = sending.send()
        if refused and (refused[0].lost or may_retry(refused[0])):  # a real run also retries these
            self.rest()
            refused = sending.send()
        assert not refused, f"{step} is refused: {refused[0].message}"
        self.rest(MOMENT)
        assert not served & ~self.served(), f"a served slot lost its owner by: {step}"
        assert self.data() == data, f"keys were lost by: {step}"

    def _assert_may_be_down(self, down: list[FakeServer]) -> None:
        """Check that these servers may be down at the same time. Ignores servers that are alone and empty."""
        down = [server for server in down if server.peers or server.owned or len(server.store)]
        shards = [server.myself.primary_id or server.id for server in down]
        assert len(set(shards)) == len(shards), "two members of a shard are down at once"
        places = {server.seat.name if server.seat.shard else server.seat.host for server in down}
        assert len(places) <= self.max_unavailable, "too many hosts or pods are down at once"
        assert len({server.seat.zone for server in down}) < 2, "servers of two zones are down at once"
        voters, missing = (sum(bool(server.owned) for server in some) for some in (self.cluster.servers, down))
        assert missing < 2 or (self.max_unavailable > 1 and 2 * missing < voters), "too many primaries are down at once"
        for server, shard in zip(down, shards, strict=True):
            mates = [s for s in self.cluster.servers if s.myself.primary_id == shard and s is not server]
            assert server.myself.replica or not mates, "a primary that has replicas is restarted"
            in_step = not server.myself.replica or server.copying.up
            assert not mates or not in_step or any(s.copying.up for s in mates), "the last copy in step is restarted"


@cache
def _keys() -> dict[int, bytes]:
    """A key of two bytes for every slot."""
    found: dict[int, bytes] = {}
    for number in range(1 << 16):
        key = number.to_bytes(2, "big")
        found.setdefault(slot_of(key), key)
        if len(found) == SLOT_COUNT:
            break
    return found


def key_of(slot: int) -> bytes:
    """A key that belongs to `slot`."""
    return _keys()[slot]
