"""When a lost identity may come back without a consent: judged on the views of real servers."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.cluster.captured import VERSIONS, nodes

from shardwright.app.hosts.nodes_conf_copies import check_restore
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.modes.cluster.observation import NodeView
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.changes.nodes_conf import RestoreIdentity


@pytest.fixture(params=VERSIONS)
def views(request: pytest.FixtureRequest) -> dict[Seat, NodeView]:
    """Of six formed servers."""
    return {one.seat: one.view() for one in nodes(request.param, "formed")}


def lost(views: dict[Seat, NodeView]) -> tuple[RestoreIdentity, dict[Seat, NodeView]]:
    """The first server's restoration, and the views of the others."""
    first, *others = views
    at = Endpoint(views[first].address, views[first].port, 0)
    instance = Instance(first, at, "", "", "/data", "", "", "")
    return RestoreIdentity(instance, views[first].id), {e: views[e] for e in others}


def test_a_copy_is_restored_if_the_others_miss_that_identity(views: dict[Seat, NodeView]) -> None:
    change, others = lost(views)
    assert check_restore(change, change.instance.endpoint, others) == (False, "")
    one = dict(list(others.items())[:1])
    assert check_restore(change, change.instance.endpoint, one) == (False, "")


def test_a_copy_that_no_server_confirms_needs_consent(views: dict[Seat, NodeView]) -> None:
    change, others = lost(views)
    assert check_restore(change, change.instance.endpoint, {}) == (
        False,
        "none of the 0 other servers that answer knows that ID",
    )
    forgotten = {e: replace(v, peers=tuple(p for p in v.peers if p.id != change.id)) for e, v in others.items()}
    assert "none of the 5 other servers" in check_restore(change, change.instance.endpoint, forgotten)[1]


def test_a_copy_of_an_identity_at_another_address_needs_consent(views: dict[Seat, NodeView]) -> None:
    change, others = lost(views)
    elsewhere, doubt = check_restore(change, replace(change.instance.endpoint, host="127.0.0.9"), others)
    assert not elsewhere
    assert f"knows that identity at 127.0.0.1:{change.instance.endpoint.port}" in doubt
    seat, view = next(iter(others.items()))
    moved = tuple(replace(p, address="") if p.id == change.id else p for p in view.peers)
    assert (
        "no address" in check_restore(change, change.instance.endpoint, {**others, seat: replace(view, peers=moved)})[1]
    )


def test_a_copy_of_an_identity_in_use_is_never_restored(views: dict[Seat, NodeView]) -> None:
    change, others = lost(views)
    seat, view = list(others.items())[-1]
    elsewhere, doubt = check_restore(change, change.instance.endpoint, {**others, seat: replace(view, id=change.id)})
    assert elsewhere
    assert doubt == f"{seat} has that ID now"
