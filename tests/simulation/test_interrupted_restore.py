"""The next run decides from the cluster alone whether an interrupted restore was complete."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.projects.specs import lab
from tests.kit.simulation.simulations import deploy, servers_for

from shardwright.app.environment import Environment, topology_of
from shardwright.app.request import Request
from shardwright.app.restore.all_keys import shards_to_fill
from shardwright.app.restore.filling import is_restored
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.backup import BackupSet
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.slots import slot_of
from shardwright.platforms.hosts.platform import HostsPlatform

KEYS = {"b": 3300, "c": 7365, "a": 15495}
"""A key for each of three shards, and its slot."""


def test_it_was_complete_only_if_every_shard_has_keys_and_no_note_is_left() -> None:
    session = Session(Environment(Path("cluster.yml"), lab()), HostsPlatform(), Request(Command.DEPLOY))
    cluster = servers_for(topology_of(lab()))
    _, transport = deploy(topology_of(lab()), cluster)
    complete = []
    for key, slot in KEYS.items():
        complete.append(is_restored(session, transport))
        # After a proof, a shard without keys is the work of clients. Only without any keys is the proof of no use.
        assert is_restored(session, transport, proved=True) == (key != "b")
        transport.ask({owner(cluster, slot): (("SET", key, "value"),)}, timeout=1)
    assert [*complete, is_restored(session, transport)] == [False, False, False, True]

    note = ("SET", "shardwright:restoring", "monday")
    transport.ask({owner(cluster, slot_of(note[1].encode())): (note,)}, timeout=1)
    assert not is_restored(session, transport, proved=True)
    assert not is_restored(session, transport)
    with pytest.raises(PlanError, match="holds a part of the backup monday"):
        shards_to_fill(session, BackupSet("tuesday", "", "", "", "", "", (), {}, ()), transport, closed=True)


def owner(cluster: FakeCluster, slot: int) -> Seat:
    """The server that owns this slot."""
    (found,) = (server.seat for server in cluster.servers if server.owned >> slot & 1)
    return found
