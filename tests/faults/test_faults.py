"""One short seed of the fault test, and the proof that it finds known losses."""

from __future__ import annotations

import subprocess
import sys

import pytest
from tests.faults import engines, sandbox
from tests.kit.engines.releases import Missing
from tests.kit.projects.environments import ROOT

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(1800)]
PATIENT = "--node-timeout 30"
"""No server is taken for dead because the machine is busy."""


def search(directory, options):
    """Run the fault test. Returns its exit code and its output."""
    if reason := sandbox.why_unavailable():
        pytest.skip(f"the fault test needs namespaces of its own: {reason}")
    words = [sys.executable, "-m", "tests.faults", "--logs", directory, *options.split()]
    done = subprocess.run(words, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=1700)
    return done.returncode, done.stdout


def test_a_killed_resharding_and_a_crashed_primary_lose_nothing(tmp_path):
    code, output = search(
        tmp_path,
        f"--seed 1 --rounds 2 --change grow none --fault kill-deploy crash --victim primary {PATIENT}"
        " --persistence snapshots --databases 4",
    )
    assert (code, output.count("writes confirmed")) == (0, 2), output


def test_imports_of_slots_lose_nothing_when_the_deploy_or_an_end_is_killed(tmp_path):
    try:
        engines.redis_program("redis-8.8")
    except Missing as missing:
        pytest.skip(str(missing))
    options = "--engine redis-8.8 --rounds 2 --change grow shrink --fault kill-deploy crash --victim target"
    code, output = search(tmp_path, f"{options} --persistence aof {PATIENT}")
    assert (code, output.count("writes confirmed")) == (0, 2), output


@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_an_outage_with_a_bad_disk_of_a_primary_loses_nothing(tmp_path, mode):
    options = f"--mode {mode} --rounds 4 --change none --fault older-disk damage-disk lose-files reinstall"
    code, output = search(tmp_path, f"{options} --second outage --victim primary --persistence aof --node-timeout 5")
    assert (code, output.count("and outage")) == (0, 4), output


def test_a_backup_of_four_shards_is_rebuilt_as_three_with_its_times_to_live(tmp_path):
    code, output = search(tmp_path, f"--rounds 3 --change grow backup restore --fault none --databases 4 {PATIENT}")
    assert (code, output.count("writes confirmed")) == (0, 3), output


def test_it_finds_replicas_that_write_to_the_wrong_database_after_atomic_moves(tmp_path):
    options = f"--seed 1 --rounds 1 --change grow --fault none --databases 4 {PATIENT}"
    code, output = search(tmp_path, f"{options} --without database-rule")
    assert (code, "wrong-database" in output) == (1, True), output
    (kept,) = tmp_path.glob("*/seed-1")
    assert "in database" in (kept / "problems.txt").read_text()
    assert len([*kept.glob("live/base/log/faults/*.log")]) == 8


@pytest.mark.parametrize(
    ("engine", "mode"), [("valkey", "cluster"), ("redis-7.0", "sentinel"), ("redis-8.8", "cluster")]
)
def test_it_finds_the_loss_that_the_guard_prevents(tmp_path, engine, mode):
    try:
        if engine != "valkey":
            engines.redis_program(engine)
    except Missing as missing:
        pytest.skip(str(missing))
    options = f"--engine {engine} --mode {mode} --rounds 1 --change none --fault crash --victim primary"
    options += " --persistence snapshots --node-timeout 10"
    code, output = search(tmp_path, f"{options} --without guard")
    assert (code, " lost (" in output) == (1, True), output
    code, output = search(tmp_path, options)
    assert code == 0, output
