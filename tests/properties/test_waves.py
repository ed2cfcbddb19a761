"""The order of a rolling restart, for fleets of any shape. A judge replays the turns, and uses no code of `roll`."""

from collections import Counter
from dataclasses import dataclass, replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.kit.examples import examples
from tests.kit.simulation.host_specs import host, spec

from shardwright.members.replication import roll as rolling
from shardwright.members.replication import waves
from shardwright.members.replication.roll import RollingShard, roll
from shardwright.members.replication.waves import WaveLimits
from shardwright.model.plan import Failover
from shardwright.model.seat import Seat
from shardwright.modes.cluster.placement import place
from shardwright.server.fork_memory import Fork
from shardwright.spec.model.max_unavailable import MaxUnavailable

FREE = 100
"""The memory for forks on each host."""


@dataclass(frozen=True)
class Fleet:
    shards: tuple[RollingShard, ...]
    outdated: frozenset[Seat]
    size: int
    unlinked: frozenset[Seat] = frozenset()
    alone: frozenset[Seat] = frozenset()
    fork_need: int = 0

    def turns(self):
        forks = {seat: Fork(self.fork_need, seat.host, FREE) for shard in self.shards for seat in shard.members}
        limits = WaveLimits(self.size, forks, self.alone)
        return list(roll(self.shards, self.outdated, unlinked=self.unlinked, limits=limits))

    def shard_of(self, seat):
        return next(shard for shard in self.shards if seat in shard.members)

    def after(self, turn):
        if not isinstance(turn, Failover):
            return replace(self, outdated=self.outdated - {*turn}, unlinked=self.unlinked - {*turn})
        old = self.shard_of(turn.node)
        new = RollingShard(old.members, turn.node, turn.primary)
        return replace(self, shards=tuple(new if shard is old else shard for shard in self.shards))

    def crowded(self):
        """The zones and hosts that have half of the primaries, and those that have more."""
        counts = Counter(name for shard in self.shards for name in (f"zone {shard.primary.zone}", shard.primary.host))
        halves = {f"{name} has half of the primaries" for name, n in counts.items() if 2 * n >= len(self.shards)}
        return halves | {f"{name} has a majority" for name, n in counts.items() if 2 * n > len(self.shards)}


@st.composite
def fleets(draw):
    """Members stand anywhere, also on one host, and any of them leads."""
    zones = draw(st.lists(st.sampled_from(draw(st.sampled_from([[""], "ab", "abc", "abcd"]))), min_size=1, max_size=12))
    members, in_pods = draw(st.sampled_from([1, 2, 2, 2, 3])), draw(st.booleans())
    shards = []
    for number in range(draw(st.integers(3, 12))):
        hosts = draw(st.lists(st.integers(0, len(zones) - 1), min_size=members, max_size=members))
        shard = f"s{number}" if in_pods else ""
        seats = [Seat(f"h{n}:{number}-{member}", f"h{n}", zones[n], shard=shard) for member, n in enumerate(hosts)]
        primary, *replicas = draw(st.permutations(seats))
        shards.append(RollingShard(seats, primary, replicas[0] if replicas else None))
    seats = [seat for shard in shards for seat in shard.members]
    few = st.just(frozenset()) | st.frozensets(st.sampled_from(seats), max_size=4)
    outdated = frozenset(seats) - draw(few | st.frozensets(st.sampled_from(seats)))
    unlinked = (draw(few) & outdated) - {shard.primary for shard in shards}
    need = draw(st.sampled_from([0, 0, 30, 60, 200]))
    return Fleet(tuple(shards), outdated, draw(st.integers(1, 6)), unlinked, draw(few), need)


def placed(hosts, instances=1, size=1):
    """Our own placement in three zones, with one replica. All servers are outdated."""
    wanted = spec(hosts * instances // 2, 1, [host(n, "abc"[n % 3], instances=instances) for n in range(hosts)])
    seats = [Seat(f"{one.name}:{port}", one.name, one.zone) for one in wanted.hosts for port in one.ports]
    shards = tuple(RollingShard(shard.members, *shard.members) for shard in place(wanted, seats).shards)
    return Fleet(shards, frozenset(seats), size)


def flaws_of_wave(fleet, wave):
    shards = [fleet.shard_of(seat) for seat in wave]
    voters = [shard for seat, shard in zip(wave, shards, strict=True) if seat == shard.primary]
    syncs = [{seat.host, shard.primary.host} for seat, shard in zip(wave, shards, strict=True) if seat != shard.primary]
    forks = Counter(
        one.host
        for seat, shard in zip(wave, shards, strict=True)
        if seat != shard.primary
        for one in (seat, shard.primary)
    )
    shared_hosts = [name for name in forks if sum(name in hosts for hosts in syncs) > 1]
    rules = {
        "a server restarts for nothing": not {*wave} <= fleet.outdated,
        "two members of a shard": len({shard.primary for shard in shards}) < len(wave),
        "two zones": len({seat.zone for seat in wave}) > 1,
        "too many hosts or pods": len({seat.name if seat.shard else seat.host for seat in wave}) > fleet.size,
        "a primary that could hand over": any(shard.successor for shard in voters),
        "no majority of voters is left": len(voters) > 1 and 2 * len(voters) >= len(fleet.shards),
        "several primaries, although no waves are allowed": len(voters) > 1 and fleet.size == 1,
        "a takeover is not alone": len(wave) > 1 and bool(fleet.alone & {*wave}),
        "a host lacks the memory for its forks": any(forks[name] * fleet.fork_need > FREE for name in shared_hosts),
    }
    return {rule for rule, is_broken in rules.items() if is_broken}


def crowded_shard_by_shard(fleet):
    """What is crowded at some time if the shards hand over in their order."""
    crowded = fleet.crowded()
    for shard in fleet.shards:
        if shard.successor and shard.primary in fleet.outdated:
            fleet = fleet.after(Failover(shard.successor, shard.primary))
            crowded |= fleet.crowded()
    return crowded


def flaws(fleet):
    found, excused, touched = set(), crowded_shard_by_shard(fleet), set()
    for turn in fleet.turns():
        seats = {turn.node} if isinstance(turn, Failover) else {*turn}
        if isinstance(turn, Failover):
            shard = fleet.shard_of(turn.node)
            if turn != Failover(shard.successor, shard.primary):
                found.add("another replica takes over")
            if fleet.outdated & {*shard.members} != {shard.primary}:
                found.add("a handover before its replicas have restarted, or for nothing")
        else:
            found |= flaws_of_wave(fleet, turn)
        if fleet.unlinked and not seats <= fleet.unlinked:
            found.add("a replica without a link waits")
        if len(seats) > 1 and all({*shard.members} <= fleet.outdated for shard in fleet.shards):
            found.add("the first server is not alone")
        is_untried = all(fleet.outdated & {*shard.members} for shard in fleet.shards)
        if fleet.size > 1 and is_untried and not fleet.unlinked:
            touched |= {fleet.shard_of(seat).members[0] for seat in seats}
        fleet = fleet.after(turn)
        found |= fleet.crowded() - excused
    if len(touched) > 1:
        found.add("a second shard before the first is done")
    if fleet.outdated:
        found.add("a server is left")
    return found


def waves_of(fleet):
    return [turn for turn in fleet.turns() if not isinstance(turn, Failover)]


@given(fleets())
@examples(400)
def test_no_turn_breaks_a_rule(fleet):
    assert flaws(fleet) == set()


@given(fleets())
@examples(60)
def test_a_new_plan_after_any_turn_is_the_rest_of_the_first(fleet):
    turns = fleet.turns()
    for done, turn in enumerate(turns, 1):
        fleet = fleet.after(turn)
        assert fleet.turns() == turns[done:]


@given(fleets(), st.data())
@examples(100)
def test_the_rules_hold_after_a_wave_that_was_only_partly_done(fleet, data):
    turns = fleet.turns()
    for turn in turns[: data.draw(st.integers(0, len(turns)))]:
        fleet = fleet.after(turn)
    for wave in waves_of(fleet)[:1]:
        fleet = fleet.after(wave[: data.draw(st.integers(0, len(wave)))])
    assert flaws(fleet) == set()


@pytest.mark.parametrize(
    ("hosts", "instances"), [*((n, 1) for n in range(6, 61, 6)), (3, 8), (9, 2), (12, 5), (150, 1)]
)
def test_a_third_of_three_zones_takes_eight_waves_at_any_size(hosts, instances):
    fleet = placed(hosts, instances, MaxUnavailable(percent=34).of(hosts))
    assert len(waves_of(fleet)) <= 8
    assert flaws(fleet) == set()


@pytest.mark.parametrize(("hosts", "instances"), [(3, 8), (6, 4), (12, 5)])
def test_one_host_at_a_time_takes_two_turns_for_each_and_one_for_the_first_server(hosts, instances):
    fleet = placed(hosts, instances)
    assert len(waves_of(fleet)) <= 2 * hosts + 1
    assert flaws(fleet) == set()


def test_one_host_at_a_time_restarts_a_former_primary_right_after_its_handover():
    turns = placed(24).turns()
    handovers = [(turn, turns[n + 1]) for n, turn in enumerate(turns) if isinstance(turn, Failover)]
    assert len(handovers) == 12
    assert all(wave == (handover.primary,) for handover, wave in handovers)


def by_zone(handovers, *_):
    return min(handovers, key=lambda handover: handover.primary.zone)


@pytest.mark.parametrize(
    ("module", "name", "bug", "flaw"),
    [
        (rolling, "next_handover", by_zone, "has half of the primaries"),
        (rolling, "_waiting_members", lambda *_: 0, "a second shard before the first is done"),
        (waves, "_have_room", lambda *_: True, "a host lacks the memory"),
        (waves, "host_or_pod", lambda seat: seat.zone, "too many hosts or pods"),
    ],
)
def test_the_judge_notices_a_bug(monkeypatch, module, name, bug, flaw):
    fleet = replace(placed(12, instances=2, size=3), fork_need=60)
    assert flaws(fleet) == set()
    monkeypatch.setattr(module, name, bug)
    assert flaw in str(flaws(fleet))
