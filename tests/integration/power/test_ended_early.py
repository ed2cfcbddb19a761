"""What a run leaves if a signal ends it: half a stop, or a temporary setting. Real servers under Sentinels."""

import pytest
from redis.sentinel import Sentinel
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]
long = pytest.mark.long

SPEC = """\
name: {name}
mode: sentinel
engine: bundled
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
sentinel: {{primary_name: cache, down_after: 30}}
settings: {{acllog-max-len: 50, min-replicas-max-lag: 60}}
"""
STOP = ("shardwright", "stop", ".", "--allow", "stops-servers")
KEYS = {f"key{n}": str(n) for n in range(100)}
USUAL = {
    "repl-ping-replica-period": "10",
    "min-replicas-to-write": "1",
    "replica-priority": "100",
    "shutdown-on-sigterm": "default",
    "acllog-max-len": "50",
}


@pytest.fixture(scope="module")
def local(tmp_path_factory):
    with claimed(tmp_path_factory.mktemp("ended")) as project:
        del project.ports[3:]
        project.write(SPEC.format(name=project.name, ports=project.ports))
        assert (done := project.shardwright("deploy", ".")).code == 0, done
        at(project.ports[0]).mset(KEYS)
        yield project


def at(port):
    return client("127.0.0.1", port)


def assert_serves_as_before(local):
    places = [("127.0.0.1", port + 20_000) for port in local.ports]
    _, primary = Sentinel(places, sentinel_kwargs={"password": CANARY}).discover_master("cache")
    assert primary == local.ports[0]
    assert at(primary).info()["paused_actions"] == "none"
    assert at(primary).set("written", 1)
    for port in local.ports:
        assert at(port).mget([*KEYS]) == [*KEYS.values()]
        assert at(port).config_get(*USUAL) == USUAL


def leave_what_a_killed_restart_leaves(port):
    at(port).config_set("repl-ping-replica-period", 3600, "min-replicas-to-write", 0)
    at(port).config_set("replica-priority", 1, "shutdown-on-sigterm", "nosave")


def test_verify_names_each_temporary_setting_and_its_hint_undoes_them(local):
    leave_what_a_killed_restart_leaves(local.ports[1])
    report = local.shardwright("verify", ".")
    assert report.code == 1, report
    assert "repl-ping-replica-period 3600, wanted 10" in report.out
    done = local.shardwright(*advised("setting-temporary", report.out, "shardwright").split()[1:])
    assert done.code == 0, done
    assert_serves_as_before(local)


@long
@pytest.mark.parametrize("verb", ["start", "apply", "restart"])
def test_other_verbs_undo_them_too(local, verb):
    for port in local.ports[:2]:
        leave_what_a_killed_restart_leaves(port)
    chosen = [f"here:{local.ports[2]}"] if verb == "restart" else []
    assert (done := local.shardwright(verb, ".", *chosen)).code == 0, done
    assert_serves_as_before(local)
