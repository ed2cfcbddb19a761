"""Scheduled backups of real servers: the commands of the units are run, and `verify` and the metrics tell their age."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import time
from pathlib import Path

import pytest
from tests.kit.backups.commands import PASSWORD, Site, killed, run
from tests.kit.loopback.clusters import lab

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(300)]
DAY = 86_400


def run_unit(name: str) -> tuple[int, dict[str, float]]:
    """Run the commands of a service. Returns the exit code of the main one, and the metrics afterwards."""
    commands = re.findall(r"^Exec\w+=(.*)$", Path(f"units/{name}.service").read_text(), re.MULTILINE)
    environ = {"PATH": os.defpath, "SHARDWRIGHT_PASSWORD": PASSWORD}
    codes = [subprocess.run(shlex.split(line), env=environ, timeout=120, check=False).returncode for line in commands]
    found = re.findall(r'^shardwright_backup_(\w+){cluster="cache"} (.*)$', Path("m.prom").read_text(), re.MULTILINE)
    return codes[0], {name: float(value) for name, value in found}


def verified() -> tuple[int, set[str]]:
    done = run("verify", ".")
    return done.exit_code, set(re.findall(r"\[((?:backup|recovery)[a-z-]+)\]", done.stdout))


@pytest.mark.long
def test_verify_and_metrics_follow_the_scheduled_jobs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with lab(tmp_path, 3, password=PASSWORD) as made:
        with Site(made, tmp_path, "cache", replicas=0).clients() as clients:
            clients.mset_nonatomic({f"k{n}": n for n in range(300)})
        assert "[backup-not-scheduled]" in run("backup", ".").output
        with Path("cluster.yml").open("a") as spec:
            spec.write("backup: {to: sets}\n")
        assert verified() == (0, {"backups-unreadable"})
        Path("sets").mkdir()
        assert verified() == (0, {"backup-missing", "backup-drill-missing"})

        assert run("backup", "schedule", ".", "--out", "units", "--metrics", "m.prom").exit_code == 0
        began = int(time.time())
        assert run_unit("shardwright-backup-cache")[0] == 0
        code, good = run_unit("shardwright-backup-drill-cache")
        assert (code, good["drill_failed"]) == (0, 0)
        point, drilled = good["last_success_timestamp_seconds"], good["drill_last_success_timestamp_seconds"]
        assert began <= point <= drilled <= time.time()
        known = {"recovery-point", "recovery-time"}
        assert verified() == (0, known)
        assert "restored 300 keys in" in Path("reports/latest.json").read_text()

        for days, old in ((1, set()), (2, {"backup-too-old"}), (11, {"backup-too-old", "backup-drill-too-old"})):
            with monkeypatch.context() as later:
                later.setattr(time, "time", lambda days=days: began + days * DAY)
                assert verified() == (int(bool(old)), known | old)

        snapshot = next(Path("sets").glob("*/shard-2.rdb"))
        snapshot.write_bytes(snapshot.read_bytes()[::-1])  # with another size, the set would not count as complete
        assert run_unit("shardwright-backup-drill-cache") == (4, {**good, "drill_failed": 1})
        assert verified() == (1, known | {"backup-drill-failed", "backup-damaged"})


@pytest.mark.long
def test_a_drill_that_is_killed_has_failed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with lab(tmp_path, 3, password=PASSWORD) as made:
        Site(made, tmp_path, "cache", replicas=0).clients().set("key", 1)
        with Path("cluster.yml").open("a") as spec:
            spec.write("backup: {to: sets}\n")
        assert run("backup", ".").exit_code == 0
        drill = ("backup", "drill", str(tmp_path), "--reports", str(tmp_path / "reports"))
        assert run(*drill).exit_code == 0
        assert killed(1, "after", "tool", *drill).returncode == -9
        assert verified() == (1, {"recovery-point", "recovery-time", "backup-drill-failed"})
        assert run(*drill).exit_code == 0
        assert verified() == (0, {"recovery-point", "recovery-time"})
