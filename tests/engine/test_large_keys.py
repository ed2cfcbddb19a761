"""Which keys are too large depends on how the engine moves them. tests/hints/test_early_warnings.py has the rest."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.clusters import found, lab
from tests.kit.releases import releases, version

pytestmark = pytest.mark.engine


@releases("redis-7.0", long=("valkey-9.1", "redis-8.8"))
def test_a_short_node_timeout_lowers_the_limit_unless_slots_move_atomically(binary: Path, tmp_path: Path) -> None:
    with lab(tmp_path, 3, replicas=0, binary=binary) as made:
        made.deploy()
        live = {**dict(made.topology.live), "cluster-node-timeout": "1000"}  # 0.8 s at 60 MB/s are 48 MB
        made.topology = replace(made.topology, live=tuple(live.items()))
        client = redis.RedisCluster("127.0.0.1", made.ports[0])
        for number in range(750):
            client.hset("large", str(number), bytes(65_000))
            if number == 710:
                assert found(made.verify(), "key-too-large") == []
        warnings = found(made.verify(), "key-too-large")
        if not version(binary).startswith("7.0"):
            assert warnings == []
        else:
            (warning,) = warnings
            assert warning.subject.endswith(str(client.get_node_from_key("large").port))
            assert ("a hash of about" in warning.message, "raise cluster-node-timeout" in warning.hint) == (True, True)
