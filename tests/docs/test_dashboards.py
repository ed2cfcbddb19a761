"""The dashboards: they are current, fit Grafana's schema, and show each fault. Judged by tsc and promtool."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from scripts.dashboards.overview import overview
from scripts.dashboards.server import server
from tests.kit.monitoring.alerts import (
    DOWN,
    FAULTS,
    PRIMARY,
    REPLICA,
    Series,
    changed,
    healthy,
    in_namespace,
    sample,
    without,
)
from tests.kit.monitoring.grafana import DASHBOARDS, Json, dashboard, filled, panels, words
from tests.kit.monitoring.grafana_schema import grafana_schema

UPDATE = "SHARDWRIGHT_UPDATE_GOLDEN=1 scripts/test tests/docs/test_dashboards.py"
NAMES = ("overview", "server")


@pytest.mark.parametrize("build", [overview, server])
def test_the_json_is_what_the_generator_builds(build: Callable[[], str]) -> None:
    path = DASHBOARDS / f"shardwright-{build.__name__}.json"
    if os.environ.get("SHARDWRIGHT_UPDATE_GOLDEN"):
        path.write_text(build(), "utf-8")
    assert path.read_text("utf-8").splitlines() == build().splitlines(), f"run: {UPDATE}"


@pytest.mark.parametrize("name", NAMES)
def test_panels_do_not_overlap_and_use_the_chosen_data_source(name: str) -> None:
    places = [panel["gridPos"] for panel in dashboard(name)["panels"]]
    cells = [(at["x"] + x, at["y"] + y) for at in places for x in range(at["w"]) for y in range(at["h"])]
    assert sorted(cells) == [(x, y) for x in range(24) for y in range(len(cells) // 24)]
    users = [user for panel in panels(dashboard(name)).values() for user in (panel, *panel["targets"])]
    assert {user["datasource"]["uid"] for user in users} == {"${datasource}"}


# --- Grafana's schema ---------------------------------------------------------------------------------------------------


def test_the_json_fits_the_schema_of_grafana(tmp_path: Path) -> None:
    """The compiler also rejects keys that the types do not have."""
    node_modules = grafana_schema()
    lines = [Path(__file__).with_name("grafana_schema.ts").read_text("utf-8")]
    for name in NAMES:
        board = dashboard(name)
        lines.append(f"check<Board>({json.dumps(board | {'panels': []})});")
        lines += [f"check<Panels['{panel['type']}']>({json.dumps(panel)});" for panel in board["panels"]]
    tile = panels(dashboard("overview"))["Health"]
    for mistake in (
        {"titel": ""},
        {"options": tile["options"] | {"colorMode": "loud"}},
        {"gridPos": {"h": "4", "w": 1, "x": 0, "y": 0}},
    ):
        lines += ["// @ts-expect-error", f"check<Panels['stat']>({json.dumps(tile | mistake)});"]
    (tmp_path / "dashboards.ts").write_text("\n".join(lines), "utf-8")
    (tmp_path / "node_modules").symlink_to(node_modules)
    options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "preserve", "--lib", "es2020"]
    command = [node_modules / ".bin/tsc", *options, "dashboards.ts"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


# --- Faults -------------------------------------------------------------------------------------------------------------

SHOWN = {
    # fault: the deployment, its health, and the state of its shard that is not healthy
    "nothing": ("cache", "Healthy", None),
    "spare-redirects": ("cache", "Healthy", None),
    "spare-down": ("cache", "Sentinel or spare down", None),
    "no-target-beside-a-spare": ("cache", "Server down", "Server down"),
    "slots-missing": ("cache", "Slots not served", None),
    "two-primaries": ("cache", "Two primaries", "Two primaries"),
    "server-down": ("cache", "Server down", "Server down"),
    "exporter-down": ("cache", "Server down", "Server down"),
    "primary-lost": ("cache", "No primary", "No primary"),
    "failed-over": ("cache", "Server down", "Server down"),
    "pod-pending": ("cache", "Server down", "Server down"),
    "pod-with-sentinels-pending": ("ha", "Server down", "Server down"),
    "replica-behind": ("cache", "Replica behind", "Replica behind"),
    "replica-failed-a-command": ("cache", "Replica differs", "Replica differs"),
    "replica-loaded-slot-moves": ("cache", "Healthy", None),
    "replica-loaded-slot-moves-old-exporter": ("cache", "Healthy", None),
    "valkey-9-failed-a-write": ("cache", "Replica differs", "Replica differs"),
    "valkey-9-errors-without-slots": ("cache", "Replica differs", "Replica differs"),
    "valkey-8-errors": ("cache", "Replica differs", "Replica differs"),
    "node-unknown": ("cache", "Nodes disagree", None),
    "another-primary-named": ("ha", "Sentinels disagree", None),
    "sentinel-alone": ("ha", "Sentinels lack a quorum", None),
    "memory-full": ("cache", "Memory almost full", "Memory almost full"),
    "disk-full": ("cache", "Not saving", "Not saving"),
}
BACKUPS = {
    "nothing": "On schedule",
    "backup-old": "Too old",
    "drill-old": "Drill overdue",
    "drill-failed": "Drill failed",
}
RECONCILER = {
    "nothing": "Proved",
    "long-deploy": "Running",
    "reconciler-blocked": "Blocked",
    "reconciler-failed": "Failed",
    "reconciler-gone": "Absent",
    "paused-with-member-down": "Member down",
}
SHARDS = {"cache": ("shard-1", "shard-2", "shard-3"), "ha": ("main",)}
SIZE = {sample("redis_cluster_size", "cache-shard-1-0", "cache", "shard-1"): 3}
OVERVIEW, SERVER = (panels(json.loads(build())) for build in (overview, server))


def shows(panel: Json, texts: dict[str, str], cluster: str, namespace: str = "(no namespace)?", **more: str) -> Json:
    """A test for promtool: after 10 minutes, the first query of `panel` has these texts, by labels."""
    numbers = {text: number for number, (text, _) in words(panel).items()}
    query = filled(panel["targets"][0]["expr"], {"cluster": cluster, "namespace": namespace, **more})
    samples = [{"labels": labels, "value": numbers[text]} for labels, text in texts.items()]
    return {"expr": query, "eval_time": "10m", "exp_samples": samples}


def first_screen(cluster: str, health: str, shard: str | None, namespace: str = "(no namespace)?") -> list[Json]:
    states = dict.fromkeys(SHARDS[cluster], "Healthy") | ({SHARDS[cluster][cluster == "cache"]: shard} if shard else {})
    return [
        shows(OVERVIEW["Health"], {"{}": health}, cluster, namespace),
        shows(OVERVIEW["Shards"], {f'{{shard="{name}"}}': text for name, text in states.items()}, cluster, namespace),
    ]


def case(name: str, series: Series, checks: list[Json], before: Series | None = None) -> Json:
    """The series of `before` that are not in `series` end after two minutes."""
    values = {labels: f"{value}x2 stale" for labels, value in (before or {}).items()}
    values |= {labels: f"{value}x10" for labels, value in series.items()}
    inputs = [{"series": labels, "values": text} for labels, text in values.items()]
    return {"name": name, "interval": "1m", "input_series": inputs, "promql_expr_test": checks}


def judge(directory: Path, cases: list[Json]) -> None:
    if shutil.which("promtool") is None:
        pytest.skip("no promtool here")
    file = directory / "dashboards_test.yml"
    file.write_text(json.dumps({"tests": cases}))
    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, timeout=300, check=False)
    short = [line[:150] for line in (done.stdout + done.stderr).splitlines() if "* group by" not in line]
    assert done.returncode == 0, "\n".join(short)


def test_each_fault_that_fires_an_alert_is_on_the_first_screen_of_its_deployment_only(tmp_path: Path) -> None:
    assert {fault for fault in FAULTS if ", beside" not in fault} == SHOWN.keys() | BACKUPS.keys() | RECONCILER.keys()
    cases = []
    for fault, (cluster, health, shard) in SHOWN.items():
        faulty = FAULTS[fault][0] | SIZE
        series = faulty | in_namespace("a", faulty) | in_namespace("b", healthy())
        checks = [
            *first_screen(cluster, health, shard),
            *first_screen(cluster, health, shard, "a"),
            *first_screen(cluster, "Healthy", None, "b"),
            *first_screen("ha" if cluster == "cache" else "cache", "Healthy", None),
        ]
        cases.append(case(fault, series, checks))
    for tile, texts in (("Backups", BACKUPS), ("Reconciler", RECONCILER)):
        for fault, text in texts.items():
            checks = [shows(OVERVIEW[tile], {"{}": text}, "cache"), shows(OVERVIEW[tile], {"{}": "Not reported"}, "ha")]
            series = {labels: value for labels, value in FAULTS[fault][0].items() if value is not None}
            cases.append(case(fault, series, checks, healthy()))
    judge(tmp_path, cases)


def test_silence_is_never_healthy_or_empty(tmp_path: Path) -> None:
    def state(text: str, instance: str = "cache-shard-2-0") -> Json:
        return shows(SERVER["State"], {"{}": text}, "cache", host="", instance=instance)

    sentinels = {sample("redis_sentinel_masters", f"sentinel-{number}", "ha"): 1 for number in (1, 2, 3)}
    before = healthy() | SIZE | sentinels
    all_lost = [
        shows(OVERVIEW["Health"], {"{}": "Nothing answers"}, "cache"),
        shows(OVERVIEW["Shards"], {f'{{shard="{name}"}}': "No primary" for name in SHARDS["cache"]}, "cache"),
        shows(OVERVIEW["Slots served"], {"{}": "unknown"}, "cache"),
    ]
    no_exporter = {labels: 0 for labels in before if labels.startswith("up{")}
    no_shard = without(before, 'cluster="cache"', 'shard="shard-2"')
    shrunk = {labels: 4 if "known_nodes" in labels else value for labels, value in no_shard.items()} | dict.fromkeys(
        SIZE, 2
    )
    others = {f'{{shard="shard-{number}"}}': "Healthy" for number in (1, 3)}
    one_sentinel_down = changed(0, "up{", "sentinel-2")
    sentinels_down = without(before, "redis_", 'instance="sentinel-')
    sentinels_empty = without(before, "redis_sentinel_master_") | dict.fromkeys(sentinels, 0)
    unwatched = first_screen("ha", "Sentinels see no primary", None)
    judge(
        tmp_path,
        [
            case(
                "all well",
                before,
                [state("Primary"), state("Replica", "cache-shard-2-1"), state("Spare", "cache-spare")],
            ),
            case("no target is left", {}, [*all_lost, state("Not scraped")], before),
            case("no exporter answers", no_exporter, [*all_lost, state("Exporter down")], before),
            case("no pod of a shard is left", no_shard, first_screen("cache", "No primary", "No primary"), before),
            case("a shard was removed", shrunk, [shows(OVERVIEW["Shards"], others, "cache")], before),
            case("a server is down", changed(0, "redis_up", PRIMARY), [state("Down")]),
            case("an exporter is down", without(before, PRIMARY) | {DOWN: 0}, [state("Exporter down")]),
            case("a link is down", changed(0, "link_up", REPLICA), [state("Replica, no link", "cache-shard-2-1")]),
            case("a Sentinel is down", one_sentinel_down, first_screen("ha", "Sentinel or spare down", None)),
            case("all Sentinels are down", sentinels_down, unwatched, before),
            case("the Sentinels watch nothing", sentinels_empty, unwatched, before),
            case(
                "the Sentinels were removed", without(before, '"sentinel-'), first_screen("ha", "Healthy", None), before
            ),
        ],
    )


def test_only_good_states_are_green() -> None:
    shown = (pair for panel in (*OVERVIEW.values(), *SERVER.values()) for pair in words(panel).values())
    assert {text for text, colour in shown if colour == "green"} == {"Healthy", "Primary", "On schedule", "Proved"}
