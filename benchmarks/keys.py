"""Fills servers with keys: by pipelines to the owners of their slots, or by a script."""

from __future__ import annotations

import redis
from tests.kit.waiting import wait_for

from shardwright.model.seat import Seat
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import Transport

_MIXED = """#!lua flags=allow-cross-slot-keys
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
    local key, salt = 'key:' .. n, n .. ARGV[3]
    if redis.pcall('EXISTS', key) == 0 then -- a cluster's node answers with an error for the keys of others
        local a, b, c = redis.sha1hex('a' .. salt), redis.sha1hex('b' .. salt), redis.sha1hex('c' .. salt):sub(21)
        if n % 10 == 0 then redis.call('HSET', key, 'a', a, 'b', b, 'c', c) else redis.call('SET', key, a .. b .. c) end
        if n % 10 == 1 then redis.call('EXPIRE', key, 86400) end
    end
end
"""


def fill_mixed(servers: list[redis.Redis], keys: int, seed: str = "") -> None:
    """Write keys of 100 bytes to one server, or to all primaries. A tenth are hashes, and a tenth have a TTL."""
    for first in range(0, keys, 20_000):
        for server in servers:
            server.eval(_MIXED, 0, first, min(keys, first + 20_000), seed)


def await_files(servers: list[redis.Redis]) -> None:
    """Wait until no server writes a file. The rewrites that a fill sets off would count for the next command."""

    def is_quiet(server: redis.Redis) -> bool:
        info = server.info("persistence")
        return not (info["rdb_bgsave_in_progress"] or info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"])

    wait_for(lambda: all(map(is_quiet, servers)), "no server saves", 600)


def fill(topology: Topology, transport: Transport, small: int, large: int = 0) -> None:
    """Set `small` keys of 100 bytes and `large` keys of 1 MB."""
    state = read_state(topology, transport)
    owner = {slot: seat for seat, node in state.nodes.items() for slot in node.slots}
    for prefix, count, size, batch in (("k", small, 100, 5_000), ("b", large, 1_000_000, 20)):
        queues: dict[Seat, list[Command]] = {seat: [] for seat in state.nodes}
        value = b"x" * size
        for number in range(count):
            key = f"{prefix}{number}".encode()
            seat = owner[slot_of(key)]
            queues[seat].append(("SET", key, value))
            if len(queues[seat]) == batch:
                transport.ask({seat: queues[seat]}, timeout=120)
                queues[seat].clear()
        transport.ask(queues, timeout=120)
