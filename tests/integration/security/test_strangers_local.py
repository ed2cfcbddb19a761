"""Two deployments on hosts have one name, and one password or none. One of them gets an address of the other."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.hosts.strangers import await_refused_greetings, first_login
from tests.kit.ports import block
from tests.kit.processes import kill_working_in, working_in
from tests.kit.projects.environments import CANARY, NEXT, Environment, Result, logs_in
from tests.kit.waiting import wait_for
from tests.released.record import check_out

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]
long = pytest.mark.long

SPEC = """\
name: cache
engine: bundled
spread: none
ssh: {sudo: false}
service_manager: direct
user: ""
paths: {base: ./base}
"""
# No failover comes in time to save the replicas.
MODES = {
    "sentinel": "mode: sentinel\nsentinel: {down_after: 300}",
    "cluster": "shards: 3\nsettings: {cluster-node-timeout: 300000}",
}
PASSWORD, OPEN = "{password: {env: SHARDWRIGHT_PASSWORD}}", "{open: true}"
ADDRESS, LIMIT = "127.0.0.2", 120
STRANGER = "shardwright:member:stranger"


class Hosts(Environment):
    """Each server is a number: an index of `ports`."""

    def __init__(self, directory: Path, ports: range, mode: str, security: str) -> None:
        super().__init__(directory, "")
        self.ports, self.numbers = ports, [*range({"cluster": 6, "sentinel": 3, "standalone": 1}[mode])]
        self.host = "here"
        self.mode, self.security, self.variables = mode, security, {}

    def environ(self) -> dict[str, str]:
        return super().environ() | self.variables

    def place(self, number: int) -> tuple[str, int]:
        return ADDRESS, self.ports[number]

    def write_spec(self) -> None:
        ports = [self.ports[number] for number in self.numbers]
        host = f'{{name: {self.host}, address: {ADDRESS}, connect: "@local", ports: {ports}}}'
        replicas = 1 if self.mode == "cluster" else len(ports) - 1
        shape = f"{MODES[self.mode]}\nreplicas: {replicas}" if replicas else "mode: standalone"
        self.write(f"{SPEC}{shape}\nsecurity: {self.security}\nhosts: [{host}]\n")

    def command(self, verb: str, *options: str, code: int = 0) -> Result:
        self.write_spec()
        result = self.shardwright(verb, ".", *options)
        assert result.code == code, result
        return result

    def deploy_beside(self, own: Hosts) -> None:
        self.write_spec()
        while (self.mode, self.security) == ("sentinel", OPEN) and first_login(self.directory) == first_login(
            own.directory
        ):
            self.host += "e"
            self.write_spec()
        self.command("deploy")

    def at(self, number: int) -> redis.Redis:
        password = None if self.security == OPEN else CANARY
        once = Retry(NoBackoff(), 0)
        return redis.Redis(*self.place(number), password=password, decode_responses=True, retry=once)

    def sentinel(self, number: int) -> redis.Redis:
        return redis.Redis(ADDRESS, self.ports[number] + 20_000, decode_responses=True, retry=Retry(NoBackoff(), 0))

    def logins(self) -> set[str]:
        return {self.at(number).config_get("masteruser")["masteruser"] for number in self.numbers}

    def run_ids(self) -> list[str]:
        return [self.at(number).info()["run_id"] for number in self.numbers]

    def replica(self) -> int:
        return next(number for number in self.numbers if self.at(number).role()[0] == "slave")

    def lose(self, number: int) -> None:
        for port in (self.ports[number], self.ports[number] + 20_000):
            for directory in self.directory.glob(f"base/data/**/{port}"):
                kill_working_in(directory)

    def deploy_with_0_5_0(self) -> None:
        self.variables = {"PYTHONPATH": str(check_out("0.5.0", self.directory / "release").parent)}
        self.command("deploy")
        self.variables = {}


@pytest.fixture
def own(tmp_path: Path, mode: str, security: str) -> Iterator[Hosts]:
    with block(12) as ports:
        try:
            yield Hosts(tmp_path / "own", ports, mode, security)
        finally:
            kill_working_in(tmp_path)


@pytest.mark.parametrize(
    ("mode", "security"),
    [
        pytest.param("sentinel", PASSWORD, id="sentinel-password"),
        pytest.param("cluster", PASSWORD, id="cluster-password"),
        pytest.param("sentinel", OPEN, id="sentinel-open"),
        pytest.param("cluster", OPEN, id="cluster-open"),
    ],
)
@long
def test_no_replica_copies_a_stranger_at_its_primarys_address(own, tmp_path, mode, security):
    own.command("deploy")
    primary = 0
    replicas = [number for number in own.numbers if own.at(number).info().get("master_port") == own.ports[primary]]
    assert replicas
    if mode == "cluster":  # Valkey fails over as soon as another node answers on the bus
        own.at(replicas[0]).config_set("cluster-replica-no-failover", "yes")
    own.at(primary).set("own{b}", 1)  # in the first third of the slots
    wait_for(lambda: all(own.at(number).dbsize() for number in replicas), "replicas with the key", LIMIT)

    # Frozen, as if cut off, until the other deployment is complete.
    own.lose(primary)
    members = working_in(own.directory / "base")
    for pid in members:
        os.kill(pid, signal.SIGSTOP)
    other = Hosts(tmp_path / "other", own.ports, mode, security)
    other.numbers[1:] = [number + 6 for number in other.numbers[1:]]
    other.deploy_beside(own)
    stranger = other.at(primary)
    syncs = stranger.info()["sync_full"]
    for pid in members:
        os.kill(pid, signal.SIGCONT)

    def has_met() -> bool:
        refusals = sum(entry["count"] for entry in stranger.acl_log() if ":replication:" in entry["username"])
        return refusals >= 4 or stranger.info()["sync_full"] > syncs

    wait_for(has_met, "logins of the replicas", LIMIT)
    assert stranger.info()["sync_full"] == syncs
    users = stranger.acl_users()
    assert "another deployment answers at" in own.command("apply", code=4).err
    assert "a server of the deployment cache." in own.command("status", code=1).out
    assert stranger.acl_users() == users
    assert [own.at(number).keys() for number in replicas] == [["own{b}"]] * len(replicas)


@pytest.mark.parametrize(("mode", "security"), [("sentinel", OPEN)], ids=["open"])
class TestSentinelsWithoutAPassword:
    @long
    def test_they_leave_alone_a_deployment_at_their_former_primarys_address(self, own, tmp_path):
        """After a failover, their greetings have the higher epoch."""
        own.command("deploy")
        sentinels = [own.sentinel(1), own.sentinel(2)]
        for sentinel in sentinels:
            sentinel.execute_command("SENTINEL SET cache down-after-milliseconds 5000 failover-timeout 10000")
        own.lose(0)
        wait_for(lambda: all(one.sentinel_master("cache")["config-epoch"] for one in sentinels), "a failover", LIMIT)

        other = Hosts(tmp_path / "other", own.ports, "sentinel", OPEN)
        other.numbers = [0, 7, 8]
        other.deploy_beside(own)
        await_refused_greetings(other.at(0))
        await_refused_greetings(other.sentinel(0))
        assert other.at(0).role()[0] == "master"
        for view in (other.sentinel(number).sentinel_master("cache") for number in other.numbers):
            assert view["port"] == own.ports[0]
            assert view["num-other-sentinels"] == 2
        for sentinel in sentinels:
            assert {one["port"] - 20_000 for one in sentinel.sentinel_sentinels("cache")} < {*own.ports[:3]}

    @long
    def test_they_take_a_single_server_at_their_primarys_address_for_down(self, own, tmp_path):
        own.command("deploy")
        own.lose(0)
        other = Hosts(tmp_path / "other", own.ports, "standalone", OPEN)
        other.command("deploy")
        await_refused_greetings(other.at(0))
        sentinel = own.sentinel(1)
        assert sentinel.sentinel_master("cache")["runid"] != other.at(0).info()["run_id"]
        sentinel.sentinel_set("cache", "down-after-milliseconds", 3000)
        wait_for(lambda: sentinel.sentinel_master("cache")["is_sdown"], "a primary that counts as down", LIMIT)
        assert other.at(0).acl_getuser("default")["categories"] == ["+@all"]

    @long
    def test_at_its_start_one_forgets_a_primary_that_lacks_our_user_and_a_deploy_repairs_both(self, own):
        own.command("deploy")
        own.at(0).set("own", 1)
        own.at(0).acl_deluser(*own.logins())
        (directory,) = own.directory.glob(f"base/data/**/{own.ports[1] + 20_000}")
        kill_working_in(directory)
        service = own.directory / "base/prefix/cache/shardwright-service"
        subprocess.run([service, "start", directory.name], check=True, timeout=LIMIT)
        assert own.sentinel(1).sentinel_masters() == {}
        own.command("deploy")
        assert own.sentinel(1).sentinel_master("cache")["port"] == own.ports[0]
        assert own.at(1).get("own") == "1"

    @long
    def test_a_single_server_admits_its_first_ones_without_a_restart(self, own):
        own.numbers = [0]
        own.command("deploy")
        (before,) = own.run_ids()
        own.numbers = [0, 1, 2]
        own.command("deploy")
        assert own.sentinel(1).sentinel_master("cache")["runid"] == before
        assert own.command("deploy").changed_nothing


@long
@pytest.mark.parametrize("security", [PASSWORD, OPEN], ids=["password", "open"])
@pytest.mark.parametrize("mode", MODES)
def test_servers_of_0_5_0_get_their_users_without_a_restart_once_all_run(own):
    own.deploy_with_0_5_0()
    own.command("verify")
    own.lose(own.replica())
    own.command("deploy")
    assert own.logins() == {""}

    before = own.run_ids()
    own.command("deploy")
    (login,) = own.logins()
    assert login.startswith("shardwright:member:replication:cache.")
    assert own.run_ids() == before
    assert "user-" not in own.command("verify").out
    if (own.mode, own.security) == ("sentinel", OPEN):
        wait_for(lambda: STRANGER in {entry["username"] for entry in own.at(0).acl_log()}, "a Sentinel's login", LIMIT)
    own.lose(own.replica())
    own.command("deploy")
    assert own.logins() == {login}
    own.command("deploy")  # it restarts the servers that lack the watcher
    assert own.logins() == {login}
    assert own.command("deploy").changed_nothing


@long
@pytest.mark.parametrize("security", [OPEN], ids=["open"])
@pytest.mark.parametrize("mode", MODES)
def test_the_users_outlast_a_new_server_a_new_checkout_and_new_passwords(own):
    own.command("deploy")
    (login,) = own.logins()
    shutil.rmtree(own.directory / "reports")
    own.numbers.extend((6, 7))
    own.command("deploy")
    assert own.logins() == {login}

    own.security = "{password: {env: NEXT_PASSWORD}}"
    own.command("deploy")
    own.security = "{password: {env: SHARDWRIGHT_PASSWORD}, retired: {env: NEXT_PASSWORD}}"
    own.command("deploy")
    assert own.logins() == {login}
    for number in own.numbers:
        assert logs_in(*own.place(number), CANARY, login)
        assert not logs_in(*own.place(number), NEXT, login)
        assert not logs_in(*own.place(number), "shardwright:open", login)
        assert "on" not in own.at(number).acl_getuser(STRANGER)["flags"]
    assert own.command("apply").changed_nothing
