"""What every implementation of a port must do: those of real runs, and those in memory that other tests go by.

How servers answer over `Transport` has files of its own: `test_server_behavior.py`, `test_server_replies.py`,
`test_error_replies.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.contract.conftest import MakeBench
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.lock import FakeLock
from tests.kit.fake_cluster.shell import FakeShell
from tests.kit.kubernetes.api_server import ApiServer, api_server

from shardwright.adapters import run_metadata
from shardwright.adapters.clock import RealClock
from shardwright.errors import ObservationError, PlanError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.control import lock as host_lock
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.lock import ClusterLock
from shardwright.platforms.hosts.control.ssh_connections import SshConnections
from shardwright.platforms.hosts.seats import HostAddresses
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.pods.look_pods import Places
from shardwright.platforms.kubernetes.control.records import lease
from shardwright.platforms.kubernetes.control.records.lease import LeaseLock
from shardwright.ports import Addresses, Clock, Lock, Shell
from shardwright.spec.model import ClusterSpec, EngineChoice, HostSpec, Product

HOST = HostSpec("h1", "127.0.0.1", (6379,), connect="@local")


class Locks:
    """Makes locks of one kind. `by(run, cluster)` is the one that a run takes to change a cluster."""

    def __init__(self, kind: str, patch: pytest.MonkeyPatch, names: str, api: ApiServer) -> None:
        self._kind, self._patch, self._names = kind, patch, names
        self._clusters = {"cache": FakeCluster(0), "other": FakeCluster(0)}
        self._api = Api(api.login, "", RealClock())

    def by(self, run: str, cluster: str = "cache") -> Lock:
        self._patch.setattr(run_metadata, "actor", lambda: run)
        if self._kind == "memory":
            return FakeLock(self._clusters[cluster], run)
        if self._kind == "lease":
            return LeaseLock(self._api, RealClock(), cluster)
        return ClusterLock(
            ClusterSpec(f"{cluster}-{self._names}", EngineChoice(Product.VALKEY), 3, 0, (HOST,)), SshConnections()
        )


@pytest.fixture(params=["memory", "lease", "host"])
def locks(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Locks]:
    """On a host with one try, and lock files in a directory of the test's own (root's are in /run, and go)."""
    monkeypatch.setattr(host_lock, "_TRIES", 1)
    monkeypatch.setattr(lease, "RENEW_SECONDS", 0.05)
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    with api_server() as api:
        yield Locks(request.param, monkeypatch, tmp_path.name, api)
    for left in Path("/run").glob(f"shardwright-deploy-*{tmp_path.name}.lock"):
        left.unlink()


def test_a_cluster_is_locked_by_one_run_until_that_gives_the_lock_back(locks: Locks) -> None:
    with ExitStack() as over:

        def taken(lock: Lock) -> Lock:
            over.callback(lock.release)
            assert lock.take() == ()
            lock.require()
            return lock

        first = taken(locks.by("ann"))
        second = locks.by("bob")
        with pytest.raises(PlanError, match="ann") as refused:
            second.take()
        assert refused.value.code == "locked"
        second.release()
        first.require()
        taken(locks.by("bob", "other"))
        first.release()
        taken(locks.by("bob"))


@pytest.mark.parametrize("clock", [RealClock(), VirtualClock()], ids=["real", "memory"])
def test_a_clock_advances_by_at_least_the_sleep(clock: Clock) -> None:
    before = clock.now()
    clock.sleep(0.01)
    assert clock.now() >= before + 0.01


SEAT = Seat("h1:6379", "h1")
ADDRESSES: dict[str, Callable[[], Addresses]] = {
    "memory": lambda: FakeCluster([SEAT]),
    "hosts": lambda: HostAddresses(ClusterSpec("c", EngineChoice(Product.VALKEY), 3, 0, (HOST,))),
    "pods": lambda: Places(endpoints={SEAT.name: Endpoint("10.0.0.1", 6379, 16379)}),
}


@pytest.mark.parametrize("kind", ADDRESSES)
def test_a_seat_has_an_address_and_an_unknown_one_is_named(kind: str) -> None:
    addresses = ADDRESSES[kind]()
    assert addresses.endpoint(SEAT).port == 6379
    with pytest.raises(ObservationError, match="h9:6379") as raised:
        addresses.endpoint(Seat("h9:6379", "h9"))
    assert raised.value.code == "address-unknown"


@pytest.mark.parametrize("shell", [HostShell(SshConnections(), {"h1"}), FakeShell({})], ids=["real", "memory"])
def test_no_script_runs_on_an_excluded_host(shell: Shell) -> None:
    for run in (shell.read, shell.change):
        with pytest.raises(ObservationError, match="h1") as raised:
            run(HOST, "true", seconds=5)
        assert raised.value.code == "host-left-out"


def test_only_the_named_servers_restart_and_they_keep_their_identity(bench: MakeBench) -> None:
    b = bench(2)
    supervisor = b.supervisor()
    before = [b.info(i, "server")["process_id"] for i in (0, 1)]
    assert [str(supervisor.started()[seat].pid) for seat in b.seats] == before
    assert supervisor.restart(b.seats[:1]) == {}
    b.until(lambda: b.text(0, "CLUSTER MYID") == b.ids[0], "it is back, and who it was")
    after = [b.info(i, "server")["process_id"] for i in (0, 1)]
    assert (after[0] != before[0], after[1]) == (True, before[1])
    assert [str(supervisor.started()[seat].pid) for seat in b.seats] == after
