"""`shardwright logs` on the files that real servers write, in each format and in a far time zone."""

from __future__ import annotations

import json
import subprocess
import time
from datetime import datetime
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.engines.releases import releases
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import Local
from tests.kit.waiting import wait_for

from shardwright.frontends.cli import main

pytestmark = [pytest.mark.engine, pytest.mark.independent]
VALKEY = (
    ("--log-timestamp-format", "iso8601"),
    ("--log-timestamp-format", "milliseconds"),
    ("--log-format", "logfmt"),
    ("--log-format", "json"),
)


@releases("valkey-9.1", "redis-7.0", long=("redis-8.8",))
@pytest.mark.covers("`logs`")
def test_each_line_has_the_true_time(binary: Path, tmp_path: Path) -> None:
    site = Local(tmp_path, 7000)
    logs = site.base / "log" / site.name
    logs.mkdir(parents=True)
    began, written = time.time(), 0
    for port, options in enumerate([(), *(VALKEY if "valkey" in binary.name else ())], 7000):
        log = logs / f"{port}.log"
        words = [binary, "--port", "0", "--unixsocket", "s", "--save", "", "--logfile", log, *options]
        with subprocess.Popen(words, cwd=tmp_path, env={"TZ": "FAR-9"}) as server:
            try:
                wait_for(lambda log=log: log.exists() and "to accept connections" in log.read_text())
            finally:
                server.terminate()
        written += len(log.read_text().splitlines())
    done = CliRunner().invoke(main, ["logs", str(tmp_path), "--json"], env={"SHARDWRIGHT_PASSWORD": CANARY})
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    assert len(lines) == written, done.output
    assert [
        line for line in lines if not began - 1 <= datetime.fromisoformat(line["time"]).timestamp() <= time.time()
    ] == []
