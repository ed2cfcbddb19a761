"""Local deployments with keys, and their boot after an outage."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from tests.integration.data_safety.copies import OLD, start_alone
from tests.kit.failures.bad_disks import at
from tests.kit.ports import block
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.projects.local_sentinels import Deployment, is_proved
from tests.kit.waiting import await_replication, wait_for


@pytest.fixture
def made(tmp_path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


@pytest.fixture
def watched(tmp_path) -> Iterator[Deployment]:
    """Three servers with Sentinels, not deployed yet."""
    with block(3) as ports:
        made = Deployment(tmp_path, ports)
        try:
            yield made
        finally:
            made.end()


def deploy_with_keys(watched: Deployment, more: str = "") -> None:
    watched.write(watched.spec(more))
    assert is_proved(done := watched.shardwright("deploy", ".")), done
    with at(watched.primary()).client() as primary:
        primary.mset(OLD)
        await_replication(primary, 2)


def boot(made: Local) -> None:
    start_alone(made, "all")
    wait_for(lambda: all(at(port).cluster("info")["cluster_state"] == "ok" for port in made.ports[:3]), limit=120)
