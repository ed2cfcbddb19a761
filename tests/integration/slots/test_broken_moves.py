"""One end of a move by key dies for good while slots are half moved. Its replica has its keys, but not always its marks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest
import redis
from redis.crc import key_slot
from tests.kit.engines.releases import release_cases, releases
from tests.kit.failures.transports import Wrapping
from tests.kit.loopback.clusters import Lab, assert_kept, fill, nodes_of, port_of
from tests.kit.loopback.promotions import promote_newest
from tests.kit.loopback.servers import Server
from tests.kit.loopback.slot_moves import (
    SHORT,
    deploy_and_check,
    ends,
    formed,
    move_by_key,
    shifted,
    wanted,
)
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.errors import ServersSilent
from shardwright.members.replication.held_servers import COPY_DELAY, FOR_EVER
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command

pytestmark = [pytest.mark.engine, pytest.mark.independent]
by_key = releases("redis-7.0", long=("valkey-8.1", "redis-8.0", "redis-8.8"))


@pytest.fixture(autouse=True)
def _no_imports(monkeypatch: pytest.MonkeyPatch) -> None:
    move_by_key(monkeypatch)


class Striking(Wrapping):
    """A transport that kills one end of the first MIGRATE, as soon as its replica has followed."""

    def __init__(self, made: Lab, end: str) -> None:
        super().__init__(made.transport)
        self._made, self._end = made, end
        self.victim: Server | None = None

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        answers = self._inner.ask(requests, timeout=timeout)
        moves = [
            (port_of(seat), int(str(c[2]))) for seat, batch in requests.items() for c in batch if c[0] == "MIGRATE"
        ]
        if moves and self.victim is None:
            index = self._made.ports.index(moves[0][self._end == "target"])
            primary, self.victim = self._made[index], self._made.servers[index]
            offset = primary.info("replication")["master_repl_offset"]
            wait_for(lambda: primary.info("replication")["slave0"]["offset"] >= offset, "its replica has the keys")
            self.victim.kill()
        return answers


def replace_by_an_empty_one(made: Lab, dead: Server) -> None:
    others = [made[n] for n, server in enumerate(made.servers) if server is not dead]

    def has_failed(one: redis.Redis) -> bool:
        return any(row["port"] == dead.port and "fail" in row["flags"] for row in nodes_of(one).values())

    wait_for(lambda: all(map(has_failed, others)), "all know that it has failed")
    (dead.directory / "nodes.conf").unlink()
    # The guard holds every server that starts without slots. Otherwise a replica copies it within a second.
    dead.settings = {**dead.settings, COPY_DELAY: FOR_EVER}
    dead.start()


@pytest.mark.long
@release_cases(
    "end", ("redis-7.0", "source"), ("valkey-8.1", "source"), ("valkey-8.1", "target"), ("redis-8.8", "target")
)
def test_clients_find_all_keys_when_the_run_reports_the_silent_node(tmp_path: Path, binary: Path, end: str) -> None:
    with formed(tmp_path, 6, binary=binary, timeout=SHORT) as made:
        pairs = fill(made, 3000)
        dead = made.servers[made.ports.index(ends(made)[end == "target"])]
        made.topology = shifted(made)
        with pytest.raises(ServersSilent, match=str(dead.port)):
            made.converge(transport=Striking(made, end), pace=2)
        port = next(port for port in made.ports if port != dead.port)
        with redis.RedisCluster("127.0.0.1", port, decode_responses=True) as client:
            assert [key for key, value in pairs.items() if client.get(key) != value] == []
        replace_by_an_empty_one(made, dead)
        deploy_and_check(made)
        assert_kept(made, pairs)


@pytest.mark.long
@by_key
def test_the_first_keys_of_a_new_shard_outlive_its_primary(tmp_path: Path, binary: Path) -> None:
    """It owns no slot yet, so a Redis replica takes over only if the run promotes it."""
    with formed(tmp_path, 8, binary=binary, timeout=SHORT) as made:
        pairs = {key: key for key in map(str, range(400_000)) if key_slot(key.encode()) == 4096}  # it moves first
        with redis.RedisCluster("127.0.0.1", made.ports[0]) as client:
            client.mset_nonatomic({**pairs})
        made.topology, striking = wanted(made.servers, 4, timeout=SHORT), Striking(made, "target")
        with pytest.raises(ServersSilent):
            made.converge(transport=striking, pace=10)
        assert striking.victim is not None
        replace_by_an_empty_one(made, striking.victim)
        if made.topology.product == "redis":
            empty = made[made.servers.index(striking.victim)]
            wait_for(lambda: empty.info("replication")["connected_slaves"], "the replica asks it for a copy")
        assert promote_newest(made.topology, made.transport, RealClock()) or made.topology.product == "valkey"
        deploy_and_check(made)
        assert_kept(made, pairs)
