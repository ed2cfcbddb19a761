"""One real haproxy before real servers and Sentinels: when it keeps its clients, and when it closes them."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.loopback.sentinels import PASSWORD, Machine, machine_in
from tests.kit.loopback.servers import bundled_binary
from tests.kit.processes import kill_working_in, working_in
from tests.kit.repeating import repeating
from tests.kit.waiting import wait_for

from shardwright.model.process import Home
from shardwright.spec.model.sidecars import HAPROXY

pytestmark = [
    pytest.mark.engine,
    pytest.mark.independent,
    pytest.mark.skipif(not Path(HAPROXY).exists(), reason="no haproxy here"),
]

MORE = "sentinel: {primary_name: cache, down_after: 10}\nusers: {metrics: {role: exporter, password: {env: NEXT}}}"


class Proxy:
    """The start script of a proxy, as hosts get it."""

    def __init__(self, machine: Machine) -> None:
        self.machine, self.port = machine, machine.ports[-1] + 1
        self.script = machine.directory / "the proxy/start"
        self.script.parent.mkdir()
        proxied = Machine(machine.directory, machine.binary, machine.ports, f"{MORE}\nhaproxy: true")
        processes = proxied.environment.mode.processes
        peers = {f"here:{port}": ("127.0.0.1", port) for port in machine.ports}
        home = Home("here", "127.0.0.1", {"clients": self.port}, str(self.script.parent), "", "", False, peers=peers)
        (process,) = (one for one in next(iter(processes.values())) if one.sidecar)
        self.script.write_text(process.files[0].render(home))

    def client(self) -> redis.Redis:
        """One connection, which is never made again."""
        once = Retry(NoBackoff(), 0)
        return redis.Redis(
            "127.0.0.1", self.port, password=PASSWORD, retry=once, socket_timeout=60, single_connection_client=True
        )

    def leads_to(self) -> int:
        """The port of the server that a new client gets; 0 if it gets none."""
        with suppress(redis.ConnectionError), self.client() as client:
            return client.info("server")["tcp_port"]
        return 0

    def reload(self) -> None:
        subprocess.run(["sh", self.script, "reload"], check=True, timeout=60)

    @contextmanager
    def frozen(self, *ports: int) -> Iterator[None]:
        processes = [self.machine.running[port].process for port in ports]
        for process in processes:
            process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for process in processes:
                process.send_signal(signal.SIGCONT)


@pytest.fixture(scope="class")
def proxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Proxy]:
    with machine_in(tmp_path_factory.mktemp("proxy"), bundled_binary()) as machine:
        machine.more = MORE
        machine.start()
        machine.deploy()
        proxy = Proxy(machine)
        with subprocess.Popen(["sh", proxy.script]):
            try:
                wait_for(proxy.leads_to, "the proxy routes")
                time.sleep(5)  # only then does it trust a majority that it has seen earlier
                yield proxy
            finally:
                kill_working_in(proxy.script.parent)


class TestOneProxy:
    """The order matters: a later test replaces the primary, and the last one ends the proxy."""

    def test_a_pause_of_the_primary_and_most_sentinels_closes_no_client(self, proxy: Proxy) -> None:
        with proxy.client() as client:
            before = client.client_id()
            with proxy.frozen(proxy.machine.primary(), *proxy.machine.sentinel_ports[1:]):
                time.sleep(4)
            assert client.client_id() == before
        wait_for(lambda: proxy.leads_to() == proxy.machine.primary())

    def test_a_client_that_comes_back_at_once_waits_for_the_next_primary(self, proxy: Proxy) -> None:
        port = proxy.machine.primary()
        primary = proxy.machine.at(port)
        with proxy.client() as client:
            primary.replicaof("127.0.0.1", min({*proxy.machine.ports} - {port}))
            with pytest.raises(redis.ConnectionError):
                wait_for(lambda: not client.ping(), "the proxy closes the client")
        primary.replicaof("no", "one")
        assert proxy.leads_to() == port

    def test_during_reloads_old_clients_stay_and_new_ones_reach_only_the_primary(self, proxy: Proxy) -> None:
        reached = []
        with proxy.client() as client, repeating(lambda: reached.append(proxy.leads_to()), pause=0.01, limit=60):
            before = client.client_id()
            for _ in range(3):
                proxy.reload()
                reached.append(proxy.leads_to())
            assert client.client_id() == before
        assert {*reached} == {proxy.machine.primary()}

    def test_a_worker_that_is_stopping_does_not_deny_the_primary(self, proxy: Proxy) -> None:
        """It may get a check of the next worker. After a 503 for the primary, the earlier workers lose their clients."""
        proxy.reload()
        port = wait_for(proxy.leads_to)
        with socket.socket(socket.AF_UNIX) as check:
            check.settimeout(30)
            check.connect(str(proxy.script.with_name("named.sock")))
            check.sendall(f"GET /here:{port} HTTP/1.0\r\n".encode())
            proxy.reload()
            wait_for(proxy.leads_to)
            check.sendall(b"\r\n")
            assert check.recv(100).split()[1] in (b"200", b"425")

    def test_clients_from_before_a_reload_leave_a_frozen_primary_too(self, proxy: Proxy) -> None:
        old = proxy.machine.primary()
        with proxy.client() as earlier:
            proxy.reload()
            with proxy.client() as later, proxy.frozen(old):
                proxy.machine.at(proxy.machine.sentinel_ports[0]).execute_command("SENTINEL FAILOVER cache")
                for client in (earlier, later):
                    with pytest.raises(redis.ConnectionError):
                        client.ping()
                wait_for(lambda: proxy.leads_to() not in (0, old), "the proxy has found the new primary")

    @pytest.mark.long
    def test_clients_are_closed_once_most_sentinels_have_been_silent_for_down_after(self, proxy: Proxy) -> None:
        with proxy.client() as earlier:
            proxy.reload()
            assert proxy.leads_to()
            with proxy.frozen(*proxy.machine.sentinel_ports[1:]):
                with pytest.raises(redis.ConnectionError):
                    earlier.blpop("nothing")
                assert proxy.leads_to() == 0

    def test_the_proxy_ends_on_a_signal_to_its_main_process(self, proxy: Proxy) -> None:
        os.kill(int(proxy.script.with_name("server.pid").read_text()), signal.SIGTERM)
        wait_for(lambda: not working_in(proxy.script.parent), "haproxy and its workers have ended")
