"""`scripts/demo` with one server. tests/docs/test_readme_runs.py runs its cluster, and the commands that it prints."""

from __future__ import annotations

import sys
from collections.abc import Iterator

import pytest
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed
from tests.scripts.checkout import Checkout

pytestmark = pytest.mark.engine


@pytest.fixture
def local(checkout: Checkout) -> Iterator[Local]:
    checkout.copy("deploy", "config.py")
    with claimed(checkout.root / "inventories/local") as made:
        checkout.copy("inventories/local/inventory.py")
        made.write(STANDALONE.format(name=made.name, port=made.ports[0]))
        yield made


def test_the_server_stays_up(checkout: Checkout, local: Local) -> None:
    checkout.prepare()
    ran = checkout.run("scripts/demo", SHARDWRIGHT_PASSWORD=CANARY)
    assert ran.code == 0, ran
    assert "To remove the cluster" in ran.said
    assert client("127.0.0.1", local.ports[0]).ping()


@pytest.mark.long
def test_a_new_checkout_needs_only_the_lock_for_deploying(checkout: Checkout, local: Local) -> None:
    checkout.copy("src", "templates", "docs", "charts", "ansible_collections", "README.md", "LICENSE")
    ran = checkout.run("scripts/demo", online=True, PYTHON=sys.executable, SHARDWRIGHT_PASSWORD=CANARY)
    assert ran.code == 0, ran
    assert client("127.0.0.1", local.ports[0]).ping()
    assert not (checkout.root / ".venv/bin/pytest").exists()
