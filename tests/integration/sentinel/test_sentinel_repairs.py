"""A deploy to real servers and Sentinels converges from broken states, and after it was killed at any effect."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import redis
from tests.integration.sentinel.forming import assert_whole, form
from tests.kit.engines.releases import release_cases, releases
from tests.kit.fake_cluster.transport import Killed
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, NEXT, PASSWORD, Machine, machine_in
from tests.kit.ports import block
from tests.kit.projects.environments import logs_in
from tests.kit.repeating import repeating
from tests.kit.traffic.writer import writing
from tests.kit.waiting import await_files, wait_for

from shardwright.adapters.clock import RealClock
from shardwright.errors import ApplyError, PlanError
from shardwright.model.new_processes import NewProcesses
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.ports import Answer, Command, Transport

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(400)]
both = releases("valkey-9.1", "redis-7.0")


@pytest.fixture
def machine(tmp_path: Path, binary: Path) -> Iterator[Machine]:
    with machine_in(tmp_path, binary) as made:
        made.start()
        yield made


@pytest.mark.long
@releases("valkey-9.1")
def test_a_deadlock_without_a_primary_is_ended(machine: Machine) -> None:
    form(machine)
    for port in machine.ports:
        machine.at(port).config_set("replica-priority", 0)  # so the Sentinels can't end it
    machine.at(machine.primary()).replicaof("127.0.0.1", machine.ports[-1] + 1)
    assert " the primary\n" in machine.deploy()["steps"]
    assert_whole(machine)


@pytest.mark.long
@releases("valkey-9.1")
def test_a_new_server_takes_the_place_of_the_primary_only_if_that_is_down(machine: Machine) -> None:
    form(machine)
    primary = machine.primary()
    with block(1) as new_ports:
        machine.ports = sorted({*machine.ports, *new_ports} - {primary})
        mode = machine.environment.mode
        seats = (*mode.topology.all_servers, *mode.topology.all_sentinels)
        new = NewProcesses([seat.name for seat in seats if f":{new_ports[0]}" in seat.name])
        with machine.context() as given:
            context = replace(given, supervisor=None)
            with pytest.raises(PlanError, match="primary-foreign"):
                mode.preview_plan(context, new)
            machine.kill(primary)
            assert mode.preview_plan(context, new).made.hazards == ()


@releases("redis-7.0", long=("valkey-9.1",))
def test_a_sentinel_that_names_another_primary_is_corrected(machine: Machine) -> None:
    form(machine)
    stray = machine.at(machine.sentinel_ports[1])
    stray.sentinel_remove("cache")
    stray.sentinel_monitor("cache", "127.0.0.1", machine.ports[2], 2)
    stray.sentinel_set("cache", "auth-pass", PASSWORD)
    assert machine.deploy()["steps"].count("stop watching") == 1
    assert machine.primary() == machine.ports[0]
    assert_whole(machine)


@releases("valkey-9.1")
def test_of_two_writable_servers_the_user_names_one(machine: Machine) -> None:
    first, second, _ = machine.ports
    for port, word in ((first, "no"), (second, "yes")):
        machine.at(port).config_set("min-replicas-to-write", 0)
        machine.at(port).set("kept", word)
    with pytest.raises(PlanError, match=rf"here:{second} accepts writes \(1 key, offset \d+, 1 write since"):
        machine.deploy()
    with pytest.raises(PlanError, match=f"discards-writes: writes that here:{first} has"):
        machine.deploy(f"here:{second}")
    assert machine.at(first).get("kept") == "no"
    machine.deploy(f"here:{second}", ["discards-writes", "refuses-writes"])
    assert_whole(machine)


@releases("valkey-9.1", long=("redis-7.0",))
def test_the_user_keeps_the_side_that_the_sentinels_do_not_name(machine: Machine) -> None:
    first, second, stray = machine.ports
    machine.at(second).replicaof("127.0.0.1", first)
    wait_for(lambda: machine.at(first).info().get("slave0", {}).get("state") == "online", limit=FAILOVER_LIMIT)
    for port, word in ((first, "no"), (stray, "yes")):
        machine.at(port).config_set("min-replicas-to-write", 0)
        machine.at(port).set("kept", word)
    for port in machine.sentinel_ports:
        machine.at(port).sentinel_monitor("cache", "127.0.0.1", first, 2)
        machine.at(port).sentinel_set("cache", "auth-pass", PASSWORD)
    with pytest.raises(PlanError, match=f"instead: shardwright apply .* --primary here:{stray}"):
        machine.deploy()
    with pytest.raises(PlanError, match=f"overwrites-primary: Sentinels or replicas follow here:{first}"):
        machine.deploy(f"here:{stray}", ["discards-writes", "refuses-writes"])
    assert machine.at(first).get("kept") == "no"
    machine.deploy(f"here:{stray}", ["discards-writes", "refuses-writes", "overwrites-primary"])
    assert machine.primary() == stray
    assert_whole(machine)


@releases("valkey-9.1")
def test_only_the_steps_of_a_saved_plan_run(machine: Machine) -> None:
    machine.security = "{password: {env: PASSWORD}, retired: {env: NEXT}}"
    form(machine)
    mode, sentinel = machine.environment.mode, machine.at(machine.sentinel_ports[0])
    sentinel.sentinel_set("cache", "parallel-syncs", 2)
    with machine.context() as context:
        preview = mode.preview_plan(context)
    steps = tuple(map(str, preview.made.steps))
    saved = SavedPlan("ha", "", "", "", "", preview.made.fingerprint, preview.basis, steps)

    def admit_the_retired_password(event: ProgressEvent) -> None:
        if event.moment is Moment.FINISHED:  # after the plan was checked
            sentinel.execute_command("ACL", "SETUSER", "default", f">{NEXT}")

    with machine.context() as context:
        result = mode.deploy(replace(context, progress=admit_the_retired_password), extra_findings=(), saved_plan=saved)
    assert result.steps == steps != ()
    assert logs_in("127.0.0.1", machine.sentinel_ports[0], NEXT)
    assert "password-retired" in {finding.code for finding in result.report.findings}


@releases("valkey-9.1", long=("redis-7.0",))
def test_all_restart_with_new_addresses(machine: Machine) -> None:
    form(machine)
    await_files(*map(machine.at, machine.ports))
    for port in [*machine.running]:
        machine.kill(port)
    machine.address = "127.0.0.2"
    machine.start()
    machine.deploy(allowed=["discards-writes"])
    assert_whole(machine)


@pytest.mark.long
@releases("redis-7.0", long=("valkey-9.1",))
def test_a_sentinel_with_a_wrong_password_is_corrected(machine: Machine) -> None:
    form(machine)
    stray = machine.at(machine.sentinel_ports[1])
    stray.sentinel_set("cache", "auth-pass", "wrong")
    wait_for(lambda: stray.sentinel_master("cache")["is_sdown"], limit=FAILOVER_LIMIT)
    machine.deploy()
    assert stray.sentinel_master("cache")["flags"] == "master"
    assert_whole(machine)


@pytest.mark.long
@releases("redis-7.0")
def test_a_primary_that_does_not_pause_writes_is_not_replaced(machine: Machine) -> None:
    form(machine)
    old = machine.primary()
    machine.at(old).execute_command("ACL", "SETUSER", "default", "-client|pause")
    with pytest.raises(ApplyError, match="did not pause writes: NOPERM"):
        machine.deploy(f"here:{machine.ports[1]}")
    assert machine.primary() == old


@releases("valkey-9.1")
def test_the_last_linked_replica_restarts_only_when_another_one_has_a_copy(machine: Machine) -> None:
    form(machine)
    primary, syncing, outdated = machine.ports
    machine.running[outdated].binary = Path("an older one")
    machine.at(primary).config_set("rdb-key-save-delay", 1_000_000)
    machine.at(primary).mset(dict.fromkeys("abcdef", 1))
    machine.at(syncing).replicaof("NO", "ONE")
    machine.at(syncing).replicaof(machine.address, primary)
    wait_for(lambda: machine.at(primary).info()["rdb_bgsave_in_progress"], limit=FAILOVER_LIMIT)
    machine.at(primary).config_set("rdb-key-save-delay", 0)  # the running fork keeps it
    with writing(machine.sentinel_ports, PASSWORD, name="cache") as told:
        assert f"restart here:{outdated}" in machine.deploy()["steps"]
    assert told.failed == []


def let_primary_leave(machine: Machine) -> None:
    form(machine)
    old, *others = machine.ports
    machine.ports = [*others, others[-1] + 1]
    machine.leaving = (old,)
    machine.start()


@pytest.mark.long
@releases("valkey-9.1", "redis-7.0")
def test_the_host_of_the_primary_is_replaced_under_a_writer(machine: Machine) -> None:
    old = machine.at(machine.ports[0])
    let_primary_leave(machine)
    with writing(machine.sentinel_ports, PASSWORD, name="cache") as told:
        machine.deploy()
    assert machine.at(machine.primary()).mget([*told.acknowledged]) == [*told.acknowledged.values()]
    assert_whole(machine)
    assert old.get("kept") == "yes"
    with pytest.raises(Exception, match="NOREPLICAS"):
        old.set("kept", "no")
    machine.ports, machine.leaving = [*machine.leaving, *machine.ports[:2]], (machine.ports[2],)
    machine.start()  # the old host's Sentinel
    old.publish("news", "this raises its offset")
    old.config_set("min-replicas-to-write", 0)
    with pytest.raises(Exception, match="discards-writes"):
        machine.deploy()
    old.config_set("min-replicas-to-write", 1)
    machine.deploy()  # the old host can come back
    assert_whole(machine)


@pytest.mark.long
@releases("valkey-9.1")
def test_no_reader_stays_on_a_server_that_has_left(machine: Machine) -> None:
    form(machine)
    old = machine.ports[-1]
    machine.ports, machine.leaving = [*machine.ports[:-1], old + 1], (old,)
    machine.start()
    reader, sentinels = machine.at(old), [machine.at(port) for port in machine.sentinel_ports]
    connections = []

    def connect_while_it_is_offered() -> None:
        with suppress(redis.RedisError):
            if any(one["port"] == old for sentinel in sentinels for one in sentinel.sentinel_slaves("cache")):
                connections.append(reader.client_id())

    with repeating(connect_while_it_is_offered, pause=0.05, limit=60):
        machine.deploy()
    assert len(set(connections)) > 1
    assert not {int(client["id"]) for client in machine.at(old).client_list()} & set(connections)


@pytest.mark.long
@releases("valkey-9.1")
def test_a_released_server_that_a_sentinel_has_attached_again_can_stay(machine: Machine) -> None:
    form(machine)
    primary, replica = machine.at(machine.ports[0]), machine.at(machine.ports[2])
    replica.config_set("replica-announce-ip", ".leaving")
    replica.client_kill_filter(_type="master")
    wait_for(lambda: ".leaving" in str(primary.info("replication")), limit=FAILOVER_LIMIT)
    machine.at(machine.sentinel_ports[0]).sentinel_reset("cache")
    machine.deploy()
    assert ".leaving" not in str(primary.info("replication"))
    assert_whole(machine)


@dataclass
class Reattaching:
    """A transport after whose first release of a server it is a replica again, as if a Sentinel had just looked at it."""

    inner: Transport
    machine: Machine
    released: list[Seat]

    def __getattr__(self, name: str) -> object:
        return getattr(self.inner, name)

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> Mapping[Seat, Answer]:
        answers = self.inner.ask(requests, timeout=timeout)
        for seat, batch in requests.items():
            if seat.leaving and ("REPLICAOF", "NO", "ONE") in batch and not self.released:
                self.released.append(seat)
                self.machine.at(self.machine.leaving[0]).replicaof(self.machine.address, self.machine.primary())
        return answers


@releases(long=("valkey-9.1",))
def test_a_leaving_server_that_is_attached_again_at_once_is_released_again(machine: Machine) -> None:
    let_primary_leave(machine)
    released: list[Seat] = []
    machine.wrap = lambda transport: Reattaching(transport, machine, released)
    machine.deploy()
    assert released
    assert machine.at(machine.leaving[0]).role()[0] == "master"
    assert_whole(machine)


@pytest.mark.long
@releases("valkey-9.1")
def test_a_server_that_was_released_twice_returns_without_a_consent(machine: Machine) -> None:
    let_primary_leave(machine)
    machine.deploy()
    released, primary = machine.at(machine.leaving[0]), machine.primary()
    machine.at(primary).config_set("rdb-key-save-delay", 5_000_000)  # so the run finds the copy unfinished
    released.publish("greetings", "raise the offset")
    released.replicaof(machine.address, primary)
    assert "detach" in machine.deploy()["steps"]
    assert released.role()[0] == "master"

    machine.ports, machine.leaving = [*machine.ports, *machine.leaving], ()
    machine.more += "\nreplicas: 3"
    machine.start()
    with machine.context() as context:
        assert machine.environment.mode.preview_plan(context).made.hazards == ()


@dataclass
class Dying:
    """A transport whose run dies at `moment`: 0 is before the first effect, 1 after it, 2 before the second.

    An effect is a batch of commands that changes one server or Sentinel. A dead run sends nothing, even to clean up.
    """

    inner: Transport
    moment: int
    passed: list[Seat]

    def __getattr__(self, name: str) -> object:
        return getattr(self.inner, name)

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        answers = {}
        for seat, batch in requests.items():
            effect = [seat] if any(CHANGING & {*command[:2]} and command[0] != "SET" for command in batch) else []
            self._reach(effect)
            answers |= self.inner.ask({seat: batch}, timeout=timeout)
            self._reach(effect)
        return answers

    def _reach(self, effect: list[Seat]) -> None:
        self.passed += effect
        if len(self.passed) > self.moment:
            raise Killed


CHANGING = {"REPLICAOF", "MONITOR", "SET", "SETUSER", "RESET", "REMOVE", "FAILOVER", "PAUSE", "UNPAUSE"}


def hold_a_key(machine: Machine) -> None:
    with machine.at(machine.ports[1]) as server:
        server.config_set("min-replicas-to-write", 0)
        server.set("kept", "yes")
        server.config_set("min-replicas-to-write", 1)


def change_password(machine: Machine) -> None:
    form(machine)
    machine.security, machine.password = "{password: {env: NEXT}, retired: {env: PASSWORD}}", NEXT


def kill_and_finish(machine: Machine, moment: int) -> bool:
    """Kill one deploy, and check that the next one finishes. Returns False if the first ended before `moment`."""
    passed: list[Seat] = []
    machine.wrap = lambda transport: Dying(transport, moment, passed)
    with suppress(Killed):
        machine.deploy()
    machine.wrap = lambda transport: transport
    machine.deploy()
    assert_whole(machine)
    return len(passed) > moment


def kill_at(moments: Sequence[int], prepare: Callable[[Machine], None], directory: Path, binary: Path) -> list[bool]:
    """One deployment for each moment, side by side: most of their time is spent waiting."""

    def one(moment: int) -> bool:
        (directory / str(moment)).mkdir()
        with machine_in(directory / str(moment), binary) as machine:
            machine.more = machine.more.replace("down_after: 2", "down_after: 10")
            machine.start()
            prepare(machine)
            return kill_and_finish(machine, moment)

    with ThreadPoolExecutor(len(moments)) as pool:
        return [*pool.map(one, moments)]


@releases("valkey-9.1")
def test_three_killed_deploys_are_finished(tmp_path: Path, binary: Path) -> None:
    assert all(kill_at(random.Random(7).sample(range(10), 3), hold_a_key, tmp_path, binary))


@pytest.mark.long
@pytest.mark.timeout(1500)
@release_cases(
    "prepare",
    ("valkey-9.1", hold_a_key),
    ("valkey-9.1", let_primary_leave),
    ("redis-7.0", let_primary_leave),
    ("redis-7.0", change_password),
)
def test_a_deploy_that_is_killed_before_or_after_any_effect_is_finished(
    prepare: Callable[[Machine], None], tmp_path: Path, binary: Path
) -> None:
    killed: list[bool] = []
    while all(killed):
        killed += kill_at(range(len(killed), len(killed) + 3), prepare, tmp_path, binary)
    print(f"\nkilled at {sum(killed)} moments")
    assert sum(killed) >= 10


@releases("valkey-9.1")
def test_the_wait_for_a_copy_ends_early_if_a_server_has_died(machine):
    class Skipping(RealClock):
        """Once the server is dead, each pause counts as 30 s."""

        skipped = 0

        def now(self):
            return super().now() + self.skipped

        def sleep(self, seconds):
            self.skipped += 30 * (machine.ports[2] not in machine.running)
            super().sleep(seconds)

    def kill(event):
        if event.phase == "copy the primary" and machine.ports[2] in machine.running:
            machine.kill(machine.ports[2])

    clock = Skipping()
    with machine.context() as context, pytest.raises(ApplyError, match="nothing listens on that port"):
        machine.environment.mode.deploy(
            replace(context, clock=clock, progress=kill), extra_findings=(), saved_plan=None
        )
    assert 0 < clock.skipped < 600
