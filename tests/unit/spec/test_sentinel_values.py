"""Values that Sentinels accept are only warned of."""

from __future__ import annotations

import pytest

from shardwright.spec.load import loads

SPEC = """\
name: c
mode: sentinel
engine: valkey
replicas: 3
spread: none
hosts: [{name: here, address: 127.0.0.1, connect: "@local", instances: 4}]
"""


@pytest.mark.parametrize(
    ("field", "warnings"),
    [
        ("quorum: 1", ["quorum-no-majority"]),
        ("quorum: 3", []),
        ("count: 4", ["sentinels-even"]),
        ("failover_timeout: 2", ["failover-timeout-out-of-range"]),
        ("failover_timeout: 180000", ["failover-timeout-out-of-range"]),
        ("down_after: 5000", ["down-after-out-of-range"]),
        ("parallel_syncs: 100", []),
        ("open: true", ["security-open"]),
    ],
)
def test_an_unwise_value_gets_a_warning(field: str, warnings: list[str]) -> None:
    _, found = loads(f"{SPEC}sentinel: {{{field}}}\n")
    assert [warning.code for warning in found if warning.path.startswith("sentinel")] == warnings
