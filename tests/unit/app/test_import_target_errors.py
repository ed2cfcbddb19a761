"""An import stops if a replica of its target fails to write, but not for the errors of a replica's restart."""

from types import SimpleNamespace

import pytest

from shardwright.errors import ApplyError
from shardwright.imports.control import target
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import ALL_SLOTS

PRIMARY, REPLICA = Seat("h1:6379", "h1"), Seat("h2:6379", "h2")
SHARDS = (ShardState("shard-1", ALL_SLOTS, 1, PRIMARY, (REPLICA,)),)


class Servers:
    """A cluster on Valkey 9. Only the replica has errors."""

    errors = failed_writes = 0

    def ask(self, requests, *, timeout):
        return {seat: [self.info(seat, commands[0])] for seat, commands in requests.items()}

    def info(self, seat, command):
        lines = ["valkey_version:9.1.2", "cluster_enabled:1"]
        if seat == REPLICA:
            lines.append(f"unexpected_error_replies:{self.errors}")
            if "commandstats" in command:
                lines.append(f"cmdstat_restore:calls=9,rejected_calls=0,failed_calls={self.failed_writes}")
        return "\r\n".join(lines).encode()


def test_errors_stop_an_import_only_together_with_a_failed_write(monkeypatch):
    monkeypatch.setattr(target, "read_target", lambda transport, seat: None)
    servers = Servers()
    importing = target.Target(SimpleNamespace(transport=servers), lambda: SHARDS, None, None, saves=False, sync=None)
    servers.errors = 2
    importing.require_steady()

    servers.errors, servers.failed_writes = 3, 1
    with pytest.raises(ApplyError, match="h2:6379 could not apply a write"):
        importing.require_steady()
