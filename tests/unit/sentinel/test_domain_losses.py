"""Where Sentinels stand, and which losses the deployment survives, by placement and settings."""

from __future__ import annotations

import pytest
from tests.unit.sentinel.zones import on

from shardwright.modes.sentinel.domain_losses import domain_losses


@pytest.mark.parametrize(("zones", "hosts"), [("abc", "h1 h2 h3"), ("aaabc", "h1 h4 h5"), ("aabb", "h1 h2 h3")])
def test_sentinels_stand_as_far_apart_as_the_hosts_allow(zones: str, hosts: str) -> None:
    assert " ".join(seat.host for seat in on(zones).sentinels) == hosts


@pytest.mark.parametrize(
    ("zones", "more", "fatal"),
    [
        ("abc", "", {}),
        ("aab", "", {"zone": "loss of zone a: a failover needs 2 of 3 Sentinels, and 1 would be left"}),
        ("abc", "sentinel: {quorum: 3}", {"host": "needs 3 of 3", "zone": "needs 3 of 3"}),
        ("abc", "settings: {min-replicas-to-write: 2}", {"host": "1 replica would be", "zone": "1 replica would be"}),
    ],
)
def test_a_loss_is_fatal_without_enough_sentinels_or_replicas(zones: str, more: str, fatal: dict[str, str]) -> None:
    losses = {loss.level: loss for loss in domain_losses(on(zones, more))}
    assert {level for level, loss in losses.items() if not loss.survived} == {*fatal}
    for level, words in fatal.items():
        assert words in losses[level].message
