"""Nodes that do not answer as they should are refused: by code, by name, with a remedy, in bounded time."""

from __future__ import annotations

import os
import signal
import socket
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.clusters import Lab, assert_proved, lab, nodes_of
from tests.kit.simulation.refusals import refused
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError, ObservationError, ShardwrightError
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.converge import converge
from shardwright.ports import Unreachable

pytestmark = [pytest.mark.engine, pytest.mark.independent]


def test_a_node_with_another_password_is_named(tmp_path: Path) -> None:
    with lab(tmp_path, password="right") as made:
        made.servers[2].kill()
        made.servers[2].password = "wrong"
        made.servers[2].start()
        error = refused(made, "nodes-silent", f"h2:{made.ports[2]}", "unauthorised", kind=ObservationError)
        assert "1 of 6" in error.message
        assert error.exit_code == 3
        assert "right" not in error.message.replace("right password", "")
        assert all(len(nodes_of(made[n])) == 1 for n in range(6))


def test_a_node_without_any_password_is_named(tmp_path: Path) -> None:
    """It would take part, and its data would be open to everyone."""
    with lab(tmp_path, password="right") as made:
        made.servers[2].kill()
        made.servers[2].password = None
        made.servers[2].start()
        refused(made, "nodes-silent", f"h2:{made.ports[2]}", kind=ObservationError)


def test_nodes_that_want_a_password_where_none_is_given_are_named(tmp_path: Path) -> None:
    with lab(tmp_path, password="right") as made:
        bare = Lab(made.servers, made.topology)
        error = refused(bare, "nodes-silent", "unauthorised", "6 of 6", kind=ObservationError)
        assert "password" in error.hint


@pytest.mark.long
def test_a_replica_with_another_password_for_its_primary_is_named(tmp_path: Path) -> None:
    with lab(tmp_path, password="right") as made:
        made[4].config_set("masterauth", "another-word")
        error = refused(made, "password-differs", str(made.ports[4]), pace=12, kind=ApplyError)
        assert "masterauth" in error.hint
        assert "another-word" not in error.message
        made[4].config_set("masterauth", "right")
        assert made.deploy().healthy
        assert_proved(made)


@pytest.mark.long
def test_a_node_that_freezes_during_the_run_is_named(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        process = made.servers[3].process
        assert process is not None

        def freeze(event: object) -> None:
            if getattr(event, "phase", "") == "replicate":
                os.kill(process.pid, signal.SIGSTOP)

        context = replace(made.context(pace=10), progress=freeze)
        try:
            with pytest.raises(ShardwrightError) as raised:
                converge(made.topology, context)
            assert raised.value.code == "nodes-silent"
            assert f"h3:{made.ports[3]}" in raised.value.message
            assert "timed-out" in raised.value.message
        finally:
            os.kill(process.pid, signal.SIGCONT)
        made.converge()
        assert_proved(made)


def test_a_server_that_does_not_run_is_named_after_a_bounded_wait(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made.servers[5].kill()
        refused(made, "nodes-silent", f"h5:{made.ports[5]}", "refused", pace=30, kind=ObservationError)
        assert all(len(nodes_of(made[n])) == 1 for n in range(5))


def test_a_server_that_is_just_starting_is_waited_for(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made.servers[5].kill()
        later = threading.Timer(1.5, made.servers[5].start)
        later.start()
        try:
            made.converge()
        finally:
            later.join()
        assert_proved(made)


def test_a_server_that_is_no_cluster_node_is_named(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made.servers[1].kill()
        made.servers[1].settings = {**made.servers[1].settings, "cluster-enabled": "no"}
        made.servers[1].start()
        refused(made, "nodes-silent", f"h1:{made.ports[1]}", "not-a-cluster-node", kind=ObservationError)


def test_something_else_behind_the_port_is_named(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made.servers[1].kill()
        for garbage in (
            b"HTTP/1.1 400 Bad Request\r\n\r\n",
            b"$x\r\n",
            b"*1\r\n" * 3000,
            b"$5\r\nab",
            b"\x00" * 4096,
            b"",
        ):
            with answering(made.ports[1], garbage):
                error = refused(made, "nodes-silent", f"h1:{made.ports[1]}", pace=30, kind=ObservationError)
                assert error.message.replace("\n", "").isprintable()


@contextmanager
def answering(port: int, what: bytes) -> Iterator[None]:
    """A server that answers everybody with the same bytes, and hangs up."""
    with socket.create_server(("127.0.0.1", port)) as listening:
        listening.settimeout(0.1)
        over = threading.Event()

        def serve() -> None:
            while not over.is_set():
                try:
                    peer, _ = listening.accept()
                except OSError:
                    continue
                with peer:
                    peer.recv(1024)
                    peer.sendall(what)

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()


def test_a_wrong_announced_address_is_named(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made[2].config_set("cluster-announce-ip", "127.0.0.9")
        error = refused(made, "address-differs", str(made.ports[2]), "127.0.0.9", pace=8, kind=ApplyError)
        assert "cluster-announce" in error.hint
        made[2].config_set("cluster-announce-ip", "")
        wait_for(lambda: made.deploy().healthy, "the right address is known to all")


def test_a_closed_bus_port_is_named_before_anyone_is_introduced(tmp_path: Path) -> None:
    class FromHere:
        def probe(self, sources: Iterable[Seat], targets: Iterable[Seat]) -> tuple[Unreachable, ...]:
            source, places = min(sources), {t: made.transport.endpoint(t) for t in targets}
            shut = {t: at for t, at in places.items() if closed(at.host, at.bus_port)}
            return tuple(Unreachable(source, t, at.host, at.bus_port, "refused") for t, at in shut.items())

    def closed(host: str, port: int) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((host, port)) != 0

    with lab(tmp_path) as made:
        made.servers[1].kill()
        made.servers[1].settings = {**made.servers[1].settings, "cluster-port": str(made.ports[1] + 10_007)}
        made.servers[1].start()
        with pytest.raises(ApplyError) as raised:
            converge(made.topology, replace(made.context(), prober=FromHere()))
        assert raised.value.code == "bus-port-closed"
        assert f"127.0.0.1:{made.ports[1] + 10_000}" in raised.value.message
        assert str(made.ports[1] + 10_000) in raised.value.hint
        assert all(len(nodes_of(made[n])) == 1 for n in range(6))


def test_servers_that_are_named_by_host_name_are_met_by_address(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made.move({s.seat: replace(s.endpoint, host="localhost") for s in made.servers})
        assert made.deploy().healthy
        assert {r["address"] for r in nodes_of(made[0]).values()} == {f"127.0.0.1:{port}" for port in made.ports}
