"""Real client libraries judge the roles `app` and `readonly`, in both modes, with and without TLS.

They get only what `connect` prints. Many of them hide a refused command, so each server's ACL LOG must stay empty, too.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from functools import cache

import pytest
import redis
from tests.kit.clients import IN_EVERY_RUN, LIBRARIES, program
from tests.kit.projects.environments import CANARY, NEXT
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.waiting import wait_for

pytestmark = pytest.mark.engine

USERS = """\
users:
  shop: {role: app, password: {env: NEXT_PASSWORD}}
  reports: {role: readonly, password: {file: reports.secret}}
  jobs: {role: app, password: {file: jobs.secret}, keys: ["jobs:*"]}
"""
KEYS = ("a", "b", "c")
"""One for each of three shards."""


class Deployment:
    """A deployment with `USERS`."""

    def __init__(self, local: Local, mode: str, tls: bool) -> None:
        self.local, self.tls = local, tls
        spec = local.spec(f"{USERS}mode: {mode}\n{'tls: true' * tls}")
        self.servers, self.sentinels = local.ports, []
        if mode == "sentinel":
            self.servers = local.ports[:3]
            self.sentinels = [port + 20_000 for port in self.servers]
            spec = spec.replace("shards: 3\nreplicas: 1\n", "").replace("bus_offset: 10\n", "")
            spec = spec.replace(str(local.ports), str(self.servers))
        local.write(spec)
        for user in ("reports", "jobs"):
            (local.directory / f"{user}.secret").touch(0o600)
            (local.directory / f"{user}.secret").write_text(f"{CANARY} of {user}", encoding="utf-8")
        self.connect = cache(self._connect)

    def _connect(self, user: str) -> str:
        printed = self.local.shardwright("connect", ".", "--json", "--password", "--user", user)
        assert printed.code == 0, printed
        return printed.out

    def at(self, port: int) -> redis.Redis:
        """An administrator's client."""
        ca = str(self.local.directory / "tls/ca.crt") if self.tls else None
        return redis.Redis("127.0.0.1", port, password=CANARY, ssl=self.tls, ssl_ca_certs=ca, decode_responses=True)

    def warnings(self, verb: str) -> dict[tuple[str, str], str]:
        """The hints of the warnings that a verb prints, by code and subject. The verb must succeed."""
        result = self.local.shardwright(verb, ".")
        assert result.code == 0, result
        report = json.loads((self.local.directory / "reports/latest.json").read_text())
        warnings = [finding for finding in report["findings"] if finding["severity"] == "warning"]
        assert all(f"[{warning['code']}]" in result.out for warning in warnings), result
        return {(warning["code"], warning["subject"]): warning["hint"] for warning in warnings}

    def run(self, command: list[str], user: str, verb: str) -> list[str]:
        """The values that a program prints."""
        done = subprocess.run(
            [*command, verb, *KEYS],
            input=self.connect(user),
            cwd=self.local.directory,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, (done.stderr[-2000:], self.refused())
        return done.stdout.split()

    def refused(self) -> set[tuple[str, str, str]]:
        """The entries of all ACL logs: where, who and what."""
        kinds = {**dict.fromkeys(self.servers, "server"), **dict.fromkeys(self.sentinels, "Sentinel")}
        return {
            (kind, row["username"], row["object"]) for port, kind in kinds.items() for row in self.at(port).acl_log(99)
        }

    def await_replicas(self) -> None:
        """Wait until the replicas have all writes so far."""
        for port in self.servers:
            info = self.at(port).info("replication")
            if info["role"] == "slave":
                offset = self.at(info["master_port"]).info("replication")["master_repl_offset"]
                wait_for(lambda: self.at(port).info("replication")["slave_repl_offset"] >= offset)  # noqa: B023


SHAPES = [
    pytest.param(("cluster", False), id="cluster"),
    pytest.param(("sentinel", False), id="sentinel", marks=pytest.mark.long),
    pytest.param(("cluster", True), id="cluster-tls", marks=pytest.mark.long),
    pytest.param(("sentinel", True), id="sentinel-tls"),
]
without_tls = pytest.mark.parametrize("deployed", SHAPES[:2], indirect=True)


@pytest.fixture(scope="module", params=SHAPES)
def deployed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    with claimed(tmp_path_factory.mktemp("clients")) as local:
        deployment = Deployment(local, *request.param)
        result = local.run()
        assert result.code == 0, result
        yield deployment


@pytest.mark.timeout(1200)  # the first run installs the library
@pytest.mark.parametrize(
    "library", [pytest.param(name, marks=[pytest.mark.long] * (name not in IN_EVERY_RUN)) for name in LIBRARIES]
)
@pytest.mark.sampled(0, always=["cluster-redis-py", "cluster-ioredis"])
@pytest.mark.covers("`connect`")
def test_a_library_works_with_its_defaults_and_no_command_is_refused(deployed: Deployment, library: str) -> None:
    command = program(library)
    for port in (*deployed.servers, *deployed.sentinels):
        deployed.at(port).acl_log_reset()
    values = [library] * len(KEYS)
    assert deployed.run(command, "shop", "write") == values
    deployed.await_replicas()
    assert deployed.run(command, "reports", "read") == values
    assert deployed.run(command, "reports", "replica") == values
    assert deployed.refused() == set()


@pytest.mark.long
@without_tls
def test_verify_and_drift_warn_of_an_attached_monitor(deployed: Deployment) -> None:
    port = deployed.servers[1]
    warning = ("monitor-attached", f"here:{port}")
    with deployed.at(port).monitor():
        assert warning in deployed.warnings("drift")
        hint = deployed.warnings("verify")[warning]
        assert deployed.at(port).execute_command(*hint.rpartition(": ")[2].split()) == 1
        assert not [client for client in deployed.at(port).client_list() if "O" in client["flags"]]


@pytest.mark.long
@without_tls
def test_a_deploy_gives_narrower_rules_and_those_that_0_2_0_lacked_without_a_restart(deployed: Deployment) -> None:
    local, ports = deployed.local, (*deployed.servers, *deployed.sentinels)
    codes = ["user-changes-functions", *["user-steers-sentinels"] * bool(deployed.sentinels)]
    hints = deployed.warnings("verify")
    assert [code for code, subject in sorted(hints) if subject == "jobs"] == codes
    assert not [code for code, subject in hints if subject == "reports" or code == "monitor-attached"]
    fields = [re.findall(r"\w+: \[.*?\]", hints[code, "jobs"])[0] for code in codes]
    spec = (local.directory / "cluster.yml").read_text()
    local.write(spec.replace('keys: ["jobs:*"]', ", ".join(['keys: ["jobs:*"]', *fields])))
    for port in deployed.servers:
        deployed.at(port).execute_command("ACL SETUSER shop -role")
    for port in deployed.sentinels:
        deployed.at(port).execute_command("ACL SETUSER shop -@connection +ping +client|setname")
    before = [deployed.at(port).info()["run_id"] for port in ports]

    assert not [code for code, subject in deployed.warnings("deploy") if subject == "jobs"]
    assert [deployed.at(port).info()["run_id"] for port in ports] == before
    for port in ports:
        with redis.Redis("127.0.0.1", port, username="shop", password=NEXT) as shop:
            assert shop.execute_command("ROLE")
            assert shop.execute_command("CLIENT TRACKING OFF")
    with redis.Redis("127.0.0.1", ports[0], username="jobs", password=f"{CANARY} of jobs") as jobs:
        for command in ["FUNCTION FLUSH", "PUBLISH __sentinel__:hello text"][: len(codes)]:
            with pytest.raises(redis.exceptions.NoPermissionError):
                jobs.execute_command(*command.split())
