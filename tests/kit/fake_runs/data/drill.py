"""`backup drill`, with a fake cluster as its throw-away servers."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from functools import partial

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_runs.data.machine import replace_parts
from tests.kit.fake_runs.data.site import DataSession
from tests.kit.fake_runs.effects import CountedTransport

from shardwright.app.backup_drill.drill import drill_backup
from shardwright.app.session import Session
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret

PORTS = (24001, 24002, 24003)


def drill_a_backup(session: DataSession) -> None:
    cluster = FakeCluster(())
    cluster.clock = session.hosts.clock

    class DrillSession(Session):
        open_stream = DataSession.open_stream

        def open_transport(self, login) -> CountedTransport:
            return CountedTransport(cluster, self.environment, login, session.effects)

        def _tls_change(self, transport: object) -> None:
            """These servers have no TLS."""

    parts = {
        "app.backup_drill.drill.Session": partial(DrillSession, records=False, warn=len),
        "app.backup_drill.drill.reserved_ports": lambda _count: nullcontext(PORTS),
        "app.backup_drill.drill.throw_away_servers": lambda _program, _ports, password, *_: _running(cluster, password),
    }
    with pytest.MonkeyPatch.context() as patch:
        replace_parts(patch, parts)
        session.proof = drill_backup(session.environment, session.request.from_backup, session.request, id).proof


@contextmanager
def _running(cluster: FakeCluster, password: Secret) -> Iterator[None]:
    for port in PORTS:
        server = cluster.add(Seat(f"drill:{port}", "drill"))
        server.config_file |= dict.fromkeys(("requirepass", "masterauth"), password.reveal())
        cluster.move(server, Endpoint("127.0.0.1", port, port + len(PORTS)))
    try:
        yield
    finally:
        for server in cluster.servers:
            cluster.kill(server)
