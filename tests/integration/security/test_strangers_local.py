"""Two deployments on hosts have one name, and one password or none. One of them gets an address of the other."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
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


class Hosts(Environment):
    """Each server is a number: an index of `ports`."""

    def __init__(self, directory: Path, ports: range, mode: str, security: str) -> None:
        super().__init__(directory, "")
        self.ports, self.numbers = ports, [*range(6 if mode == "cluster" else 3)]
        self.mode, self.security, self.variables = mode, security, {}

    def environ(self) -> dict[str, str]:
        return super().environ() | self.variables

    def place(self, number: int) -> tuple[str, int]:
        return ADDRESS, self.ports[number]

    def command(self, verb: str, *options: str, code: int = 0) -> Result:
        ports = [self.ports[number] for number in self.numbers]
        host = f'{{name: here, address: {ADDRESS}, connect: "@local", ports: {ports}}}'
        replicas = 1 if self.mode == "cluster" else len(ports) - 1
        self.write(f"{SPEC}{MODES[self.mode]}\nreplicas: {replicas}\nsecurity: {self.security}\nhosts: [{host}]\n")
        result = self.shardwright(verb, ".", *options)
        assert result.code == code, result
        return result

    def at(self, number: int) -> redis.Redis:
        password = None if self.security == OPEN else CANARY
        once = Retry(NoBackoff(), 0)
        return redis.Redis(*self.place(number), password=password, decode_responses=True, retry=once)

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
        pytest.param("sentinel", PASSWORD, id="sentinel-password", marks=long),
        pytest.param("cluster", PASSWORD, id="cluster-password", marks=long),
        pytest.param("sentinel", OPEN, id="sentinel-open", marks=long),
        pytest.param("cluster", OPEN, id="cluster-open"),
    ],
)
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
    other.command("deploy")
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
    assert stranger.acl_users() == users
    assert [own.at(number).keys() for number in replicas] == [["own{b}"]] * len(replicas)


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
    own.lose(own.replica())
    own.command("deploy")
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
    assert own.command("apply").changed_nothing
