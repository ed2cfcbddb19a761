"""Timers, CronJobs and metrics of the section `backup`, read by systemd-analyze, a YAML parser and promtool."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner, Result
from tests.kit.backups.written_sets import hanging

from shardwright.app.backup.freshness import observe
from shardwright.app.backup.schedule import scheduled_arguments
from shardwright.app.environment import read
from shardwright.errors import ObservationError
from shardwright.frontends.cli import main
from shardwright.model.backup_owner import Owner

SPEC = (
    'name: cache\nengine: bundled\nspread: none\nhosts: [{name: a, address: "::1", connect: "@local", instances: 6}]\n'
)


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "100% mine").mkdir()
    monkeypatch.chdir(tmp_path / "100% mine")


def backup(section: str, *words: str) -> Result:
    Path("cluster.yml").write_text(f"{SPEC}backup: {{to: ., {section}}}\n")
    return CliRunner().invoke(main, ["backup", *words])


def tool(*words: str, stdin: str = "") -> str:
    if shutil.which(words[0]) is None:
        pytest.skip(f"no {words[0]} here")
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    ("period", "cron", "first"),
    [("hourly", "45 * * * *", "01 00:45"), ("daily", "45 23 * * *", "01 23:45"), ("weekly", "45 23 * * 0", "06 23:45")],
)
def test_timers_and_cron_jobs_have_the_same_times(period: str, cron: str, first: str) -> None:
    section = f'schedule: {period}, at: "23:45"'
    jobs = backup(section, "schedule", ".", "--out", "jobs", "--image", "tools:1").stdout.split()
    assert [yaml.safe_load(Path(job).read_text())["spec"]["schedule"] for job in jobs] == [cron, "15 0 * * 0"]
    backup(section, "schedule", ".", "--out", "units")
    (calendar,) = re.findall("OnCalendar=(.*)", Path("units/shardwright-backup-cache.timer").read_text())
    assert f"2030-01-{first}:00 UTC" in tool("systemd-analyze", "calendar", "--base-time=2030-01-01 UTC", calendar)


def test_systemd_accepts_the_units(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOGNAME", "backup")  # the units run as this user, and systemd objects to some
    units = backup("", "schedule", ".", "--out", "../units", "--metrics", "m.prom").stdout.split()
    assert len(units) == 4
    assert "shardwright-backup" not in tool("systemd-analyze", "verify", *map(os.path.abspath, units))


def test_prometheus_accepts_the_metrics() -> None:
    text = backup("", "metrics", ".").stdout
    assert 'shardwright_backup_drill_last_success_timestamp_seconds{cluster="cache"} 0\n' in text
    assert tool("promtool", "check", "metrics", stdin=text) == ""


def test_the_commands_take_their_arguments_from_the_section() -> None:
    section = "keep: 3, options: [--server, /no/such], drill_options: [--server, /no/other]"
    assert "/no/such" in backup(section, ".").output
    assert "/no/other" in backup(section, "drill", ".").output
    assert scheduled_arguments(read(Path("cluster.yml"), passwords=False), drill=False)[:4] == (
        "--to",
        os.getcwd(),
        "--keep",
        "3",
    )


def test_wrong_values_are_rejected() -> None:
    done = backup('at: "24:00", keep: 1, drill: often', "metrics", ".")
    assert done.exit_code == 2
    assert all(f"[{code}]" in done.output for code in ("time-malformed", "keep-out-of-range", "unknown-word"))


def test_a_directory_that_hangs_does_not_hang_verify() -> None:
    with hanging(Path("cache.drill.json")), pytest.raises(ObservationError, match="gave no answer"):
        observe(Owner("cache"), Path.cwd(), seconds=0.1)


def test_a_drill_has_failed_when_it_is_killed_and_not_while_it_runs() -> None:
    Path("cluster.yml").write_text(SPEC)
    drill = (
        "from shardwright.app.backup.freshness import Path, _running\n"
        "from shardwright.app.backup.schedule import owner_without_session\n"
        "from shardwright.app.environment import read\n"
        "with _running(owner_without_session(read(Path('cluster.yml'))), Path()): input('runs\\n')"
    )
    with subprocess.Popen([sys.executable, "-c", drill], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"runs\n"
        assert 'drill_failed{cluster="cache"} 0' in backup("", "metrics", ".").output
        process.kill()
    assert 'drill_failed{cluster="cache"} 1' in backup("", "metrics", ".").output
