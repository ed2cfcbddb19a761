"""A run names the live settings and rights that it would end, and the lines that it prints keep them."""

import json
import re
from contextlib import closing

import pytest
import redis
from tests.kit.engines.releases import release_or_skip
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, NEXT, client
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.projects.local_sentinels import Deployment

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]

EVENTS = "notify-keyspace-events"
CODES = ("drift-setting", "drift-setting-undeclared", "drift-user-rights", "user-kept")
SHOP = "  shop: {role: app, password: {file: shop.password}}\n"
REPORTS_PASSWORD = "reports-7c1f0a9e44b2d6e3"


def run(deployment, verb, *options):
    result = deployment.shardwright(verb, ".", *options)
    assert result.code == 0, result
    return result


def ask(port, *command):
    with closing(client("127.0.0.1", port)) as server:
        return server.execute_command(*command)


def setting(port, name):
    with closing(client("127.0.0.1", port)) as server:
        return server.config_get(name)[name]


def users_on(port):
    """Redis 7.0 lists the rules of a user in any order."""
    return [sorted(line.split()) for line in ask(port, "ACL", "LIST")]


def replaced(findings):
    """The warnings by subject. Each must be there only once."""
    warnings = [one for one in findings if one["code"] in CODES and one["severity"] == "warning"]
    assert len(warnings) == len({one["subject"] for one in warnings}), warnings
    return {one["subject"]: one for one in warnings}


def planned(deployment, *options):
    return replaced(json.loads(run(deployment, "plan", "--json", *options).out)["warnings"])


def reported(deployment):
    return replaced(json.loads((deployment.directory / "reports/latest.json").read_text())["findings"])


def line_of(finding):
    return re.search("write  (.*?)  under", finding["hint"])[1]


def keep_password(deployment):
    path = deployment.directory / "shop.password"
    path.touch(0o600)
    path.write_text(NEXT)


@pytest.mark.long
@pytest.mark.parametrize(
    "release", [None, pytest.param(("redis", "7.0"), marks=pytest.mark.long)], ids=["bundled", "redis"]
)
def test_the_lines_of_a_preview_keep_what_a_restart_would_drop(tmp_path, monkeypatch, release):
    with claimed(tmp_path) as local:
        variables = local.environ() | {"REPORTS_PASSWORD": REPORTS_PASSWORD}
        monkeypatch.setattr(local, "environ", variables.copy)
        port = local.ports[0]
        spec = STANDALONE.format(name=local.name, port=port)
        if release is not None:  # it words the rules of a user in its own way
            (tmp_path / "redis-server").symlink_to(release_or_skip(*release))
            spec = spec.replace("engine: bundled", f"engine: {{product: redis, program: {tmp_path}/redis-server}}")
        keep_password(local)
        local.write(f"{spec}users:\n{SHOP}settings:\n  timeout: 300\n  hz: 20\n")
        run(local, "deploy")
        assert reported(local) == {}

        application = redis.Redis("127.0.0.1", port, username="shop", password=NEXT)
        with closing(application), pytest.raises(redis.exceptions.NoPermissionError):
            application.config_get(EVENTS)
        assert f'{EVENTS}: "Egx"  under settings' in run(local, "verify", "--json").out.replace("\\", "")

        ask(port, "CONFIG", "SET", EVENTS, "Egx", "timeout", "60")
        ask(port, "ACL", "SETUSER", "shop", "-del")
        ask(port, "ACL", "SETUSER", "reports", "on", f">{REPORTS_PASSWORD}", "~report:*", "+get", "(~log +xadd)")
        users = users_on(port)
        # The edit of hz is the user's own, and tcp-backlog needs a restart.
        edited = "settings:\n  hz: 30\n  tcp-backlog: 100\n"
        local.write(f"{spec}users:\n{SHOP}{edited}  timeout: 300\n")
        warnings = planned(local, "--allow", "restarts-without-replica")
        assert set(warnings) == {EVENTS, "timeout", "shop", "reports"}
        assert "gains +del" in warnings["shop"]["message"]
        assert not re.search(f"[0-9a-f]{{64}}|{REPORTS_PASSWORD}|{NEXT}|{CANARY}", json.dumps(warnings))

        lines = {subject: line_of(finding) for subject, finding in warnings.items()}
        shop = SHOP.replace("}}", f"}}, {lines['shop']}}}")
        local.write(f"{spec}users:\n{shop}  {lines['reports']}\n{edited}  {lines['timeout']}\n  {lines[EVENTS]}\n")
        process = ask(port, "INFO")["run_id"]
        run(local, "deploy", "--allow", "restarts-without-replica")
        assert reported(local) == {}
        assert ask(port, "INFO")["run_id"] != process
        assert sorted(setting(port, EVENTS)) == sorted("Egx")
        assert setting(port, "timeout") == "60"
        assert users_on(port) == users
        assert "config-refused" not in (local.directory / "reports/latest.json").read_text()


@pytest.mark.long
def test_each_verb_says_what_it_replaces_under_sentinels(tmp_path):
    with block(3) as ports:
        deployment = Deployment(tmp_path, ports)
        try:
            _each_verb(deployment)
        finally:
            deployment.end_runs()
            deployment.end()


def _each_verb(deployment):
    keep_password(deployment)
    deployment.write(deployment.spec(f"users:\n{SHOP}settings: {{maxmemory: 50mb, hz: 20}}"))
    run(deployment, "deploy")
    assert reported(deployment) == {}

    old = deployment.primary()
    new = min(set(deployment.ports) - {old})
    ask(old, "CONFIG", "SET", EVENTS, "Egx")
    assert planned(deployment) == {}
    assert "do not get it" in planned(deployment, "--primary", f"here:{new}")[EVENTS]["message"]
    result = run(deployment, "apply", "--primary", f"here:{new}")
    assert result.err.count(f"{EVENTS} is") == 1
    assert f"here:{old}" in reported(deployment)[EVENTS]["message"]
    assert setting(new, EVENTS) == ""

    for verb, *options in (("restart",), ("stop", "--allow", "stops-servers")):
        assert "a restart drops it" in " ".join(run(deployment, verb, "--dry", *options).out.split())
    run(deployment, "restart")
    assert set(reported(deployment)) == {EVENTS}
    assert setting(old, EVENTS) == ""

    # All servers are changed by hand, and the same deploy has edits of other settings and users.
    for port in deployment.ports:
        ask(port, "CONFIG", "SET", "hz", "50")
        ask(port, "ACL", "SETUSER", "shop", "resetkeys", "~shop:*")
    users = f"users:\n{SHOP}  default: {{role: operator, rules: [-keys]}}\n"
    deployment.write(deployment.spec(f"{users}settings: {{maxmemory: 60mb, hz: 20, timeout: 9}}"))
    assert set(planned(deployment)) == {"hz", "shop"}
    run(deployment, "deploy")
    warnings = reported(deployment)
    assert set(warnings) == {"hz", "shop"}
    assert "gains ~*" in warnings["shop"]["message"]
    assert all(f"here:{port}" in warnings["hz"]["message"] for port in deployment.ports)

    ask(old, "CONFIG", "SET", "hz", "50")
    run(deployment, "stop", "--allow", "stops-servers")
    assert "hz is" in (deployment.directory / "reports/latest.json").read_text()


@pytest.mark.long
def test_a_new_shard_does_not_get_a_live_setting(tmp_path):
    with claimed(tmp_path) as local:
        run(local, "deploy")
        assert reported(local) == {}
        for port in local.ports:
            ask(port, "CONFIG", "SET", EVENTS, "Egx")
        local.ports += [local.ports[-1] + 1, local.ports[-1] + 2]
        local.write(local.spec().replace("shards: 3", "shards: 4"))
        warnings = planned(local)
        assert set(warnings) == {EVENTS}
        run(local, "deploy")
        assert set(reported(local)) == {EVENTS}
        assert setting(local.ports[-1], EVENTS) == ""

        local.write(local.spec(f"settings: {{{line_of(warnings[EVENTS])}}}").replace("shards: 3", "shards: 4"))
        run(local, "deploy")
        run(local, "restart")
        assert reported(local) == {}
        assert {setting(port, EVENTS) for port in local.ports} == {"gxE"}
