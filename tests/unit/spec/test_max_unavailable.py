"""`max_unavailable` as people write it, and how many hosts or pods that means."""

import json

import pytest

from shardwright.spec.load import loads

START = "name: cache\nengine: valkey\nsecurity: {open: true}\n"


def on_hosts(value, hosts, leaving=0):
    rows = [{"name": f"h{n}", "address": f"192.0.2.{n + 1}", "leaving": n < leaving} for n in range(hosts)]
    return loads(f"{START}hosts: {json.dumps(rows)}\nmax_unavailable: {value}\n")[0]


def in_pods(value, budget):
    pods = {"image": "valkey/valkey:9.1", "namespace": "shop", "podDisruptionBudget": {"maxUnavailable": budget}}
    spec, warnings = loads(
        f"{START}platform: kubernetes\nshards: 6\nkubernetes: {json.dumps(pods)}\nmax_unavailable: {value}"
    )
    return spec, [warning for warning in warnings if warning.code == "disruption-budget"]


@pytest.mark.parametrize(
    ("value", "hosts", "most"),
    [
        ("3", 24, 3),
        ('"3"', 24, 3),
        ("500", 24, 24),
        ("34%", 6, 2),
        ("34%", 24, 8),
        ("34 %", 60, 20),
        ("33%", 6, 1),
        ("33.34%", 6, 2),
        ("33.333%", 6, 1),
        ("29%", 100, 29),
        ("1%", 6, 1),
        ("100%", 6, 6),
    ],
)
def test_a_share_is_rounded_down_but_never_to_none(value, hosts, most):
    assert on_hosts(value, hosts).most_unavailable == most


def test_hosts_that_leave_do_not_raise_a_share():
    assert on_hosts("50%", 12, leaving=6).most_unavailable == 3


@pytest.mark.parametrize(
    ("value", "budget", "most"), [("34%", 1, 1), ("34%", 0, 1), ("34%", 3, 3), ("34%", 9, 4), (1, 9, 1)]
)
def test_pods_restart_within_their_disruption_budget(value, budget, most):
    assert in_pods(value, budget)[0].most_unavailable == most


def test_a_budget_that_allows_no_waves_gets_a_warning():
    (warning,) = in_pods("34%", 1)[1]
    assert "kubernetes.podDisruptionBudget.maxUnavailable: 4" in warning.hint
    assert in_pods(1, 1)[1] == []
