"""A value of 16,378 bytes in Redis 7.0, which the bundled Valkey 9.1.2 can't read. redis-py judges the results."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, run
from tests.kit.engines.releases import release_or_skip, version
from tests.kit.hints.advice import DEPLOY, HERE, advised
from tests.kit.imports.importing import old_server
from tests.kit.loopback.clusters import lab
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.quick_project import project_in
from tests.kit.waiting import wait_for

from shardwright.backups.control.copy_shard import ShardCopier
from shardwright.backups.crc64 import crc64

pytestmark = pytest.mark.engine
VALUE = b"x" * 16_378
JOBS = "{b}jobs"
"""A list in the first shard, whose snapshot a restore tries first."""
NAMED = "16,378 bytes"


@pytest.fixture(scope="module")
def own_server() -> str:
    return str(release_or_skip("redis", "7.0"))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, own_server: str) -> Iterator[Site]:
    assert version(bundled_binary()) == "9.1.2", "a later bundle reads the value: give these tests a faulty release"
    directory = tmp_path_factory.mktemp("redis")
    with lab(directory, 3, replicas=0, password=PASSWORD, binary=Path(own_server)) as made:
        yield Site(made, directory, "queues", 0)


@pytest.fixture
def site(cluster: Site) -> Site:
    cluster.clients().flushall()
    cluster.clients().rpush(JOBS, "first")
    return cluster


def checks(sets: Path) -> list[str]:
    """How each backup was checked, the oldest first."""
    rows = json.loads(run("backup", "list", str(sets), "--json").stdout)["backups"]
    return [row["checked"] for row in sorted(rows, key=lambda row: row["path"])]


def test_a_refused_backup_is_kept_replaces_no_checked_one_and_is_restored(
    site: Site, own_server: str, tmp_path: Path
) -> None:
    sets, clients = tmp_path / "sets", site.clients()
    backed_up(site, sets)
    clients.rpush(JOBS, VALUE, "last")

    done = run("backup", str(site.directory), "--to", str(sets), "--keep", "1", *engine())
    assert done.exit_code == 0, done.output
    assert NAMED in done.stderr
    assert checks(sets) == ["engine", "refused"]
    assert "unchecked" in run("backup", "list", str(sets)).stdout

    clients.flushall()
    restore = ("restore", str(site.directory), "--from", str(sets), "--reports", str(tmp_path / "reports"))
    restore += ("--into", "running", "--allow", "serves-partial-data")
    refused = run(*restore, *engine())
    assert NAMED in refused.stderr
    option = advised("snapshot-refused", refused.stderr, "--server")
    restored = run(*restore, *option.replace("FILE", own_server).split())
    assert restored.exit_code == 0, restored.output
    assert clients.lrange(JOBS, 0, -1) == [b"first", VALUE, b"last"]


@pytest.mark.long
def test_a_check_a_drill_and_an_import_name_the_fault_and_work_with_the_writer(
    site: Site, own_server: str, tmp_path: Path
) -> None:
    clients, reports = site.clients(), ("--reports", str(tmp_path / "reports"))
    clients.xadd("events", {"body": VALUE})
    folder = backed_up(site, tmp_path / "sets")
    clients.flushall()
    files = [word for file in folder.glob("*.rdb") for word in ("--from", str(file))]
    for words in (
        ("backup", "check", str(folder)),
        ("backup", "drill", str(site.directory), "--from", str(folder), *reports),
        ("import", str(site.directory), *files, *reports),
    ):
        refused = run(*words)
        assert NAMED in refused.stderr, refused.output
        assert "--server FILE" in refused.stderr
        done = run(*words, "--server", own_server)
        assert done.exit_code == 0, done.output
    assert [fields for _, fields in clients.xrange("events")] == [{b"body": VALUE}]


@pytest.mark.long
def test_data_that_goes_to_a_faulty_release_gets_a_warning(site: Site, own_server: str, tmp_path: Path) -> None:
    folder, target = backed_up(site, tmp_path / "sets"), tmp_path / "target"
    target.mkdir()
    files = [word for file in folder.glob("*.rdb") for word in ("--from", str(file))]
    options = ("--server", own_server, "--reports", str(tmp_path / "reports"))
    with lab(target, 3, replicas=0, password=PASSWORD, binary=release_or_skip("redis", "8.8")) as made:
        Site(made, target, "queues", 0)
        spec = target / "cluster.yml"
        spec.write_text(spec.read_text().replace("engine: redis", 'engine: {product: redis, version: "8.8"}'))
        for words in (
            (
                "restore",
                str(target),
                "--from",
                str(folder),
                "--into",
                "running",
                "--allow",
                "serves-partial-data",
                "--dry",
            ),
            ("import", str(target), *files, "--dry"),
            ("backup", "drill", str(target), "--from", str(folder)),
        ):
            done = run(*words, *options)
            assert NAMED in done.output, done.output
            assert "8.8.6" in done.output


@pytest.mark.long
def test_a_live_import_names_the_fault_and_works_with_the_writer(site: Site, own_server: str, tmp_path: Path) -> None:
    with old_server(tmp_path / "old", Path(own_server)) as old:
        old.rpush(JOBS, VALUE)
        site.clients().flushall()
        url = f"redis://127.0.0.1:{old.get_connection_kwargs()['port']}"
        words = (
            "import",
            str(site.directory),
            "--from",
            url,
            "--cut-over",
            "--allow",
            "fences-source",
            "--reports",
            str(tmp_path / "reports"),
        )
        refused = run(*words)
        assert NAMED in refused.stderr, refused.output
        done = run(*words, "--server", own_server)
        assert done.exit_code == 0, done.output
    assert site.clients().lrange(JOBS, 0, -1) == [VALUE]


@pytest.mark.long
def test_a_snapshot_that_is_refused_for_another_reason_is_kept_but_fails_the_run(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    unknown_type = b"REDIS0010\xfe\x00\x63\x01k\x01v\xff"
    snapshot = unknown_type + crc64(unknown_type, 0).to_bytes(8, "little")
    monkeypatch.setattr(ShardCopier, "_receive", lambda _, __, file, ___: file.write_bytes(snapshot))
    done = run("backup", str(site.directory), "--to", str(tmp_path), *engine())
    assert done.exit_code == 5, done.output
    assert "[snapshot-refused]" in done.stderr
    assert NAMED not in done.stderr
    assert checks(tmp_path) == ["refused"]


@pytest.mark.long
def test_a_switch_to_the_bundled_engine_warns_first_and_has_a_way_back(own_server: str, tmp_path: Path) -> None:
    with project_in(tmp_path) as me:
        host = f"{{name: here, address: 127.0.0.1, connect: '@local', ports: [{me.ports[0]}]}}"
        spec = f"name: {me.name}\nmode: standalone\nhosts: [{host}]\nservice_manager: direct\n"
        spec += f"ssh: {{sudo: false}}\nuser: ''\npaths: {{base: {tmp_path}/servers}}\n"
        with_redis = f"{spec}engine: {{product: redis, program: {own_server}}}\n"
        me.file.write_text(with_redis)
        me.does(DEPLOY)
        server = redis.Redis(port=me.ports[0])
        server.rpush(JOBS, VALUE)
        server.bgrewriteaof()  # as commands, any release reads the value
        wait_for(lambda: server.info()["aof_rewrites"] and not server.info()["aof_rewrite_in_progress"], "the rewrite")

        me.file.write_text(with_redis.replace(own_server, str(release_or_skip("redis", "8.8"))))
        assert "use redis 8.8.6 or newer [version-faulty]" in " ".join(me.says(f"shardwright plan {HERE}").split())

        me.file.write_text(f"{spec}engine: bundled\n")
        assert "use valkey 9.1.5 or newer [version-faulty]" in " ".join(me.says(f"shardwright plan {HERE}").split())
        output = me.says(f"{DEPLOY} --allow switches-to-valkey,restarts-without-replica")
        assert "Go back to the release that wrote it" in " ".join(output.split()), output

        me.file.write_text(with_redis)
        me.does(DEPLOY)
        assert server.lrange(JOBS, 0, -1) == [VALUE]
