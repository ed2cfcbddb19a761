"""A server that can't read the snapshots of a primary is not made its replica."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.loopback.clusters import lab

from shardwright.errors import PlanError

pytestmark = [pytest.mark.engine, pytest.mark.independent]


def test_it_is_refused_before_it_asks_for_one(tmp_path: Path) -> None:
    with lab(tmp_path, binary=release_or_skip("redis", "8.8")) as made:
        older = made.servers[-1]
        older.kill()
        for file in older.directory.glob("nodes.conf"):
            file.unlink()
        older.binary = release_or_skip("redis", "7.0")
        older.start()
        with pytest.raises(PlanError, match=r"engine-older.* redis 7\.0\..* wanted redis 8\.8 or newer"):
            made.converge()
        assert [made[n].info("stats")["sync_full"] for n in range(6)] == [0] * 6
