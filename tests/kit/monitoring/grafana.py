"""Reads the dashboards as Grafana does: fills in their variables, and turns numbers into texts and colours."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from tests.kit.projects.environments import ROOT

DASHBOARDS = ROOT / "docs/grafana"
Json = dict[str, Any]


def dashboard(name: str) -> Json:
    """The dashboard `overview` or `server`."""
    return json.loads((DASHBOARDS / f"shardwright-{name}.json").read_text("utf-8"))


def panels(board: Json) -> dict[str, Json]:
    """The panels by title, without the headings."""
    found = [panel for panel in board["panels"] if panel["type"] != "row"]
    assert len({panel["title"] for panel in found}) == len(found)
    return {panel["title"]: panel for panel in found}


def filled(query: str, variables: Mapping[str, str]) -> str:
    """The query with the values of its variables. Grafana does not escape a single choice for use as a pattern."""
    return re.sub(r"\$(\w+)", lambda found: variables[found[1]], query)


def words(panel: Json) -> dict[float, tuple[str, str]]:
    """The text and colour that a panel shows for a number; in a table, in the column State."""
    config = panel["fieldConfig"]
    overrides = [one for override in config["overrides"] for one in override["properties"] if one["id"] == "mappings"]
    mappings = overrides[0]["value"] if overrides else config["defaults"].get("mappings", [])
    return {float(n): (shown["text"], shown["color"]) for one in mappings for n, shown in one["options"].items()}
