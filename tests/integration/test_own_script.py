"""Scripts that users write and name themselves: the function that is called decides, and every failure counts."""

import shutil
import subprocess

import pytest
import redis
from tests.kit.environments import PYINFRA, ROOT, Result, client
from tests.kit.local_cluster import claimed

pytestmark = pytest.mark.engine

FAILING = 'from pyinfra.operations import server\n\nserver.shell(name="Fail", commands=["exit 7"])\n'


def with_scripts(local):
    shutil.copy(ROOT / "deploy/cluster.py", local.directory / "deploy.py")
    shutil.copy(ROOT / "deploy/remove.py", local.directory / "teardown.py")
    (local.directory / "app.py").write_text(FAILING)
    return local


def pyinfra(local, *words):
    done = subprocess.run(
        [PYINFRA, "-y", "inventory.py", *words],
        cwd=local.directory,
        env=local.environ(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    return Result(done.returncode, done.stdout, done.stderr)


def answering(local):
    ports = []
    for port in local.ports:
        try:
            with client("127.0.0.1", port) as server:
                server.set_retry(redis.retry.Retry(redis.backoff.NoBackoff(), 0))
                server.ping()
        except redis.ConnectionError:
            continue
        ports.append(port)
    return ports


def setting(local, name):
    return {client("127.0.0.1", port).config_get(name)[name] for port in local.ports}


@pytest.fixture
def bare(tmp_path):
    with claimed(tmp_path) as local:
        yield with_scripts(local)


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with claimed(tmp_path_factory.mktemp("own")) as local:
        result = pyinfra(with_scripts(local), "deploy.py")
        assert result.code == 0, result
        assert answering(local) == local.ports
        yield local


@pytest.mark.parametrize(
    ("words", "exit_code", "code"),
    [
        (["--data", "from_backup=/no/such"], 3, "backups-unreadable"),
        (["--serial"], 4, "option-refused"),
        (["--limit", "typo"], 4, "limit-matches-nothing"),
    ],
)
def test_a_script_with_another_name_refuses_the_same_options(bare, words, exit_code, code):
    result = pyinfra(bare, "deploy.py", *words)
    assert answering(bare) == [], result
    assert f"[{code}]" in result.err, result
    assert result.code == exit_code, result


def test_a_stale_plan_is_not_applied(running):
    before = setting(running, "maxmemory-samples")
    saved = running.shardwright("plan", "cluster.yml", "--out", "reviewed.json")
    assert saved.code == 0, saved
    running.write(running.spec("settings: {maxmemory-samples: 9}"))
    try:
        result = pyinfra(running, "deploy.py", "--data", "plan=reviewed.json")
    finally:
        running.write(running.spec())
    assert setting(running, "maxmemory-samples") == before != {"9"}
    assert "[stale-plan]" in result.err, result
    assert result.code == 4, result


def test_remove_needs_its_consent_under_any_name(running):
    result = pyinfra(running, "teardown.py")
    assert answering(running) == running.ports, result
    assert "[hazard-not-allowed]" in result.err, result
    assert result.code == 4, result


def test_the_name_of_another_verb_does_not_choose_that_verb(running):
    shutil.copy(running.directory / "deploy.py", running.directory / "backup.py")
    result = pyinfra(running, "backup.py")
    assert result.code == 0, result
    assert answering(running) == running.ports


def test_a_failed_operation_before_ours_fails_the_run(bare):
    result = pyinfra(bare, "app.py", "deploy.py")
    assert result.code != 0, result
    assert answering(bare) == []


def test_a_failed_operation_after_ours_fails_the_run(running):
    result = pyinfra(running, "deploy.py", "app.py")
    assert result.code != 0, result
    assert answering(running) == running.ports
