"""Reading the keys of an import adds little to the memory of its source, which may be a server in production."""

from contextlib import closing

import pytest
import redis
from tests.kit.conditions.huge_keys import MB, add_elements, growing_at_most
from tests.kit.engines.releases import newest_valkey, release_cases
from tests.kit.loopback.servers import LocalAddresses, Servers
from tests.kit.ports import block

from shardwright.adapters.resp import RespTransport
from shardwright.imports.control.copy_keys import DUMP_BYTES, PAGE_BYTES
from shardwright.imports.control.source import LARGE, Source
from shardwright.server.commands import PREPARE_BUILDS, build_key

pytestmark = [pytest.mark.engine, pytest.mark.independent]
SETTINGS = {"cluster-enabled": "no", "rdbcompression": "no", "enable-debug-command": "yes"}


@pytest.fixture
def server(tmp_path, binary):
    """A client, and the same server as a source."""
    with (
        block(10) as ports,
        Servers(tmp_path, ports[:1], binary=binary, settings=SETTINGS) as servers,
        closing(RespTransport(LocalAddresses(), None)) as transport,
    ):
        yield redis.Redis(port=ports[0], protocol=2, socket_timeout=120), Source("old", transport, servers[0].seat)


def rows_of(source):
    return [row for batch in source.rows(0, None, PAGE_BYTES, DUMP_BYTES) for row in batch]


@release_cases(
    "kind",
    ("valkey-9.1", "list"),
    long=[
        ("valkey-9.1", "set"),
        ("valkey-8.1", "hash"),
        ("redis-7.0", "zset"),
        ("redis-7.0", "hash"),
        ("redis-7.0", "stream"),
        ("redis-8.0", "set"),
        ("redis-8.8", "stream"),
    ],
)
def test_huge_elements_among_small_ones_come_in_small_pages(server, kind):
    client, source = server
    add_elements(client, "huge", kind, [100] * 600 + [500_000] * 80 + [100] * 100)
    with growing_at_most(64 * MB, client):
        assert [sighting.keys for sighting in source.survey(0, sizes=True, field_ttls=False)] == [[b"huge"]]
        assert rows_of(source) == [(b"huge", b"0", LARGE, b"")]
        pages = [page.commands for page in source.pages(0, b"huge", PAGE_BYTES)]
    assert max(map(len, pages)) < 10 * MB
    client.execute_command(*PREPARE_BUILDS)
    for page in pages:
        client.execute_command(*build_key(b"copy", b"0", page, b"extend"))
    original, copy = client.execute_command("DEBUG", "DIGEST-VALUE", "huge", "copy")
    assert original == copy


@pytest.mark.long
@newest_valkey
def test_huge_names_come_in_small_pages(server):
    client, source = server
    names = {(b"%d" % number).ljust(500_000, b"x") for number in range(100)}
    for name in names:
        client.set(name, "v")
    with growing_at_most(64 * MB, client):
        assert {row[0] for row in rows_of(source)} == names
        assert {key for keys in source.scan(0) for key in keys} == names
