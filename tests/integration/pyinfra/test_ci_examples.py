"""The workflows of docs/ci, as they are printed, on servers of this machine. Each job has a fresh clone."""

import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
import redis
from tests.kit.ports import block
from tests.kit.processes import kill_working_in
from tests.kit.projects.ci_jobs import LOCAL_INVENTORY, LOCAL_SPEC, GitHub, GitLab, Repository
from tests.kit.projects.environments import CANARY, PYINFRA, client
from tests.kit.projects.local_cluster import read_until

SECRETS = {"CACHE_PASSWORD": CANARY, "SSH_KEY": "no host needs it", "KNOWN_HOSTS": "no host has one"}
KEYS = {f"key-{number}": str(number) for number in range(100)}
both_systems = pytest.mark.parametrize("system", [GitHub, GitLab])
one_system_unless_long = pytest.mark.parametrize("system", [GitHub, pytest.param(GitLab, marks=pytest.mark.long)])


@pytest.fixture
def ports(tmp_path):
    with block(20) as reserved:
        yield [*reserved[:6]]
        kill_working_in(tmp_path)


@pytest.fixture
def runner(system, ports, tmp_path):
    repository = Repository(tmp_path / "repository")
    repository.add_project("staging", LOCAL_INVENTORY, LOCAL_SPEC.format(ports=ports, root=tmp_path))
    return system(repository, tmp_path / "runner", {"staging": dict(SECRETS)}, only="staging")


@pytest.fixture
def picker(system, tmp_path):
    runner = system(Repository(tmp_path / "repository"), tmp_path / "runner", {})
    runner.dry = True
    return runner


def edit(runner, line):
    spec = runner.repository.path / "staging/cache.yml"
    spec.write_text(f"{spec.read_text()}{line}\n")
    runner.repository.commit()


def report_of(job):
    return json.loads((job.artifacts / "latest.json").read_text())


def settings(ports, name):
    return [client("127.0.0.1", port).config_get(name)[name] for port in ports]


def cluster(ports):
    return redis.RedisCluster("127.0.0.1", ports[0], password=CANARY, decode_responses=True)


@both_systems
def test_each_event_starts_its_jobs_for_both_environments(picker):
    validations = ["validate staging", "validate production"]
    assert {*picker.pull_request()} == {"preview staging", "preview production", *validations}
    assert [*picker.pull_request(fork=True)] == validations
    assert [*picker.merge()] == ["staging", "production"]
    assert [*picker.week()] == ["staging", "production"]
    assert [*picker.by_hand(environment="production")] == ["by-hand"]


@both_systems
def test_a_failed_deploy_of_staging_keeps_the_change_from_production(picker):
    picker.dry_codes = {"staging": 5}

    assert [*picker.merge()] == ["staging"]
    assert [*picker.week()] == ["staging"]


@pytest.mark.parametrize(
    ("system", "names"),
    [
        (GitHub, ["nightly staging", "nightly production"]),
        (GitLab, ["backup staging", "backup production", "drift staging", "drift production"]),
    ],
)
def test_a_failure_at_night_stops_no_other_job(picker, names):
    picker.dry_codes = {names[0]: 3}

    assert [*picker.night()] == names


@both_systems
@pytest.mark.parametrize("secret", ["SSH_KEY", "KNOWN_HOSTS", "CA_KEY"])
def test_a_missing_key_ends_the_job_with_its_name(runner, secret, tmp_path):
    runner.repository.write("staging/tls-cache/ca.crt", "the job ends before it is read")
    edit(runner, "tls: true")
    runner.secrets["staging"]["CA_KEY"] = "the job ends before it is read"
    del runner.secrets["staging"][secret]

    for job in (*runner.merge().values(), *runner.night().values()):
        assert job.code == 2
        assert job.out.count("\n") == 1
        assert f"The secret {secret} is empty" in job.out
    assert not (tmp_path / "base").exists()


@pytest.mark.engine
@one_system_unless_long
def test_a_missing_password_ends_the_job_with_its_name(runner, tmp_path):
    del runner.secrets["staging"]["CACHE_PASSWORD"]

    job = runner.merge()["staging"]

    assert job.code == 2
    assert "CACHE_PASSWORD" in job.out
    assert "make one" not in job.out
    assert not (tmp_path / "base").exists()


@pytest.mark.engine
@one_system_unless_long
def test_an_input_stays_text(runner, tmp_path):
    text = f'/a "b" $(touch {tmp_path}/ran) $CACHE_PASSWORD `c`'

    job = runner.by_hand(environment="staging", from_backup=text)["by-hand"]

    assert job.code != 0
    assert text in job.out
    assert not (tmp_path / "ran").exists()


@pytest.mark.long
@pytest.mark.engine
@one_system_unless_long
def test_a_cancelled_deploy_stops_and_keeps_its_report_and_the_next_one_finishes(runner, ports):
    assert runner.merge()["staging"].proved
    cluster(ports).mset_nonatomic(KEYS)
    edit(runner, "settings: {tcp-backlog: 100}")
    runner.cancel_when = lambda log: "[1/6]" in log

    cancelled = runner.merge()["staging"]

    assert report_of(cancelled)["run"]["error_code"] == "interrupted"
    assert "proved" not in cancelled.out

    runner.cancel_when = None
    finished = runner.merge()["staging"]

    assert finished.proved
    assert settings(ports, "tcp-backlog") == ["100"] * 6
    assert cluster(ports).mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.mark.long
@pytest.mark.engine
@pytest.mark.parametrize("system", [GitHub])
def test_the_preview_of_a_pull_request_says_that_a_deploy_is_running(runner, tmp_path):
    laptop = {"PATH": os.defpath, "HOME": str(Path.home()), "CACHE_PASSWORD": CANARY}
    words = [PYINFRA, "-y", "inventory.py", "deploy.py"]
    folder = runner.repository.path / "staging"
    with subprocess.Popen(words, cwd=folder, env=laptop, stderr=subprocess.PIPE, text=True) as deploy:
        try:
            read_until(deploy, "Write the configuration")
            deploy.send_signal(signal.SIGSTOP)

            preview = runner.pull_request()["preview staging"]
        finally:
            deploy.kill()

    assert preview.code == 4
    assert "[locked]" in preview.out
    assert "[locked]" in preview.summary
    assert f"pid {deploy.pid}" in preview.out
    assert "shard-1" not in preview.out


@pytest.mark.engine
@pytest.mark.long
@pytest.mark.timeout(900)
@both_systems
def test_a_job_installs_the_committed_wheel(system, ports, tmp_path):
    repository = Repository(tmp_path / "repository", wheel=True)
    repository.add_project("staging", LOCAL_INVENTORY, LOCAL_SPEC.format(ports=ports, root=tmp_path))
    runner = system(repository, tmp_path / "runner", {"staging": SECRETS}, only="staging")

    job = runner.pull_request()["preview staging"]

    assert job.code == 0
    assert "Successfully installed shardwright" in job.out
    assert "shard-1" in job.out


@pytest.mark.engine
@pytest.mark.long
@both_systems
def test_the_jobs_preview_deploy_back_up_find_drift_and_rebuild_from_a_chosen_backup(runner, ports, tmp_path):
    assert runner.merge()["staging"].proved
    cluster(ports).mset_nonatomic(KEYS)
    edit(runner, "settings: {slowlog-max-len: 77}")

    preview = runner.pull_request()["preview staging"]
    assert preview.code == 0
    assert "slowlog-max-len" in preview.out
    assert preview.summary.startswith("### `cache`: plan\n")
    assert "\n~ settings.slowlog-max-len  128 -> 77  at once\n" in preview.summary
    assert settings(ports, "slowlog-max-len") != ["77"] * 6

    *_, drift = runner.night().values()
    assert drift.code == 1
    assert "slowlog-max-len" in [row["name"] for row in report_of(drift)["drift"]]
    (chosen,) = (tmp_path / "backups").glob("cache-*Z-????")

    assert runner.week()["staging"].proved
    assert settings(ports, "slowlog-max-len") == ["77"] * 6

    cluster(ports).set("key-0", "written after the chosen backup")
    assert {job.code for job in runner.night().values()} == {0}
    assert len([*(tmp_path / "backups").glob("cache-*Z-????")]) == 2

    kill_working_in(tmp_path / "base")
    shutil.rmtree(tmp_path / "base")
    rebuilt = runner.by_hand(environment="staging", from_backup=str(chosen))["by-hand"]
    assert rebuilt.proved
    assert report_of(rebuilt)["verdict"] == "proved"
    assert cluster(ports).mget_nonatomic([*KEYS]) == [*KEYS.values()]


@one_system_unless_long
def test_a_forks_pull_request_is_validated_without_secrets(runner):
    runner.secrets = {}
    job = runner.pull_request(fork=True)["validate staging"]
    assert job.code == 0, job
    assert "cache.yml: valid" in job.out
