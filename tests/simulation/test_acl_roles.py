"""From Valkey 9.2 on, a user can hold roles of the server. They add rights that its own rules don't show."""

from dataclasses import replace

from tests.kit.simulation.simulations import servers_for
from tests.kit.simulation.strategies import topology

from shardwright.engines.acl_roles import Role, acl_rules
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.secret import Secret
from shardwright.modes.cluster.control.proof import verify_only
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.server.accounts import users_of
from shardwright.spec.load import loads
from shardwright.spec.model import Security, UserSpec

THREE = topology(3, 1)
SHOP = UserSpec("shop", Role.APP, password=Secret("of the shop"), rules=acl_rules(Role.APP, "valkey"))
SECURITY = replace(Security(Secret("of the operator")), users=(SHOP,))


def context(cluster):
    transport = cluster.transport(SECURITY.password)
    rotation = Rotation(SECURITY, transport, transport.logging_in_with)
    return RunContext(transport, cluster.clock, cluster.prober(), SECURITY, rotation=rotation)


def test_a_role_that_was_given_by_hand_is_reported_and_a_deploy_takes_it_away():
    cluster = servers_for(THREE, settings=dict.fromkeys(("requirepass", "masterauth"), "of the operator"))
    assert form_and_verify(THREE, context(cluster), canary=False).report.healthy
    for server in cluster.servers:
        server.users["shop"].change(["role=admin"])

    report = verify_only(THREE, context(cluster), canary=False).report
    assert not report.healthy
    assert any(finding.code == "user-unlike" and "shop" in finding.message for finding in report.findings)

    assert form_and_verify(THREE, context(cluster), canary=False).report.healthy
    assert [server for server in cluster.servers if "role=" in server.users["shop"].line()] == []


def test_a_role_with_the_name_of_a_user_does_not_hide_that_user():
    users = users_of([b"user shop on nopass ~* +get role=shop", b"role shop ~* +@all", b"role admin ~* +@all"])
    assert list(users) == ["shop"]
    assert users["shop"].open


def test_servers_of_two_versions_each_get_the_rules_that_they_know():
    text = """
name: cache
mode: standalone
engine: redis
hosts: [{name: here, address: 127.0.0.1, connect: "@local"}]
security: {password: {env: PASSWORD}}
users: {reports: {role: readonly, password: {env: REPORTS}}}
"""
    security = loads(text, env={"PASSWORD": "main-4f1c9a7be2d05386", "REPORTS": "read-4f1c9a7be2d05386"})[0].security
    of_redis = replace(THREE, product="redis")
    cluster = servers_for(of_redis, settings=dict.fromkeys(("requirepass", "masterauth"), "main-4f1c9a7be2d05386"))
    old, new = cluster.servers[:2]
    old.version, new.version = "7.4.2", "8.0.2"
    transport = cluster.transport(security.password)
    rotation = Rotation(security, transport, transport.logging_in_with)
    rotation.admit(of_redis.nodes)
    assert "+vsim" not in old.users["reports"].rules
    assert "+vsim" in new.users["reports"].rules
    assert rotation.forecast(rotation.survey(of_redis.nodes)) == ((), ())
