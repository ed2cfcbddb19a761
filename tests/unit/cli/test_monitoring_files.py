"""`shardwright monitoring` writes its files, and keeps those of the user. For pods, it asks no server."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner, Result
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import ROOT

from shardwright.app.prometheus.monitoring import write_monitoring
from shardwright.frontends.cli import main

SPEC = """\
name: cache
platform: kubernetes
engine: valkey
shards: 3
kubernetes: {namespace: shop, context: prod, image: "valkey/valkey:9.0.0"}
security: {password: {env: NOT_SET}}
users: {metrics: {role: exporter, password: {env: NOT_SET}}}
"""
EXPORTER = "exporter: {image: 'exporter:1'}\n"
OUT = Path("out")


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("cluster.yml").write_text(SPEC + EXPORTER)


def monitoring(*words: str) -> Result:
    return CliRunner().invoke(main, ["monitoring", ".", "--out", "out", *words])


def outcomes(result: Result) -> dict[str, str]:
    assert result.exit_code == 0, result.output
    return {path.removeprefix("out/"): outcome for outcome, path in map(str.split, result.stdout.splitlines())}


def test_pods_get_the_files_of_the_manual_and_the_rules_as_an_object() -> None:
    done = monitoring()
    copies = {
        f"dashboards/shardwright-{name}.json": f"grafana/shardwright-{name}.json" for name in ("overview", "server")
    }
    copies |= {name: f"prometheus/{name}" for name in ("alerts.yml", "pod-monitor.yaml", "reconciler-monitor.yaml")}
    assert outcomes(done) == dict.fromkeys([*copies, "prometheus-rule.yaml"], "created")
    for name, source in copies.items():
        assert (OUT / name).read_text() == (ROOT / "docs" / source).read_text()
    rule = yaml.safe_load((OUT / "prometheus-rule.yaml").read_text())
    assert (rule["kind"], rule["spec"]) == ("PrometheusRule", yaml.safe_load((OUT / "alerts.yml").read_text()))
    assert "kubectl --context prod apply -f out/pod-monitor.yaml -n shop\n" in done.stderr
    assert set(outcomes(monitoring()).values()) == {"unchanged"}
    subprocess.run(["sha256sum", "--check", "--quiet", ".shardwright.sha256"], cwd=OUT, check=True, timeout=60)


def test_files_of_an_earlier_run_are_updated_and_others_stay() -> None:
    write_monitoring(OUT, {"alerts.yml": "of an older release", "targets/other.json": "[]"}, force=False)
    assert outcomes(monitoring())["alerts.yml"] == "updated"
    assert write_monitoring(OUT, {"targets/other.json": "[{}]"}, force=False) == {"targets/other.json": "updated"}


@pytest.mark.parametrize("earlier_run", [False, True])
def test_a_file_of_the_user_stops_the_run_before_it_writes(earlier_run: bool) -> None:
    write_monitoring(OUT, {"alerts.yml": "ours"}, force=False) if earlier_run else OUT.mkdir()
    (OUT / "alerts.yml").write_text("mine")
    before = sorted(os.listdir(OUT))
    refused = monitoring()
    assert (refused.exit_code, "out/alerts.yml" in refused.stderr) == (4, True), refused.output
    assert (sorted(os.listdir(OUT)), (OUT / "alerts.yml").read_text()) == (before, "mine")
    assert outcomes(monitoring(advised("monitoring-files-edited", refused.stderr, "--")))["alerts.yml"] == "overwritten"
    assert "groups:" in (OUT / "alerts.yml").read_text()


def test_a_link_is_the_users_even_if_it_leads_nowhere() -> None:
    OUT.mkdir()
    (OUT / "alerts.yml").symlink_to("elsewhere.yml")
    assert (monitoring().exit_code, (OUT / "alerts.yml").is_symlink()) == (4, True)


def test_without_exporters_or_a_place_to_write_it_says_so() -> None:
    OUT.mkdir()
    (OUT / "dashboards").write_text("a file")
    assert ((done := monitoring()).exit_code, "[render-unwritable]" in done.stderr) == (5, True), done.output
    Path("cluster.yml").write_text(SPEC)
    assert ((done := monitoring()).exit_code, "[exporters-off]" in done.stderr) == (4, True), done.output
    assert os.listdir(OUT) == ["dashboards"]
