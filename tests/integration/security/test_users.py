"""Users of real servers are set up and rotated while clients log in anew for every write; judged by other clients."""

from __future__ import annotations

import time
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import NAMES, newest_valkey, oldest_redis, releases
from tests.kit.loopback.clusters import Lab, codes, fail_over, found, lab
from tests.kit.loopback.users import ADMIN, FIRST, NEW, REPL, SHOP, at, context, deploy, everyone, user
from tests.kit.projects.environments import logs_in
from tests.kit.traffic.login_writer import knocking
from tests.kit.waiting import wait_for

from shardwright.engines import Role
from shardwright.errors import ApplyError, ObservationError
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.secret import Secret
from shardwright.modes.cluster.control.proof import verify_only
from shardwright.spec.load import loads
from shardwright.spec.model import Security

pytestmark = [pytest.mark.engine, pytest.mark.independent]


CLUSTER = """
name: c
engine: {}
hosts: [{{name: h, address: 127.0.0.1, connect: "@local", instances: 6}}]
spread: none
security: {{password: {{env: P}}}}
users:
  root: {{role: operator, password: {{env: ADMIN}}}}
  copier: {{role: replication, password: {{env: REPL}}}}
  shop: {{role: app, password: {{env: SHOP}}}}
"""


def links(made: Lab) -> set[str]:
    told = [at(port, "root", ADMIN).info("replication") for port in made.ports]
    return {info["master_link_status"] for info in told if info["role"] == "slave"}


def copies(made: Lab) -> list[tuple[int, int]]:
    """How often replicas have begun to copy each server."""
    told = [at(port, "root", ADMIN).info("stats") for port in made.ports]
    return [(info["sync_full"], info["sync_partial_ok"]) for info in told]


@newest_valkey
@pytest.mark.parametrize("before", [FIRST, None])
@pytest.mark.covers("users")
def test_users_replace_the_one_password_and_nobody_is_refused_until_the_end(
    tmp_path: Path, binary: Path, before: str | None
) -> None:
    with lab(tmp_path, binary=binary, password=before) as made:
        assert deploy(made, Security(Secret(before) if before else None, open=before is None))[0].healthy
        security = Security(Secret(before) if before else None, users=everyone(made))
        with ExitStack() as until_the_end:
            clients = until_the_end.enter_context(knocking(made.ports, [before]))

            def hear(event: ProgressEvent) -> None:
                if event.moment is Moment.STARTED and event.phase == "limit the users":
                    until_the_end.close()

            report, steps = deploy(made, security, hear)
        assert report.healthy, report.findings
        assert clients.refused == []
        assert clients.logins[0] > 0
        assert sum("limit the user default" in step for step in steps) == len(made.ports)
        for port in made.ports:
            assert not logs_in("127.0.0.1", port, before, "default")
            assert logs_in("127.0.0.1", port, ADMIN, "root")
            assert logs_in("127.0.0.1", port, REPL, "copier")
            assert logs_in("127.0.0.1", port, SHOP, "shop")
            with pytest.raises(redis.exceptions.NoPermissionError):
                at(port, "shop", SHOP).get("other")
            assert at(port, "root", ADMIN).config_get("master*")["masteruser"] == "copier"
        assert deploy(made, security)[1] == ()

        leader = next(p for p in made.ports if at(p, "root", ADMIN).info("replication")["role"] == "slave")
        fail_over(at(leader, "root", ADMIN))
        wait_for(lambda: links(made) == {"up"}, "replicas follow their new primary by the new login")


@oldest_redis
def test_each_user_gets_another_password_without_a_refused_login(tmp_path: Path, binary: Path) -> None:
    """`min-replicas-to-write`: a link that breaks would refuse writes."""
    with lab(tmp_path, binary=binary, password=FIRST, settings={"min-replicas-to-write": "1"}) as made:
        users = everyone(made)
        assert deploy(made, Security(Secret(FIRST), users=users))[0].healthy

        def rotated(old: str) -> Security:
            changed = (
                replace(u, password=Secret(f"{NEW} {u.name}"), **{old: u.password}) if u.password else u for u in users
            )
            return Security(users=tuple(changed))

        with knocking(made.ports, users={"shop": SHOP}) as with_old:
            report, _ = deploy(made, rotated("previous"))
            assert report.healthy, report.findings
            time.sleep(0.2)
        assert {f.subject for f in found(report, "password-previous")} == {"users.root", "users.copier", "users.shop"}
        with knocking(made.ports, users={"shop": f"{NEW} shop"}) as with_new:
            report, _ = deploy(made, rotated("retired"))
        assert report.healthy, report.findings
        assert with_old.refused == with_new.refused == []
        assert min(with_old.logins[0], with_new.logins[0]) > 0
        assert {f.severity.value for f in found(report, "password-retired")} == {"ok"}
        assert deploy(made, rotated("retired"))[1] == ()
        for port in made.ports:
            for name, old in (("root", ADMIN), ("copier", REPL), ("shop", SHOP)):
                assert not logs_in("127.0.0.1", port, old, name)
                assert logs_in("127.0.0.1", port, f"{NEW} {name}", name)


@releases(NAMES[0], long=NAMES[1:])  # replicas of each send other commands
def test_default_is_limited_without_breaking_the_links_of_replicas(tmp_path: Path, binary: Path) -> None:
    """They logged in as `default`."""
    with lab(tmp_path, binary=binary, password=FIRST) as made:
        text = CLUSTER.format(made.topology.product)
        env = {"P": FIRST, "ADMIN": ADMIN, "REPL": REPL, "SHOP": SHOP}
        before, after = (loads(text + limit, env=env)[0].security for limit in ("", "  default: {role: readonly}\n"))
        assert deploy(made, before)[0].healthy
        synced = copies(made)
        report, steps = deploy(made, after)
        time.sleep(2.5)  # replicas say once a second how far they are
        assert report.healthy, report.findings
        assert len(steps) == len(made.ports)
        assert copies(made) == synced
        for port in made.ports:
            assert logs_in("127.0.0.1", port, FIRST, "default")
            with pytest.raises(redis.exceptions.NoPermissionError):
                at(port, "default", FIRST).set("k:1", "v")


@releases("redis-7.0", "valkey-9.1")
def test_a_user_that_was_changed_on_one_server_is_repaired(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, binary=binary, password=FIRST) as made:
        security = Security(Secret(FIRST), users=everyone(made))
        assert deploy(made, security)[0].healthy
        changed = at(made.ports[2], "root", ADMIN)
        for rules, code in (
            ("shop +config|set", "user-unlike"),
            ("shop ~other", "user-unlike"),
            ("shop off", "user-unlike"),
            ("shop nopass", "user-unlike"),
            ("copier -psync", "user-unlike"),
            ("default on nopass", "user-unlike"),
        ):
            changed.execute_command("ACL", "SETUSER", *rules.split(" "))
            report = verify_only(made.topology, context(made, security), canary=False).report
            assert code in codes(report, "error"), (rules, report.findings)
            report, steps = deploy(made, security)
            assert report.healthy, (rules, report.findings)
            assert len(steps) == (2 if rules.startswith("default") else 1), (rules, steps)  # its sessions end, too
        for port in made.ports:
            at(port, "root", ADMIN).execute_command("ACL", "SETUSER", "stranger", "on", ">word", "+@all")
        report, steps = deploy(made, security)
        assert (report.healthy, steps) == (True, ())
        assert [f.subject for f in found(report, "user-unnamed")] == ["stranger"]


@releases("redis-7.0", "valkey-9.1")
def test_a_missing_right_is_named_and_not_taken_for_a_wrong_password(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, binary=binary, password=FIRST) as made:
        for port in made.ports:
            at(port, "default", FIRST).execute_command("ACL", "SETUSER", "default", "-cluster|myid")
        with pytest.raises(ObservationError) as caught:
            made.verify()
    assert caught.value.code == "user-lacks-rights"
    assert "cluster|myid" in caught.value.message


@releases("redis-7.0", "valkey-9.1")
def test_a_rule_that_a_server_refuses_changes_no_server(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, binary=binary, password=FIRST) as made:
        assert deploy(made, Security(Secret(FIRST)))[0].healthy
        wrong = replace(user(made, "shop", Role.APP, SHOP), rules=("~*", "+nosuchcommand"))
        with pytest.raises(ApplyError) as caught:
            deploy(made, Security(Secret(FIRST), users=(wrong,)))
        assert "nosuchcommand" in caught.value.message
        assert SHOP not in caught.value.message
        assert {tuple(at(port, "default", FIRST).acl_users()) for port in made.ports} == {("default",)}
