"""The keys of each slot are counted in a real snapshot, and compared with the slots that redis-py computes."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest
from redis.crc import key_slot
from tests.kit.loopback.clusters import client
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block

from shardwright.backups.control.slot_counts import count_per_slot
from shardwright.backups.control.snapshot_server import loaded_snapshot
from shardwright.model.slots import ALL_SLOTS

pytestmark = [pytest.mark.engine, pytest.mark.independent]
DATABASES = {
    0: [b"key-%d" % n for n in range(5_000)],
    1: [b""],
    2: [b"{tag}a", b"{tag}b", b"{}c", b"d{", b"\0\1\xff\r\n"],
}


@pytest.mark.parametrize("expiring", [0, 3_000])
def test_keys_without_a_time_to_live_are_counted(tmp_path: Path, expiring: int) -> None:
    with block(1) as ports, Servers(tmp_path, ports[:1], settings={"cluster-enabled": "no"}):
        pipeline = client(ports[0]).pipeline(transaction=False)
        for database, keys in DATABASES.items():
            pipeline.select(database).mset(dict.fromkeys(keys, 1))
        for n in range(expiring):
            pipeline.select(n % 2 * 3).set(f"brief-{n}", 1, ex=3_600)
        pipeline.save().execute()
        saved = Path(client(ports[0]).config_get("dir")["dir"], "dump.rdb").rename(tmp_path / "saved.rdb")
    with loaded_snapshot(bundled_binary(), saved) as reader:
        counts = count_per_slot(reader, ALL_SLOTS)
    wanted = Counter(key_slot(key) for keys in DATABASES.values() for key in keys)
    assert {slot: found for slot, found in enumerate(counts) if found} == wanted
