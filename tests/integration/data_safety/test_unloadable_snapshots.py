"""Snapshots that a server writes, but can't load."""

from __future__ import annotations

from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, run
from tests.kit.engines.releases import releases
from tests.kit.loopback.clusters import lab
from tests.kit.loopback.servers import Server
from tests.kit.ports import block

from shardwright.engines.advisories import known_faults
from shardwright.engines.version import Version
from shardwright.server.replies import product_of

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@releases("redis-8.8", "valkey-9.1", long=("redis-7.0", "redis-8.0", "valkey-8.1"))
def test_the_table_names_the_versions_that_cannot_load_a_trimmed_stream(tmp_path: Path, binary: Path) -> None:
    with block(1) as (port,), redis.Redis("127.0.0.1", port) as client:

        def reloads_after(trim: str) -> bool:
            for command in ("DEL k", "XADD k 1-0 f v", "XADD k 2-0 f v", "XDEL k 2-0", f"XTRIM k {trim}"):
                client.execute_command(*command.split())
            try:
                return bool(client.restore("k", 0, client.dump("k"), replace=True))
            except redis.ResponseError:
                return False

        server = Server(port, tmp_path, binary, {"cluster-enabled": "no"})
        server.start()
        try:
            product, version = product_of(client.info("server"))
            assert reloads_after("MAXLEN 0"), "that is the advice"
            assert reloads_after("MINID 2-0") == (not known_faults(product, Version.parse(version)))
        finally:
            server.kill()


@pytest.mark.parametrize("verb", ["check", pytest.param("drill . --from", marks=pytest.mark.long)])
def test_keep_spares_the_newest_loaded_backup(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, verb: str) -> None:
    monkeypatch.chdir(tmp_path)
    with lab(tmp_path / "servers", 3, password=PASSWORD) as servers:
        site, sets = Site(servers, tmp_path, "loaded", replicas=0), tmp_path / "sets"

        def load(folder: Path) -> int:
            return run("backup", *verb.split(), str(folder), *engine()).exit_code

        good, bad = backed_up(site, sets), backed_up(site, sets)
        snapshot = bad / "shard-1.rdb"
        snapshot.write_bytes(snapshot.read_bytes()[::-1])
        assert (load(good), load(bad)) == (0, 4)
        newer = backed_up(site, sets, "--keep", "1")
        assert {*sets.glob("loaded-*")} == {good, newer}

        assert (load(newer), load(good)) == (0, 0)
        newest = backed_up(site, sets, "--keep", "1")
        assert {*sets.glob("loaded-*")} == {newer, newest}
