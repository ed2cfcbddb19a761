"""The tables of commands and snapshot formats against a real server of each series that has a table of directives."""

from __future__ import annotations

import subprocess

import pytest
import redis
from tests.kit.engines.releases import RELEASES, release_or_skip
from tests.kit.loopback.servers import Servers
from tests.kit.ports import block

from shardwright.engines import Version, identify_binary, tables
from shardwright.engines.acl_roles import grants, names
from shardwright.engines.rules import check_rule
from shardwright.engines.snapshot_formats import format_in, format_of
from shardwright.server.replies import product_of

pytestmark = pytest.mark.engine
SERIES = [tuple(table.series.split()) for product in ("redis", "valkey") for table in tables(product)]
CASES = [pytest.param(one, id="-".join(one), marks=[pytest.mark.long] * (one not in RELEASES)) for one in SERIES]


@pytest.fixture(scope="module", params=CASES)
def server(request, tmp_path_factory):
    """The product, the version as INFO has it, the binary, and a client."""
    product, binary = request.param[0], release_or_skip(*request.param)
    with (
        block(1) as ports,
        Servers(tmp_path_factory.mktemp("server"), ports, binary=binary),
        redis.Redis(port=ports[0], decode_responses=True) as client,
    ):
        yield product, Version.parse(client.info("server")[f"{product}_version"]), binary, client


def takes(client, rule):
    try:
        return client.execute_command("ACL", "SETUSER", "trial", "reset", rule)
    except redis.ResponseError:
        return False


def test_the_server_is_recognised_by_its_binary_and_by_its_answer(server):
    product, version, binary, client = server
    printed = subprocess.run([binary, "--version"], capture_output=True, text=True, check=True).stdout
    assert identify_binary(printed) == (product, version)
    assert product_of({name: str(value) for name, value in client.info("server").items()}) == (product, str(version))


def test_we_accept_the_rules_that_the_server_accepts_and_no_others(server):
    product, version, _, client = server
    own = {name.lower() for name in client.command_list()} | {f"@{name}" for name in client.acl_cat()}
    rules = [f"-{name}" for name in sorted({*own, *names()})]
    assert [rule for rule in rules if bool(takes(client, rule)) == bool(check_rule(product, version, rule))] == []


def test_a_rule_for_a_later_command_is_seen_as_a_change_and_then_as_done(server):
    product, version, _, client = server
    later = [f"-{name}" for name in names() if check_rule("redis", Version(7, 0), f"-{name}")]
    for rule in ["-get", *(rule for rule in later if not check_rule(product, version, rule))]:
        client.execute_command("ACL", "SETUSER", "reader", "reset", "+@read", rule)
        (line,) = (line for line in client.acl_list() if line.startswith("user reader "))
        assert grants(line) == grants(f"+@read {rule}") != grants("+@read")


def test_the_server_writes_the_snapshot_format_of_its_series(server):
    product, version, _, client = server
    client.save()
    with open(f"{client.config_get('dir')['dir']}/dump.rdb", "rb") as snapshot:
        assert format_in(snapshot.read(9)) == format_of(product, version)
