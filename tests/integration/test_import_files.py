"""`shardwright import` with RDB files, into servers that were deployed on this machine. Judged by redis-py."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.environments import CANARY, Result
from tests.kit.importing import contents, fill, old_server, raw, saved
from tests.kit.local_cluster import Local, claimed
from tests.kit.releases import release_or_skip

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]


def says(result: Result, code: int, *texts: str) -> bool:
    return result.code == code and all(text in " ".join(f"{result.out} {result.err}".split()) for text in texts)


def servers(local: Local, role: bytes = b"master", database: int = 0) -> list[redis.Redis]:
    clients = [raw("127.0.0.1", port, CANARY, database) for port in local.ports]
    return [client for client in clients if client.execute_command("ROLE")[0] == role]


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Local]:
    with claimed(tmp_path_factory.mktemp("import")) as local:
        assert says(done := local.shardwright("deploy", "."), 0, "proved"), done
        yield local


@pytest.fixture
def cluster(deployed: Local) -> Local:
    """Three empty shards of the bundled Valkey, each with a replica."""
    for primary in servers(deployed):
        primary.execute_command("FLUSHALL")
        primary.execute_command("FUNCTION", "FLUSH")
    return deployed


@pytest.mark.parametrize("old", [("redis", "8.8"), ("valkey", "9.1"), ("redis", "7.0")])
def test_first(cluster: Local, tmp_path: Path, old) -> None:
    program = release_or_skip(*old)
    with old_server(tmp_path, program) as old_:
        fill(old_, field_ttls=old[1] != "7.0", large=20 << 20)
        wanted, file = contents([old_]), saved(old_, tmp_path / "old.rdb")
    done = cluster.shardwright("import", ".", "--from", str(file), "--server", str(program))
    print(done)
    assert says(done, 0, "imported and compared"), done
    found = contents(servers(cluster))
    assert [key for key in wanted if wanted[key] != found.get(key)] == []
    assert found.keys() == wanted.keys()
    print(cluster.shardwright("import", ".", "--from", str(file), "--server", str(program)))
