"""Real servers and Sentinels go through the stages of passwords that change in their Secret, and restart in between."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from tests.integration.security.rotation import SETTINGS, deploy
from tests.kit.engines.releases import newest_valkey, releases
from tests.kit.loopback.clusters import lab
from tests.kit.loopback.sentinels import OPTIONS, PASSWORD, WORDS, Machine, machine_in
from tests.kit.projects.environments import logs_in
from tests.kit.traffic.login_writer import knocking

from shardwright.app.environment import Environment
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.password_history import PasswordHistory, rotating
from shardwright.server.file_quoting import directive
from shardwright.server.users import lines
from shardwright.spec.model import Security

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.long, pytest.mark.timeout(400)]
KEEP = 100
USERS = """
users:
  copy: {role: replication, password: {env: copy}}
  watch: {role: sentinel, password: {env: watch}}
  shop: {role: app, password: {env: shop}}
"""


class Stages:
    """The passwords of all users. In version N, each is its first one with N after it."""

    def __init__(self, first: Security) -> None:
        self.first = self.wanted = self.security = first
        self.now = 10 * KEEP
        self.histories = {
            one.name: PasswordHistory(one.password, one.password) for one in (first.default, *first.others)
        }

    def change(self, version: str) -> None:
        users = tuple(replace(one, password=Secret(one.password.reveal() + version)) for one in self.first.users)
        self.wanted = Security(Secret(self.first.password.reveal() + version), users=users)
        for user in (self.wanted.default, *users):
            self.histories[user.name] = self.histories[user.name].changed_to(user.password)

    def begin(self) -> Security:
        deployed = "\n".join((directive("requirepass", self.security.password.reveal()), *lines(self.security)))
        self.security = rotating(self.wanted, self.histories, deployed, self.now - KEEP)
        return self.security

    def prove(self) -> None:
        self.histories = {name: one.proved(self.now - KEEP, self.now) for name, one in self.histories.items()}

    def accepted(self, ports) -> set[str]:
        """The versions that log in. All users on all ports must agree."""
        users = (self.first.default, *self.first.others)
        found = {
            frozenset(n for n in ("", "1", "2") if logs_in("127.0.0.1", port, user.password.reveal() + n, user.name))
            for port in ports
            for user in users
        }
        assert len(found) == 1, found
        return {*found.pop()}


@newest_valkey
def test_a_cluster_refuses_no_valid_login_through_two_changes(tmp_path: Path, binary: Path) -> None:
    stages = Stages(Security(Secret(PASSWORD)))
    with lab(tmp_path, binary=binary, password=PASSWORD, settings=SETTINGS) as made:

        def step() -> set[str]:
            report, _ = deploy(made, stages.begin())
            assert report.healthy, report.findings
            assert [one for one in report.findings if one.code.startswith("password-")] == []
            stages.prove()
            return stages.accepted(made.ports)

        assert step() == {""}
        with knocking(made.ports, [PASSWORD]) as with_old:
            stages.change("1")
            assert (step(), step()) == ({"", "1"}, {"", "1"})
            stages.now += KEEP // 2
            stages.change("2")
            assert (step(), step()) == ({"", "1", "2"}, {"", "1", "2"})
        with knocking(made.ports, [PASSWORD + "2"]) as with_new:
            stages.now += KEEP // 2
            assert step() == {"1", "2"}
            stages.now += KEEP // 2
            assert step() == {"2"}
        assert (with_old.refused, with_new.refused) == ([], [])
        assert min(with_old.logins[0], with_new.logins[0]) > 0


@releases("redis-7.0", "valkey-9.1")
def test_sentinels_and_users_change_twice_and_back_beside_restarts(tmp_path: Path, binary: Path, monkeypatch) -> None:
    with machine_in(tmp_path, binary) as machine:
        machine.more = OPTIONS + USERS
        first = machine.environment
        stages = Stages(first.spec.security)
        staged = property(lambda _: Environment(first.path, replace(first.spec, security=stages.security)))
        monkeypatch.setattr(Machine, "environment", staged)

        def step(*restarted: int) -> set[str]:
            """The processes at these ports start from their new files, before the others have heard of the stage."""
            machine.password = stages.begin().password.reveal()
            for port in restarted:
                machine.kill(port)
            machine.start()
            assert not any(code.startswith("password-") for code in machine.deploy())
            stages.prove()
            return stages.accepted(machine.running)

        assert step() == {""}
        replica, sentinel = machine.ports[1], machine.sentinel_ports[2]
        stages.change("1")
        assert step(replica, sentinel) == {"", "1"}
        stages.change("2")
        assert (step(), step(replica, sentinel)) == ({"", "1", "2"}, {"", "1", "2"})
        assert machine.at(replica).config_get("masterauth") == {"masterauth": WORDS["copy"] + "2"}
        stages.change("")
        assert (step(), step()) == ({"", "1", "2"}, {"", "1", "2"})
        for port in (replica, sentinel):  # each lacks one of the two passwords that end together
            for user in (stages.first.default, *stages.first.others):
                machine.at(port).execute_command("ACL", "SETUSER", user.name, f"<{user.password.reveal()}1")
        stages.now += KEEP
        assert step() == {""}
