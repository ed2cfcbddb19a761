"""Clusters that somebody else made, with a cli or by hand, are adopted: nothing is touched, and nothing is to be done."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.engines.releases import NAMES, oldest_redis, releases
from tests.kit.loopback.adopting import KEPT, PASSWORD, VARIABLE, adopt, commands_since, made_by_hand, settled
from tests.kit.loopback.clusters import Lab, client, fail_over, lab, shape
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.adapters.undeclared_seats import AnnouncedAddresses
from shardwright.app.adopt.adopted_spec import with_seats
from shardwright.app.adopt.cluster import first_plan
from shardwright.app.environment import topology_of
from shardwright.frontends.cli import main
from shardwright.modes.cluster.control.observation.discover import discover
from shardwright.modes.cluster.control.proof import verify_only
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.spec.load import load

pytestmark = [pytest.mark.engine, pytest.mark.independent]

READS = {
    "acl|list",
    "acl|cat",
    "client|info",
    "client|list",
    "command|info",
    "role",
    "cluster|myid",
    "cluster|info",
    "cluster|nodes",
    "info",
    "config|get",
    "auth",
    "pubsub|channels",
    "module|list",
}
OTHERS = {"replconf", "ping", "psync", "config|resetstat", "client|setinfo", "cluster|countkeysinslot"}
"""What the servers say to each other, what the tests' own client says."""


def cli() -> str | None:
    """A cli of this machine, whichever; they all make clusters of either product."""
    named = [p for p in os.environ.get("SHARDWRIGHT_TEST_CLI", "").split(":") if p]
    return next((p for p in [*named, shutil.which("redis-cli"), shutil.which("valkey-cli")] if p), None)


def made_by_cli(made: Lab, replicas: int = 1) -> None:
    """As most clusters are made."""
    program = cli()
    if program is None:
        pytest.skip("neither redis-cli nor valkey-cli here")
    nodes = [f"127.0.0.1:{port}" for port in made.ports]
    words = [program, "--no-auth-warning", "--cluster", "create", *nodes, "--cluster-replicas", str(replicas)]
    secret = {"REDISCLI_AUTH": made.password} if made.password else {}
    done = subprocess.run(
        [*words, "--cluster-yes"],
        env={**os.environ, **secret},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert "[OK] All 16384 slots covered" in done.stdout, done.stdout + done.stderr
    settled(made, len(made.ports) // (1 + replicas))


def assert_nothing_to_do(made: Lab, directory: Path) -> None:
    """By the written file, as every later command reads it."""
    env = {VARIABLE: made.password} if made.password else {}
    spec = load(directory / "taken" / "cluster.yml", env)
    places = AnnouncedAddresses()
    transport, door = RespTransport(places, spec.security.login), places.seat_at("127.0.0.1", made.ports[0], 0)
    found = discover(transport, made.context().clock, door, places.seat_at, spec.security.password)
    transport.close()
    plan = first_plan(spec)
    assert plan.empty, [str(step) for step in plan.steps]
    report = verify_only(
        keep_observed_shards(topology_of(spec), with_seats(spec, found.observation)), made.context()
    ).report
    assert report.healthy, report.findings
    assert (directory / "taken" / "inventory.py").is_file()


@pytest.fixture(params=["open", "password"])
def password(request: pytest.FixtureRequest) -> str | None:
    return PASSWORD if request.param == "password" else None


@pytest.fixture
def quiet() -> Callable[[Lab], None]:
    def reset(made: Lab) -> None:
        for n in range(len(made.ports)):
            made[n].config_resetstat()

    return reset


@oldest_redis
@pytest.mark.covers("`adopt`")
def test_a_cluster_made_by_redis_cli_is_adopted_without_changes(
    tmp_path: Path, binary: Path, password: str | None, quiet: Callable[[Lab], None]
) -> None:
    own = {**KEPT, "maxmemory": "64mb", "cluster-node-timeout": "5000"}
    with lab(tmp_path / "s", binary=binary, password=password, settings=own) as made:
        made_by_cli(made)
        before = shape(made), made[0].config_get("*")
        quiet(made)
        done = adopt(made, tmp_path)
        asked = commands_since(made)
        assert done.exit_code == 0, done.output
        assert "the first plan is empty" in done.output
        assert asked - READS - OTHERS == set()
        assert {"cluster|nodes", "config|get", "info"} <= asked
        assert (shape(made), made[0].config_get("*")) == before
        text = (tmp_path / "taken" / "cluster.yml").read_text()
        assert PASSWORD not in text + done.output
        spec = load(tmp_path / "taken" / "cluster.yml", {VARIABLE: PASSWORD})
        product = made[0].info("server")
        version = product.get("valkey_version", product["redis_version"])
        major, minor = version.split(".")[:2]
        assert spec.engine.version == f">={major}.{minor},<{major}.{int(minor) + 1}"
        assert dict(spec.settings) == {
            "maxmemory": str(64 * 2**20),
            "cluster-node-timeout": "5000",
            "cluster-allow-replica-migration": "yes",
            "repl-diskless-sync-delay": "0",
        }
        assert (spec.persistence.aof, spec.persistence.save) == (False, ((3600, 1),))
        assert_nothing_to_do(made, tmp_path)


@releases(NAMES[0], long=NAMES[1:])  # each has its own directives
def test_a_cluster_whose_primaries_failed_over_is_adopted_as_it_is(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path / "s", binary=binary, settings=KEPT) as made:
        made_by_hand(made, follows="120")
        for n in (3, 5):
            wait_for(lambda at=n: made[at].info("replication")["master_link_status"] == "up", "linked")  # type: ignore[misc]
            fail_over(made[n])
        settled(made, 3)
        done = adopt(made, tmp_path)
        assert done.exit_code == 0, done.output
        assert_nothing_to_do(made, tmp_path)


def test_uneven_replicas_and_an_existing_environment_are_refused(tmp_path: Path) -> None:
    with lab(tmp_path / "s", settings=KEPT) as made:
        made_by_hand(made, follows="011")
        done = adopt(made, tmp_path)
        assert done.exit_code == 4
        assert "[adopt-replicas-uneven]" in done.output
        assert f"127.0.0.1:{made.ports[2]} has 0 (none)" in done.output
        assert not (tmp_path / "taken").exists()
        ids = [made[n].execute_command("CLUSTER", "MYID") for n in range(6)]
        made[5].execute_command("CLUSTER", "REPLICATE", ids[2])
        settled(made, 3)
        assert adopt(made, tmp_path).exit_code == 0, "the way out that the message names"
        assert_nothing_to_do(made, tmp_path)
        again = adopt(made, tmp_path)
        assert (again.exit_code, "[environment-exists]" in again.output) == (2, True)
        assert adopt(made, tmp_path, "--force").exit_code == 0


def test_uneven_slots_and_a_dropped_setting_of_one_node_are_warnings(tmp_path: Path) -> None:
    with lab(tmp_path / "s", settings=KEPT) as made:
        made_by_hand(made, slots=("0 6383", "6384 10922", "10923 16383"))
        made[1].config_set("maxmemory", "1000000")
        assert adopt(made, tmp_path).exit_code == 4
        done = adopt(made, tmp_path, "--drop", "maxmemory")
        assert done.exit_code == 0, done.output
        assert "[adopt-slots-uneven]" in done.output
        assert f"h1:{made.ports[0]} (127.0.0.1:{made.ports[0]}) owns 6,384" in done.output
        assert f"1000000 on 127.0.0.1:{made.ports[1]}" in done.output
        assert "maxmemory" not in (tmp_path / "taken" / "cluster.yml").read_text()


def test_without_the_password_the_hint_names_the_option(tmp_path: Path) -> None:
    with lab(tmp_path / "s", 6, password=PASSWORD, settings=KEPT) as made:
        made.password = None
        done = adopt(made, tmp_path)
        assert done.exit_code == 3
        assert "[adopt-no-view]" in done.output
        assert "--password-env" in done.output


def test_a_password_from_a_file_and_replicas_with_another_one(tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text(PASSWORD + "\n")
    file.chmod(0o600)
    with lab(tmp_path / "s", password=PASSWORD, settings=KEPT) as made:
        made_by_hand(made)
        client(made.ports[3], PASSWORD).config_set("masterauth", "something else, old")
        words = ["adopt", f"127.0.0.1:{made.ports[0]}", "--name", "taken", "--directory", str(tmp_path)]
        done = CliRunner().invoke(main, [*words, "--password-file", str(file)])
        assert done.exit_code == 0, done.output
        assert (
            f"1 nodes have another password for replication (masterauth) than the one given: 127.0.0.1:{made.ports[3]}"
            in (done.output)
        )
        spec = load(tmp_path / "taken" / "cluster.yml", {})
        assert spec.security.password is not None
        assert spec.security.password.reveal() == PASSWORD


def test_a_silent_port_is_refused_and_a_server_without_cluster_mode_is_not(tmp_path: Path) -> None:
    words = ["--name", "taken", "--directory", str(tmp_path)]
    done = CliRunner().invoke(main, ["adopt", "127.0.0.1:1", *words])
    assert (done.exit_code, "[adopt-no-view]" in done.output) == (3, True), done.output
    done = CliRunner().invoke(main, ["adopt", "localhost", *words])
    assert (done.exit_code, "[adopt-address]" in done.output) == (2, True), done.output
    done = CliRunner().invoke(main, ["adopt", "redis-0.redis.shop.svc.cluster.local:6379", *words])
    assert (done.exit_code, "[adopt-pods]" in done.output) == (2, True), done.output
    with lab(tmp_path / "s", 6, settings={"cluster-enabled": "no"}) as made:
        done = CliRunner().invoke(main, ["adopt", f"127.0.0.1:{made.ports[0]}", *words])
        assert (done.exit_code, "taken: 1 server" in done.output) == (0, True), done.output
