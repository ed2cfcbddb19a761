"""The steps of "A password has leaked", on real servers and Sentinels."""

from __future__ import annotations

import re
import shutil
import signal
import threading
from contextlib import contextmanager, suppress

import pytest
import redis
from tests.kit.hints.incidents import on_page
from tests.kit.monitoring.metrics import EXPORTER, scrape
from tests.kit.monitoring.sidecar_login import SIDECAR, password_in
from tests.kit.projects.environments import CANARY, INVENTORY, NEXT, logs_in
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(600)]

ADDRESS = "127.0.0.2"
"""Members on 127.0.0.1 get no users of their own."""
SENTINELS = 20_000
PASSWORD = "password: {env: SHARDWRIGHT_PASSWORD}"
CHANGING = "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
RETIRED = "password: {env: NEXT_PASSWORD}, retired: {env: SHARDWRIGHT_PASSWORD}"
LONG = pytest.mark.long
EXPORTERS, PROXIES = 5, 10
KILL_AT = """
import os, signal
from shardwright.members.security.control import password_rotation

password_rotation.{function} = lambda *_: os.kill(os.getpid(), signal.SIGKILL)
"""


class Members:
    """A deployment with the first password."""

    def __init__(self, local, mode, more):
        self.local, self.servers, self.sentinels = local, local.ports, []
        self.spec = local.spec().replace("127.0.0.1", ADDRESS) + more
        if mode != "cluster":
            self.servers = local.ports[:3]
            self.sentinels = [port + SENTINELS for port in self.servers]
            self.spec = self.spec.replace("shards: 3\nreplicas: 1", "mode: sentinel").replace("bus_offset: 10\n", "")
            self.spec = re.sub(r"ports: \[.*\]", f"ports: {self.servers}", self.spec)
        if mode == "open Sentinels":
            self.spec += "sentinel: {open: true}\n"
        self.run(PASSWORD, "deploy")

    def run(self, passwords, *words):
        self.local.write(self.spec.replace(PASSWORD, passwords))
        result = self.local.shardwright(*words, ".")
        assert result.code == 0, result
        return " ".join((result.out + result.err).split())

    def logins(self):
        """Each port, with each user that takes the first password there."""
        with redis.Redis(ADDRESS, self.servers[0], password=CANARY, decode_responses=True) as client:
            users = client.acl_users()
        has_open_sentinels = "open: true" in self.spec
        pairs = [(port, user) for port in self.servers for user in users]
        pairs += [
            (port, user) for port in self.sentinels for user in users if user != "default" or not has_open_sentinels
        ]
        assert all(logs_in(ADDRESS, port, CANARY, user) for port, user in pairs)
        return pairs

    def ask(self, port, *command):
        with redis.Redis(ADDRESS, port, password=NEXT, decode_responses=True) as client:
            return client.execute_command(*command)

    def roles(self, password):
        return [redis.Redis(ADDRESS, port, password=password).role()[0].decode() for port in self.servers]

    def assert_replaced(self, logins, sessions, roles):
        assert [session.name for session in sessions if session.seen != {CANARY}] == []
        assert [session.name for session in sessions if session.is_open] == []
        assert [pair for pair in logins if logs_in(ADDRESS, pair[0], CANARY, pair[1])] == []
        assert [pair for pair in logins if not logs_in(ADDRESS, pair[0], NEXT, pair[1])] == []
        assert self.roles(NEXT) == roles
        for port, role in zip(self.servers, roles, strict=True):
            if role == "slave":
                wait_for(lambda port=port: self.ask(port, "ROLE")[3] == "connected")


@contextmanager
def members_of(directory, mode, more=""):
    with claimed(directory) as local:
        yield Members(local, mode, more)


class Session:
    """One connection with the first password. It reads the password that its member sends to the others."""

    def __init__(self, port, user, *, of_sentinel):
        self.name, self.is_open, self.seen = f"{user} on {port}", True, set()
        self._question = (
            ("SENTINEL", "CONFIG", "GET", "sentinel-pass") if of_sentinel else ("CONFIG", "GET", "masterauth")
        )
        self.connection = redis.Connection(ADDRESS, port, username=user, password=CANARY, protocol=2, socket_timeout=30)
        self.connection.connect()

    def read(self):
        """After a closed connection, redis-py logs in again."""
        try:
            self.connection.send_command(*self._question)
            self.seen.add(self.connection.read_response()[1].decode())
        except redis.ConnectionError:
            self.is_open = False


@contextmanager
def reading(members):
    sessions = [Session(port, user, of_sentinel=port in members.sentinels) for port, user in members.logins()]
    is_over = threading.Event()

    def read_all():
        for session in sessions:
            session.read()

    def keep_reading():
        while not is_over.wait(0.02):
            read_all()

    read_all()
    thread = threading.Thread(target=keep_reading)
    thread.start()
    try:
        yield sessions
    finally:
        is_over.set()
        thread.join()
        read_all()
        for session in sessions:
            with suppress(OSError):
                session.connection.disconnect()


@pytest.mark.long
@pytest.mark.parametrize(
    ("mode", "verb"),
    [
        ("sentinel", "deploy"),
        ("sentinel", "apply"),
        ("open Sentinels", "deploy"),
        ("cluster", "deploy"),
    ],
)
def test_no_session_with_the_leaked_password_reads_the_new_one(tmp_path, mode, verb):
    with members_of(tmp_path, mode) as members:
        logins = members.logins()
        assert any(user.startswith("shardwright:member:replication:") for _, user in logins)
        roles = members.roles(CANARY)
        assert "Writes fail until" in members.run(RETIRED, verb, "--dry")

        with reading(members) as sessions:
            assert "Writes fail until" in members.run(RETIRED, verb)
        members.assert_replaced(logins, sessions, roles)
        assert "nothing was changed" in members.run(RETIRED, verb)


@LONG
@pytest.mark.parametrize("mode", ["cluster", "sentinel", "open Sentinels"])
@pytest.mark.parametrize("function", ["closed_commands", "password_of"], ids=["in the swap", "after the swap"])
def test_a_killed_run_is_finished_by_the_next(tmp_path, mode, function):
    with members_of(tmp_path, mode) as members:
        local, logins, roles = members.local, members.logins(), members.roles(CANARY)
        with reading(members) as sessions:
            local.write(members.spec.replace(PASSWORD, RETIRED))
            (local.directory / "inventory.py").write_text(INVENTORY + KILL_AT.format(function=function))
            assert local.run().code == -signal.SIGKILL
            (local.directory / "inventory.py").write_text(INVENTORY)
            if function == "password_of":
                for port in members.sentinels:
                    wait_for(lambda port=port: takes_primary_for_down(members, port))
            members.run(RETIRED, "deploy")
        members.assert_replaced(logins, sessions, roles)
        assert "password-unnamed" not in members.run(RETIRED, "verify")


def takes_primary_for_down(members, port):
    with redis.Redis(ADDRESS, port, username="default", password=NEXT) as sentinel:
        return sentinel.sentinel_master(members.local.name)["is_sdown"]


@LONG
@pytest.mark.skipif(not (EXPORTER.exists() and shutil.which("haproxy")), reason="no exporter or haproxy")
def test_the_steps_of_the_manual_end_with_a_new_password_for_the_sidecars(tmp_path):
    sidecars = f"exporter: {{port_offset: {EXPORTERS}}}\nhaproxy: {{port_offset: {PROXIES}}}\n"
    with members_of(tmp_path, "sentinel", sidecars) as members:
        local, first = members.local, members.servers[0]
        variables = {"NEW_PASSWORD": NEXT, "LEAKED_PASSWORD": CANARY, "INTERIM_PASSWORD": "interim-" * 4}
        environment = local.environ() | variables
        local.environ = lambda: environment
        revealed, ports = password_in(local.config(first + EXPORTERS)), (*members.servers, *members.sentinels)

        def run(fields, command):
            local.write(members.spec.replace(f"security: {{{PASSWORD}}}", fields))
            result = local.shardwright(*command.split()[1:])
            assert result.code == 0, result
            for port in members.servers:
                with redis.Redis(ADDRESS, port + PROXIES, password=NEXT) as client:
                    assert client.set("through", port)

        leak, deploy = on_page("A password has leaked", "retired"), on_page("A password has leaked", "deploy")
        run(leak, deploy)
        assert password_in(local.config(first + EXPORTERS)) == revealed
        run(leak, on_page("A password has leaked", "verify"))
        settled = leak.replace(", retired: {env: LEAKED_PASSWORD}", "")
        run(settled + "\n" + on_page("A password has leaked", "role: exporter"), deploy)
        run(settled, deploy)

        assert [port for port in ports if logs_in(ADDRESS, port, revealed, SIDECAR)] == []
        assert [port for port in ports if logs_in(ADDRESS, port, variables["INTERIM_PASSWORD"], "interim")] == []
        assert [port for port in ports if logs_in(ADDRESS, port, CANARY)] == []
        wait_for(lambda: is_scraped(first + EXPORTERS))


def is_scraped(port):
    try:
        return scrape(port)["redis_up"] == 1
    except OSError:  # it restarts
        return False


@LONG
def test_a_planned_change_closes_no_session(tmp_path):
    with members_of(tmp_path, "sentinel") as members, reading(members) as sessions:
        assert "Writes fail" not in members.run(CHANGING, "deploy")
        assert "Writes fail" not in members.run(RETIRED, "deploy")
    assert [session.name for session in sessions if not session.is_open] == []
