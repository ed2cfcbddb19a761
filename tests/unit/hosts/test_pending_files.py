"""Without a configuration file: whether a server may start with its eviction policy, before its data is checked."""

from dataclasses import replace

import pytest

from shardwright.platforms.hosts.changes.pending_files import without_pending
from shardwright.platforms.hosts.changes.plan import file_changes
from shardwright.platforms.hosts.state.model import DataState

POLICY = "maxmemory-policy allkeys-lru\n"
"""The spec has a maxmemory of 100 MiB."""


@pytest.mark.parametrize(
    ("data", "noted", "evicts"),
    [
        (DataState(), None, True),
        (DataState(rdb=999), 100 << 20, True),
        (DataState(rdb=999), 101 << 20, False),
        (DataState(rdb=999), None, False),
        (DataState(aof_manifest=True), None, False),
    ],
)
def test_an_unknown_limit_counts_as_a_higher_one(blueprint, bare, data, noted, evicts):
    server = blueprint.servers[0]
    file = next(file for file in blueprint.files if file.path == server.config)
    limits = ((server.name, noted),) if noted else ()
    state = replace(bare, data=((server.name, data),), eviction_limits=limits)
    wanted = file_changes((replace(file, content=file.content + POLICY),), state)
    (change,) = without_pending(wanted, blueprint, state)
    assert ("allkeys-lru" in change.action.content) == evicts
