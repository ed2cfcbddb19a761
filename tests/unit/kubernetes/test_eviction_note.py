"""Without a ConfigMap: whether pods may start with the eviction policy of cluster.yml, before their data is checked."""

import pytest
from tests.unit.kubernetes.deployments import environment

from shardwright.platforms.kubernetes.pending_files import PendingFiles
from shardwright.platforms.kubernetes.volumes import file_before_removal

WANTED = "appendonly yes\nmaxmemory 64mb\nmaxmemory-policy allkeys-lru\n"
CLAIMS = {
    "unbound": {"metadata": {}, "spec": {}},
    "unnoted": {"metadata": {}, "spec": {"volumeName": "v"}},
    "same": {"metadata": {"annotations": {"shardwright/evicts-from": str(64 << 20)}}, "spec": {"volumeName": "v"}},
    "higher": {"metadata": {"annotations": {"shardwright/evicts-from": str(65 << 20)}}, "spec": {"volumeName": "v"}},
}


@pytest.mark.parametrize(
    ("claims", "has_directories", "evicts"),
    [
        ("", False, True),
        ("unbound", False, True),
        ("same", False, True),
        ("same", True, True),
        ("higher", False, False),
        ("unnoted", False, False),
        ("same unnoted", False, False),
        ("", True, False),
    ],
)
def test_an_unknown_limit_counts_as_a_higher_one(claims, has_directories, evicts):
    found = {name: CLAIMS[name] for name in claims.split()}
    before = file_before_removal(found, WANTED, has_directories=has_directories)
    files = PendingFiles(before, frozenset({"cache-shard-1-0"})).texts(environment().spec, WANTED)
    assert {"allkeys-lru" in text for text in files.values()} == {evicts}
