"""A real Prometheus on loopback, and what the dashboards show with it as their data source."""

from __future__ import annotations

import json
import re
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.kit.monitoring.grafana import Json, dashboard, filled, panels, words
from tests.kit.ports import block
from tests.kit.waiting import wait_for

INTERVALS = {"__range": "10m", "__interval": "1s", "__rate_interval": "1m"}


class Prometheus:
    """Its HTTP API."""

    def __init__(self, port: int) -> None:
        self.url, self.started = f"http://127.0.0.1:{port}", int(time.time())

    def ask(self, path: str, fields: dict[str, object]) -> Any:
        """The data of an answer. A query that Prometheus rejects fails the test."""
        try:
            with urllib.request.urlopen(
                f"{self.url}/api/v1/{path}", urllib.parse.urlencode(fields).encode(), 60
            ) as page:
                return json.load(page)["data"]
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{error.read().decode()}\n{fields}") from None

    def is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"{self.url}/-/ready", timeout=10):
                return True
        except OSError:
            return False

    def scrape_after(self, labels: str, moment: float) -> float:
        """Wait for a good scrape of a target that began after `moment`, and return its time."""
        query = {"query": f"timestamp(redis_up{{{labels}}}) > {moment} and redis_up == 1"}
        found: list[Json] = []
        wait_for(lambda: found.extend(self.ask("query", query)["result"]) or found, f"a scrape of {labels}", 120)
        return float(found[0]["value"][1])


@contextmanager
def prometheus(directory: Path, files: Path) -> Iterator[Prometheus]:
    """One that loads the rules and scrapes the targets of `shardwright monitoring --out files`."""
    job = {"job_name": "redis", "file_sd_configs": [{"files": [f"{files}/targets/*.json"]}]}
    others = {"job_name": "node", "file_sd_configs": [{"files": [f"{directory}/node-*.json"]}]}
    settings = {"global": {"scrape_interval": "2s"}, "rule_files": [f"{files}/alerts.yml"]}
    directory.mkdir(exist_ok=True)
    (directory / "prometheus.yml").write_text(json.dumps({**settings, "scrape_configs": [job, others]}))
    with block(1) as (port,), (directory / "log").open("w") as log:
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        process = subprocess.Popen([*command, f"--web.listen-address=127.0.0.1:{port}"], cwd=directory, stderr=log)
        try:
            server = Prometheus(port)
            wait_for(lambda: process.poll() is not None or server.is_ready(), "Prometheus is ready", 120)
            assert process.poll() is None, (directory / "log").read_text()
            yield server
        finally:
            process.kill()
            process.wait()


class Screen:
    """A dashboard in a browser. Each variable that the user has not `chosen` has its first value."""

    def __init__(self, source: Prometheus, name: str, **chosen: str) -> None:
        board = dashboard(name)
        self.source, self.panels, self.variables = source, panels(board), dict(INTERVALS)
        self.choices: dict[str, list[str]] = {}
        for variable in board["templating"]["list"]:
            if variable["type"] == "query":
                offered = self.choices[variable["name"]] = self._offered(variable)
                value = self.variables[variable["name"]] = chosen.get(variable["name"], offered[0])
                assert value in offered

    def _offered(self, variable: Json) -> list[str]:
        query = filled(variable["query"], self.variables)
        if values := re.fullmatch(r"label_values\((.+), (\w+)\)", query):
            return sorted({series[values[2]] for series in self.source.ask("series", {"match[]": values[1]})})
        result = self.source.ask("query", {"query": query.removeprefix("query_result")})["result"]
        lines = (",".join(f'{name}="{value}"' for name, value in one["metric"].items()) for one in result)
        return sorted(found[1] for line in lines if (found := re.search(variable["regex"].strip("/"), line)))

    def series(self, target: Json) -> list[Json]:
        """The result of one query of a panel, asked for in the way that the panel asks."""
        query = filled(target["expr"], self.variables)
        if target["instant"]:
            return self.source.ask("query", {"query": query})["result"]
        span = {"start": self.source.started, "end": int(time.time()), "step": 1}
        return self.source.ask("query_range", {"query": query, **span})["result"]

    def empty_queries(self) -> set[tuple[str, str]]:
        """Run all queries. Returns the panel and name of each one without a result."""
        targets = ((title, target) for title, panel in self.panels.items() for target in panel["targets"])
        return {(title, one.get("legendFormat", one["refId"])) for title, one in targets if not self.series(one)}

    def tile(self, title: str) -> str | float:
        """The text or number on a tile."""
        (series,) = self.series(self.panels[title]["targets"][0])
        return self._shown(title, series["value"][1])

    def table(self, title: str, key: str) -> dict[str, dict[str, str | float]]:
        """The rows by their label `key`. Grafana merges the results that have the same labels."""
        rows: dict[tuple[tuple[str, str], ...], dict[str, str | float]] = {}
        for target in self.panels[title]["targets"]:
            for series in self.series(target):
                column, value = target["refId"], series["value"][1]
                row = rows.setdefault(tuple(sorted(series["metric"].items())), {})
                row[column] = self._shown(title, value) if column == "State" else float(value)
        by_key = {dict(labels)[key]: row for labels, row in rows.items()}
        assert len(by_key) == len(rows), rows
        return by_key

    def lines(self, title: str, at: float | None = None, **variables: str) -> dict[str, float]:
        """The lines of a graph by their legend, with their values at one moment."""
        lines = {}
        for target in self.panels[title]["targets"]:
            fields = {"query": filled(target["expr"], self.variables | variables), "time": at or time.time()}
            for series in self.source.ask("query", fields)["result"]:
                lines[_legend(target, series)] = float(series["value"][1])
        return lines

    def bands(self, title: str) -> dict[str, list[str | float]]:
        """The states on each band of a timeline, in order."""
        (target,) = self.panels[title]["targets"]
        return {_legend(target, one): [self._shown(title, v) for _, v in one["values"]] for one in self.series(target)}

    def _shown(self, title: str, value: str) -> str | float:
        return words(self.panels[title]).get(float(value), (float(value),))[0]


def _legend(target: Json, series: Json) -> str:
    return re.sub(r"\{\{(\w+)\}\}", lambda label: series["metric"].get(label[1], ""), target["legendFormat"])
