"""What a deploy takes out of the files, it takes off the servers and Sentinels. Here they are fake, and in pods."""

import json
from base64 import b64encode
from contextlib import suppress
from itertools import count

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_cluster.users import User
from tests.kit.fake_kubernetes.runs import PASSWORDS, Deployment, deployed
from tests.kit.fake_kubernetes.stepped_reconciler import stepped_reconciler

from shardwright.errors import PlanError
from shardwright.members.security.revocations import Member
from shardwright.model.consent import hazards_of
from shardwright.model.run import Command
from shardwright.server.accounts import users_of
from shardwright.server.replies import parse_clients
from shardwright.spec.model import Security

OLD, NEW = PASSWORDS["NEXT"], "the-third-password-0123456789"
SHOP = {"users": {"shop": {"role": "app", "password": {"env": "NEXT"}}}}
REMOVED = {"users": None}
SWITCHED_OFF = {"users": {"shop": {"role": "none", "password": None}}}
REPLACED = {"users": {"shop": {"password": {"command": ["echo", NEW], "env": None}}}}
MODES = ("cluster", "sentinel", "standalone")


def servers(deployment):
    return [deployment.kubernetes.server(pod) for pod in deployment.kubernetes.members]


def logins(deployment, user="shop", password=OLD):
    return sum(user in server.users and server.users[user].accepts(password) for server in servers(deployment))


def drift(deployment, edit=None):
    return {row.code for row in deployment.run(Command.DRIFT, edit).report.drift}


def asked(run):
    with pytest.raises(PlanError, match="last step") as refusal:
        run()
    return {hazard.code for hazard in hazards_of(refusal.value)}


def make_by_hand(deployment):
    for server in servers(deployment):
        server.users["shop"] = User("shop")
        server.users["shop"].change(("on", f">{OLD}", "~*", "+get"))


@pytest.mark.parametrize("mode", MODES)
def test_a_removed_user_is_deleted_without_a_consent(mode):
    deployment = deployed(mode, SHOP)
    assert drift(deployment, REMOVED) == {"user-kept", "drift-object"}
    assert deployment.deploy(REMOVED).report.healthy
    assert [server for server in servers(deployment) if "shop" in server.users] == []
    assert drift(deployment, REMOVED) == set()
    assert not deployment.deploy(REMOVED).changed


@pytest.mark.parametrize("edit", [REMOVED, SWITCHED_OFF], ids=["removed", "role-none"])
def test_the_login_ends_at_once_and_the_sessions_wait_for_a_consent(edit):
    deployment = deployed("cluster", SHOP)
    server = servers(deployment)[0]
    server.open_sessions.append("shop")
    assert asked(lambda: deployment.deploy(edit)) == {"disconnects-clients"}
    assert logins(deployment) == 0
    assert server.open_sessions == ["shop"]
    assert drift(deployment, edit) == {"user-unlike"}

    assert deployment.deploy(edit, allow=("disconnects-clients",)).report.healthy
    assert server.open_sessions == []
    assert drift(deployment, edit) == set()


@pytest.mark.parametrize(
    ("fields", "counts"),
    [("cmd=role lib-name=", False), ("cmd=role lib-name=redis-py", True), ("cmd=get lib-name=", True)],
)
def test_the_connection_by_which_the_reconciler_asks_for_roles_is_no_session(fields, counts):
    users = users_of([b"user admin on nopass ~* &* +@all"])
    member = Member(users, Security(), clients=parse_clients(f"id=7 name= flags=N user=admin {fields}"))
    assert bool(member.sessions("admin")) is counts


def test_a_removal_that_waits_for_its_consent_can_be_reverted():
    deployment = deployed("cluster", SHOP)
    server = servers(deployment)[0]
    before = server.users["shop"].line()
    server.open_sessions.append("shop")
    asked(lambda: deployment.deploy(REMOVED))
    assert deployment.deploy().report.healthy
    assert server.users["shop"].line() == before
    assert server.open_sessions == ["shop"]


@pytest.mark.parametrize("mode", MODES)
def test_a_replaced_password_goes_in_the_last_step_with_a_consent(mode):
    deployment = deployed(mode, SHOP)
    everyone = len(servers(deployment))
    assert asked(lambda: deployment.deploy(REPLACED)) == {"locks-out-clients"}
    assert logins(deployment, password=NEW) == everyone
    assert logins(deployment) == everyone
    assert drift(deployment, REPLACED) == {"password-unnamed"}

    assert deployment.deploy(REPLACED, allow=("locks-out-clients",)).report.healthy
    assert logins(deployment) == 0
    assert drift(deployment, REPLACED) == set()


def test_a_user_that_was_made_by_hand_stays_even_with_the_name_of_a_removed_one():
    deployment = deployed("standalone", SHOP)
    deployment.deploy(REMOVED)
    make_by_hand(deployment)
    assert deployment.deploy(REMOVED).report.healthy
    assert logins(deployment) == 1
    assert drift(deployment, REMOVED) == {"user-kept"}


@pytest.mark.parametrize(
    ("first", "killed", "last"), [(SHOP, REMOVED, REMOVED), ({}, SHOP, {})], ids=["removal", "reverted-addition"]
)
def test_no_user_is_left_wherever_the_run_before_was_killed(first, killed, last):
    for effects in count():
        deployment, done = deployed("standalone", first), count(1)
        deployment.is_killed = lambda done=done, effects=effects: next(done) > effects
        has_ended = False
        with suppress(Killed):
            has_ended = deployment.deploy(killed).report.healthy
        deployment.is_killed = bool
        assert deployment.deploy(last).report.healthy
        assert "shop" not in servers(deployment)[0].users, f"killed after {effects} effects"
        if has_ended:
            break
    assert effects > 2


def test_the_reconciler_removes_a_user():
    deployment = deployed("sentinel", SHOP)
    deployment.reconcile(REMOVED)
    assert logins(deployment) == 0


def test_a_question_of_the_reconciler_keeps_no_replaced_password_valid(tmp_path):
    deployment = Deployment("standalone", {"security": {"password": {"env": None, "secret": "login/password"}}})
    file = tmp_path / "cluster.yml"

    def set_password(text):
        data = {"password": b64encode(text.encode()).decode()}
        deployment.api.put("Secret", {"metadata": {"name": "login"}, "data": data})

    def reconcile():
        for _ in range(12):
            reconciler._step()
        return deployment.api.objects["ConfigMap"]["cache-status"]["data"]["phase"]

    def declare_shop(password):
        shop = {"role": "app", "password": {"command": ["echo", password]}}
        file.write_text(json.dumps(deployment.fields | {"users": {"shop": shop}}))

    set_password(PASSWORDS["PASSWORD"])
    declare_shop(OLD)
    with deployment.connection() as api:
        reconciler = stepped_reconciler(file, api, deployment.clock, print)
        reconciler.inputs.passwords._keep = 0
        assert reconcile() == "Proved"
        declare_shop("another-password-0123456789")
        assert reconcile() == "Blocked"

        set_password(NEW)
        assert reconcile() == "Blocked"
    assert logins(deployment, "default", NEW) == 1
    assert logins(deployment, "default", PASSWORDS["PASSWORD"]) == 0
    assert logins(deployment) == 1
