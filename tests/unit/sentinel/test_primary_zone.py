"""With Sentinels, plans leave the primary in `primary_zone`, and the report judges the sites."""

from dataclasses import replace
from pathlib import Path

import pytest
from tests.unit.sentinel.deployments import SPEC, A, B, C, but, formed, fresh
from tests.unit.sentinel.zones import on

from shardwright.model.plan import Failover, Replicate
from shardwright.modes.sentinel.domain_losses import domain_losses
from shardwright.modes.sentinel.plan import plan
from shardwright.modes.sentinel.topology import place
from shardwright.modes.sentinel.verify import verify
from shardwright.spec.load import loads


def in_zones(zones, state):
    """The topology and the state, if the three servers are in these zones, and `p` is the primary one."""
    seats = [replace(seat, zone=zone, in_primary_zone=zone == "p") for seat, zone in zip((A, B, C), zones, strict=True)]
    spec = loads(SPEC + "sentinel: {primary_name: cache}", directory=Path("/nowhere"), env={})[0]
    return place(spec, seats), replace(state, servers={seat: state.servers[seat] for seat in seats})


@pytest.mark.parametrize(
    ("zones", "restarts", "heirs"),
    [("pff", False, []), ("ffp", False, [C]), ("pfp", True, [C]), ("pff", True, [B, A]), ("ffp", True, [C])],
)
def test_a_plan_ends_in_the_zone_and_leaves_it_only_if_it_must(zones, restarts, heirs):
    state = but(formed(), outdated=dict.fromkeys((A, B, C), ("asked",)) if restarts else {})
    assert [step.node for step in plan(*in_zones(zones, state)).steps if isinstance(step, Failover)] == heirs


def test_the_first_primary_is_in_the_zone():
    steps = plan(*in_zones("ffp", fresh())).steps
    assert {step.primary for step in steps if isinstance(step, Replicate | Failover)} == {C}


@pytest.mark.parametrize(
    ("zones", "codes"), [("pfg", set()), ("ppf", {"domain-shared"}), ("fpg", {"primary-outside-zone"})]
)
def test_warnings(zones, codes):
    report = verify(*in_zones(zones, formed()))
    assert report.healthy
    assert {finding.code for finding in report.findings} & {"domain-shared", "primary-outside-zone"} == codes


def test_each_zone_gets_its_verdict():
    *_, loss = domain_losses(on("aab"))
    assert loss.message.endswith("(losing a needs a promotion; losing b needs no action)")


def test_a_server_that_was_upgraded_alone_stays_a_replica():
    topology, state = in_zones("ffp", formed())
    servers = {seat: replace(view, version="9.1.0" if seat == C else "8.1.0") for seat, view in state.servers.items()}
    steps = plan(topology, replace(state, servers=servers)).steps
    assert [step for step in steps if isinstance(step, Failover)] == []
