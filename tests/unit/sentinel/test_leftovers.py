"""Which values count as left by a killed run, and which belong to the user or the guard."""

import pytest
from tests.unit.sentinel.deployments import wanted

from shardwright.members.settings.leftovers import leftovers

PINGS = "repl-ping-replica-period"


@pytest.mark.parametrize(
    ("declared", "settings", "undone"),
    [
        ("", {PINGS: "3600", "min-replicas-to-write": "0"}, {PINGS: "10", "min-replicas-to-write": "1"}),
        ("", {PINGS: "30"}, {}),
        (f"{PINGS}: 2", {PINGS: "3600"}, {PINGS: "2"}),
        ("repl-ping-slave-period: 2", {PINGS: "3600"}, {PINGS: "2"}),
        ("", {"min-replicas-to-write": "0"}, {}),  # the only server of a site
        ("", {"replica-priority": "1"}, {"replica-priority": "100"}),
        ("", {"replica-priority": "1", "repl-diskless-sync-delay": "700000000"}, {}),
        ("", {"shutdown-on-sigterm": "nosave", "appendonly": "no"}, {}),
        ("shutdown-on-sigterm: nosave", {"shutdown-on-sigterm": "nosave", "appendonly": "yes"}, {}),
        ("", {"shutdown-on-sigterm": "save"}, {}),
        ("", {"min-replicas-to-write": "1000001"}, {}),
    ],
)
def test_only_our_own_values_are_undone(declared, settings, undone):
    rows = leftovers(wanted(f"settings: {{{declared}}}"), settings, sharded=False)
    assert {row.name: value for row, value in rows.items()} == undone
