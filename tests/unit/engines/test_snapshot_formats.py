import pytest

from shardwright.engines import Version, VersionRange
from shardwright.engines.snapshot_formats import format_in, reads


@pytest.mark.parametrize(
    ("header", "readers", "others"),
    [
        (b"REDIS0009", ["redis 7.0.15", "valkey 7.2.5", "valkey 9.1.2"], []),
        (b"REDIS0011", ["redis 7.2.4", "redis any", "valkey 8.1.1", "valkey 9.1.2"], ["redis 7.0.15", "redis <7.2"]),
        (b"REDIS0012", ["redis 7.4.0", "redis 8.8.0", "redis >=7"], ["redis 7.2.4", "valkey 9.1.2", "valkey any"]),
        (b"REDIS0014", ["redis 8.8.0", "redis 8.8", "redis 8.10.0"], ["redis 8.6.1", "redis 8.0", "valkey any"]),
        (b"REDIS0015", ["redis 8.10.0", "redis any"], ["redis 8.8.0", "redis 8.8", "valkey 9.1.2"]),
        (b"VALKEY080", ["valkey 9.0.0", "valkey any"], ["valkey 8.1.1", "valkey <9", "redis any", "redis 9.0.0"]),
    ],
)
def test_which_engines_read_a_snapshot(header, readers, others):
    def accepts(engine):
        product, text = engine.split()
        versions = Version.parse(text) if text.count(".") == 2 else VersionRange.parse(text)
        return reads(product, versions, format_in(header + b"\xfa"))

    assert [engine for engine in (*readers, *others) if accepts(engine)] == readers
