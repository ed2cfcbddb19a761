"""Each verb under the conditions of production, while a client writes.

Each verb runs slow, far and full, in both modes and on both engines, but not in every combination. Each mode has its own
waits, so both run slow. Only verbs that read or move keys meet huge ones, and only those that need room a full store.

Choose with -k, such as ``-k 'far and cluster and valkey'``. The slow cases mostly wait, so they can run side by side.
`reboot` is in test_conditions_lab.py.
"""

import pytest
from tests.kit.conditions.table import CONDITIONS
from tests.kit.conditions.under_condition import JOURNALS, under
from tests.kit.processes import working_in

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(3600)]


def cases(*rows):
    return pytest.mark.parametrize(("condition", "mode", "engine"), [row.split() for row in rows])


@pytest.fixture
def made(tmp_path, condition, mode, engine):
    with under(CONDITIONS[condition], tmp_path, mode, engine) as deployment:
        yield deployment


@cases(
    "slow cluster redis-7.0",
    "slow sentinel valkey",
    "far sentinel redis-7.0",
    "full-cache cluster valkey",
    "full-huge-key sentinel valkey",
    "full-huge-elements cluster redis-7.0",
)
def test_looks_and_a_restart(made):
    primary = made.largest_shard()[0]
    process = made.at(primary).info("server")["run_id"]
    with made.writing():
        for verb in ("status", "plan", "apply", "drift", "prune"):
            made.must(verb, ".")
        made.must("verify", ".", "--deep")
        made.must("restart", ".", f"here:{primary}")
    assert made.at(primary).info("server")["run_id"] != process
    made.assert_kept()


@cases(
    "slow cluster valkey",
    "slow sentinel redis-7.0",
    "far cluster redis-7.0",
    "full-cache sentinel valkey",
)
def test_a_stop_and_a_start(made):
    with made.writing():
        made.must("stop", ".", "--allow", "stops-servers")
        made.must("start", ".")
    made.assert_kept()


@cases(
    "slow cluster valkey",
    "slow sentinel redis-7.0",
    "far sentinel valkey",
    "full-cache cluster redis-7.0",
)
def test_a_drill(made):
    made.must("drill", ".", "--confirm-drill", made.name, "--drill-target", f"here:{made.largest_shard()[0]}")
    made.assert_kept()  # the drill has its own writers, and a crash may lose the last writes of any other


@cases(
    "slow cluster valkey",
    "slow sentinel redis-7.0",
    "far cluster valkey",
    "full-cache cluster redis-7.0",
    "full-cache sentinel valkey",
    "full-store cluster valkey",
    "full-huge-key cluster redis-7.0",
    "full-huge-elements cluster valkey",
)
def test_growing_and_shrinking(made, condition):
    field, added = ("shards", made.free[6:8]) if made.sharded else ("replicas", made.free[3:4])
    with made.writing():
        made.spec[field] += 1
        made.ports += added
        made.must("deploy", ".")
        made.assert_kept()
        if made.sharded:
            assert condition != "slow" or made.largest_shard()[0] in added, "the slow keys have moved"
            made.spec[field] -= 1
            if condition == "full-store":  # a shrink must leave a reserve
                made.spec["settings"]["maxmemory"] = "80mb"
            made.must("deploy", ".", *["--allow", "evicts-keys"] * made.condition.evicts)
    if made.sharded:  # the spares of Redis have stopped
        made.ports = [port for port in made.ports if working_in(made.base / f"data/{made.name}/{port}")]
    made.assert_kept()


@cases(
    "slow cluster valkey",
    "slow sentinel redis-7.0",
    "far cluster redis-7.0",
    "full-cache sentinel valkey",
    "full-store cluster redis-7.0",
    "full-huge-key cluster valkey",
    "full-huge-elements sentinel redis-7.0",
)
def test_a_backup_comes_back_by_restore_and_by_import(made):
    with made.writing():
        before = {key: set(made.acknowledged[key]) for key in JOURNALS}
        made.must("backup", "create", ".", "--to", "backups")
    made.assert_kept()
    made.acknowledged = before
    made.must("backup", "drill", ".", "--from", "backups")
    made.must("remove", ".", "--allow", "stops-servers", "--delete-data", made.name)
    made.must("restore", ".", "--from", "backups")
    made.assert_kept()

    for port in made.primaries():
        # FLUSHALL would save a snapshot, too.
        made.at(port).flushdb()
    if made.condition.evicts:  # an import proves every key, so it needs room for its buffers, too
        made.spec["settings"]["maxmemory"] = "48mb"
        made.must("deploy", ".")
    snapshots = sorted(made.directory.glob("backups/**/*.rdb"))
    made.must("import", ".", *(f"--from={file}" for file in snapshots))
    made.assert_kept()
