"""Keys in other databases than 0, on real servers: slots move with them, and the plan counts them before."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from tests.kit.loopback.clusters import assert_proved, lab
from tests.kit.loopback.slot_moves import ends, formed, leaving_tag, shifted, slots_by_port
from tests.kit.waiting import await_replication

from shardwright.model.slots import slot_of
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.run import preview_plan

pytestmark = [pytest.mark.engine, pytest.mark.independent]

THIRD = {"cluster-databases": "16"}


def in_third(port: int) -> redis.Redis:
    return redis.Redis(port=port, db=3, decode_responses=True)


def test_the_price_of_a_move_counts_keys_in_all_databases(tmp_path: Path) -> None:
    with formed(tmp_path, 6, settings=THIRD) as made:
        (source, target), tag = ends(made), leaving_tag(made)
        for n in range(200):
            in_third(source).set(f"{{{tag}}}{n}", "x" * 100)
        moved = shifted(made)
        cost = preview_plan(moved, made.context()).price.total
        assert cost.keys == 200
        assert cost.bytes is not None
        assert cost.bytes > 200 * 100
        converge(moved, made.context())
        assert in_third(target).dbsize() == 200


@pytest.mark.parametrize(("databases", "kept"), [("1", 1), pytest.param("4", 3, marks=pytest.mark.long)])
def test_the_plan_says_when_a_move_drops_pending_entries_of_trimmed_messages(tmp_path, databases, kept):
    with formed(tmp_path, 6, settings={"cluster-databases": databases}) as made:
        source, target = (redis.Redis(port=port) for port in ends(made))
        key, moved = f"{{{leaving_tag(made)}}}jobs", shifted(made)
        assert preview_plan(moved, made.context()).price.advice == ()
        source.xgroup_create(key, "workers", mkstream=True)
        for n in range(3):
            source.xadd(key, {"job": n})
        source.xreadgroup("workers", "one", {key: ">"})
        source.xtrim(key, 1, approximate=False)
        advice = preview_plan(moved, made.context()).price.advice
        converge(moved, made.context())
        assert target.xpending(key, "workers")["pending"] == kept
        assert any("lose the pending entries" in line for line in advice) == (kept < 3)


def contents(port):
    """All keys of one server, with their databases and values."""
    found = {}
    for number in range(4):
        with redis.Redis(port=port, db=number, decode_responses=True) as server:
            server.readonly()
            found |= {(number, key): server.get(key) for key in server.scan_iter(count=1000)}
    return found


def write(port, number, key, value):
    """Write as a cluster client does."""
    asking = False
    while True:
        with redis.Redis(port=port, db=number, single_connection_client=True) as server:
            try:
                if asking:
                    server.execute_command("ASKING")
                server.set(key, value)
            except redis.exceptions.AskError as redirection:
                port, asking = redirection.port, not isinstance(redirection, redis.exceptions.MovedError)
            else:
                return


def test_replicas_keep_each_key_in_its_database_when_slots_move_under_writes(tmp_path):
    with formed(tmp_path, 6, settings={"cluster-databases": "4"}) as made:
        (_, target), leaving, before = ends(made), leaving_tag(made), slots_by_port(made)
        staying = next(tag for tag in range(100) if slot_of(b"%d" % tag) in before[target])
        written, moved = {}, threading.Event()

        def write_both(name, databases):
            """The target's own writes use only database 0, so it never has a reason to select one for its replicas."""
            for database, tag in (*((number, leaving) for number in databases), (0, staying)):
                key = f"{{{tag}}}{name}"
                write(made.ports[0], database, key, f"in {database}")
                written[database, key] = f"in {database}"

        def keep_writing():
            while not moved.wait(0.02):
                write_both(f"during{len(written)}", (0, 3))

        for n in range(130):
            write_both(f"before{n}", (0, 2, 3))
        made.topology = shifted(made)
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(keep_writing)
            try:
                made.converge()
            finally:
                moved.set()
            writer.result()
        write_both("after", ())
        primaries = slots_by_port(made)
        assert slot_of(str(leaving).encode()) in primaries[target] - before[target]
        for port in primaries:
            with redis.Redis(port=port, single_connection_client=True) as primary:
                await_replication(primary, 1)
        held = {port: contents(port) for port in made.ports}
        assert {key: value for port in primaries for key, value in held[port].items()} == written
        for n, port in enumerate(made.ports):
            assert held[port] == held[made[n].info("replication").get("master_port", port)]


def test_an_open_slot_is_finished_with_its_keys_in_all_databases(tmp_path: Path) -> None:
    with lab(tmp_path, settings=THIRD) as made:
        made.converge()
        slot, ids = slot_of(b"{3}"), [made[n].execute_command("CLUSTER MYID") for n in range(2)]
        made[0].set("{3}zero", "0")
        for n in range(250):
            in_third(made.ports[0]).set(f"{{3}}{n}", n)
        made[1].execute_command("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[0])
        made[0].execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[1])
        made.converge()
        assert_proved(made)
        assert slot in made.primary_ports()[made.ports[1]]
        assert made[1].get("{3}zero") == "0"
        assert in_third(made.ports[1]).mget([f"{{3}}{n}" for n in range(250)]) == [str(n) for n in range(250)]
