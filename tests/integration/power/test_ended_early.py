"""What a run leaves if a signal ends it: half a stop, or a temporary setting. Real servers under Sentinels."""

from signal import SIGINT, SIGKILL, SIGTERM

import pytest
from redis.sentinel import Sentinel
from tests.kit.failures.signalled_run import signalled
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


@long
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


@long
@pytest.mark.parametrize("verb", ["start", "deploy"])
def test_a_primary_that_a_killed_stop_has_left_refusing_writes_serves_again(local, verb):
    primary = at(local.ports[0])
    primary.config_set("acllog-max-len", 137, "min-replicas-to-write", 137, "min-replicas-max-lag", 137)
    assert (done := local.shardwright(verb, ".")).code == 0, done
    assert_serves_as_before(local)
    assert primary.config_get("min-replicas-max-lag") == {"min-replicas-max-lag": "60"}


@pytest.mark.parametrize(
    ("number", "effect", "nth", "by_pyinfra"),
    [
        (SIGTERM, "^stop", 2, False),
        pytest.param(SIGINT, "CONFIG SET", 1, False, marks=long),
        pytest.param(SIGINT, "^stop", 1, False, marks=long),
        pytest.param(SIGINT, "^stop", 3, False, marks=long),
        pytest.param(SIGINT, "CLIENT PAUSE", 1, True, marks=long),
        pytest.param(SIGTERM, "^stop", 1, True, marks=long),
    ],
)
def test_an_interrupted_stop_leaves_it_serving(local, number, effect, nth, by_pyinfra):
    words = STOP
    if by_pyinfra:
        script = local.directory / "halt.py"
        script.write_text('from shardwright.deploys import stop\nstop("cluster.yml", allow=["stops-servers"])\n')
        words = ("pyinfra", "-y", "inventory.py", str(script))
    done = signalled(local, number, effect, *words, nth=nth)
    assert done.code == 128 + number, done
    assert_serves_as_before(local)


@pytest.mark.parametrize(
    ("effect", "nth", "verb"),
    [
        ("CLIENT PAUSE", 1, "start"),
        pytest.param("CLIENT PAUSE", 1, "deploy", marks=long),
        pytest.param("^stop", 1, "stop", marks=long),
        pytest.param("^stop", 2, "start", marks=long),
    ],
)
def test_status_names_a_killed_stop_and_both_ways_to_end_it(local, effect, nth, verb):
    assert (killed := signalled(local, SIGKILL, effect, *STOP, nth=nth)).code == -SIGKILL, killed
    status = local.shardwright("status", ".")
    assert "a stop has not finished" in status.out, status
    assert "lower min-replicas-to-write" not in status.err
    line = (
        "shardwright deploy ."
        if verb == "deploy"
        else advised("stop-incomplete", status.out + status.err, f"shardwright {verb}")
    )
    assert (done := local.shardwright(*line.split()[1:])).code == 0, done
    if verb == "stop":
        assert local.servers() == []
        assert (done := local.shardwright("start", ".")).code == 0, done
    assert_serves_as_before(local)


@long
def test_a_stop_that_fails_before_the_servers_starts_the_sentinels_again(local):
    primary = at(local.ports[0])
    primary.execute_command("ACL SETUSER default -client|pause")
    failed = local.shardwright(*STOP[1:])
    primary.execute_command("ACL SETUSER default +@all")
    assert "did not pause writes" in failed.err, failed
    assert_serves_as_before(local)
