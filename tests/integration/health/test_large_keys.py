"""Which keys are too large depends on how the engine moves them. tests/hints/test_early_warnings.py has the rest."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import releases, version
from tests.kit.loopback.clusters import found, lab
from tests.kit.loopback.slot_moves import ends, formed, leaving_tag, shifted, slots_by_port

from shardwright.errors import PlanError
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.run import preview_plan

pytestmark = [pytest.mark.engine, pytest.mark.independent]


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


@releases("redis-7.0")
def test_a_move_asks_before_it_opens_the_slot_of_a_huge_hash(binary, tmp_path, monkeypatch):
    """The limit is a tenth of the real one, and so is the hash. By its bytes alone, it would move in time."""
    monkeypatch.setattr("shardwright.modes.cluster.control.migration.large_keys.MIGRATE_MS", 500)
    with formed(tmp_path, 6, binary=binary) as made:
        source = made[made.ports.index(ends(made)[0])]
        slots = slots_by_port(made)
        first_slots = sorted(slots[ends(made)[0]])[:500]
        staying = next(str(n) for n in range(10_000) if redis.crc.key_slot(b"%d" % n) in first_slots)
        leaving = f"{{{leaving_tag(made)}}}private"
        for key in (staying, leaving):
            for start in range(0, 300_000, 10_000):
                source.eval("for n = ARGV[1], ARGV[1] + 9999 do redis.call('HSET', KEYS[1], n, n) end", 1, key, start)

        with pytest.raises(
            PlanError, match=f"slot {redis.crc.key_slot(leaving.encode())}, which has a hash"
        ) as refusal:
            converge(shifted(made), made.context())
        assert "private" not in str(refusal.value)
        assert (slots_by_port(made), "cmdstat_migrate" in source.info("commandstats")) == (slots, False)

        source.unlink(leaving)
        source.execute_command("ACL", "SETUSER", "default", "-memory")
        with pytest.raises(PlanError, match=r"could not be searched for huge keys \(NOPERM\)"):
            converge(shifted(made), made.context())
        source.execute_command("ACL", "SETUSER", "default", "+@all")

        events = []
        context = replace(made.context(), progress=events.append)
        preview_plan(shifted(made), context)
        assert "find large keys" in {event.phase for event in events}
        events.clear()
        converge(shifted(made), context)
        assert "find large keys" not in {event.phase for event in events}, "a run searches once"
        assert (slots_by_port(made) != slots, source.hlen(staying)) == (True, 300_000)
