"""The kinds of panels, and the frame that both dashboards share.

Tiles and tables ask for the present only. Over a range, Grafana would show the last value of a dead server as current.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grafana_foundation_sdk.builders import common, dashboard, prometheus, stat, statetimeline, table, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import common as style
from grafana_foundation_sdk.models import dashboard as model
from grafana_foundation_sdk.models.prometheus import PromQueryFormat, QueryEditorMode
from grafana_foundation_sdk.models.table import Options as TableOptions
from scripts.dashboards.states import NEUTRAL, RED, State, numbered

Panel = stat.Panel | table.Panel | timeseries.Panel | statetimeline.Panel
Words = Mapping[int, tuple[str, str]]
"""The text and colour that Grafana shows in place of a number."""
SOURCE = style.DataSourceRef(type_val="prometheus", uid="${datasource}")
UNKNOWN = -1
NO_NAMESPACE = "(no namespace)?"
"""Hosts have no such label, and a variable can't offer an empty value. As a pattern, this text matches one."""


@dataclass(frozen=True)
class Column:
    """A column of a table."""

    title: str
    query: str
    unit: str = "short"


def words_of(states: Sequence[State]) -> Words:
    """The texts and colours of `states`."""
    return {number: (state.text, state.colour) for number, state in numbered(states)}


def state_tile(title: str, about: str, query: str, states: Sequence[State], width: int) -> stat.Panel:
    """A tile in the colour of a state."""
    panel = _tile(title, about, query, words_of(states)).color_scheme(_fixed(RED))
    return panel.color_mode(style.BigValueColorMode.BACKGROUND).span(width)


def tile(
    title: str,
    about: str,
    query: str,
    unit: str = "short",
    *,
    colours: Sequence[tuple[float | None, str]] = ((None, NEUTRAL),),
    words: Words | None = None,
) -> stat.Panel:
    """A tile with a number. `colours` has the value at which each colour starts."""
    steps = [model.Threshold(value=start, color=colour) for start, colour in colours]
    unknown = {UNKNOWN: ("unknown", RED if len(colours) > 1 else NEUTRAL)}
    return (
        _tile(title, about, f"({query}) or vector({UNKNOWN})", {**unknown, **(words or {})})
        .unit(unit)
        .thresholds(dashboard.ThresholdsConfig().mode(model.ThresholdsMode.ABSOLUTE).steps(steps))
        .color_scheme(dashboard.FieldColor().mode(model.FieldColorModeId.THRESHOLDS))
        .span(3)
    )


def graph(title: str, about: str, unit: str, lines: Mapping[str, str], empty: str = "") -> timeseries.Panel:
    """A graph of the queries in `lines`, by legend. `empty` is another reason than silence why it may have none."""
    queries = [
        _query(chr(ord("A") + n), query).range().legend_format(name) for n, (name, query) in enumerate(lines.items())
    ]
    legend = common.VizLegendOptions().show_legend(True).display_mode(style.LegendDisplayMode.LIST)
    tooltip = common.VizTooltipOptions().mode(style.TooltipDisplayMode.MULTI).sort(style.SortOrder.DESCENDING)
    return (
        timeseries.Panel()
        .title(title)
        .description(about)
        .datasource(SOURCE)
        .targets([*queries])
        .unit(unit)
        .min(0)
        .no_value(f"{empty}, or no server answers" if empty else "No server answers")
        .legend(legend)
        .tooltip(tooltip)
        .show_points(style.VisibilityMode.NEVER)
        .span(8)
        .height(7)
    )


def timeline(title: str, about: str, query: str, name: str, states: Sequence[State]) -> statetimeline.Panel:
    """A coloured band over time for each series."""
    return (
        statetimeline.Panel()
        .title(title)
        .description(about)
        .datasource(SOURCE)
        .with_target(_query("A", query).range().legend_format(name))
        .mappings(_mappings(words_of(states)))
        .color_scheme(_fixed(RED))
        .no_value("Not scraped")
        .legend(common.VizLegendOptions().show_legend(False))
        .span(12)
        .height(8)
    )


def state_table(
    title: str, about: str, labels: Sequence[str], query: str, states: Sequence[State], columns: Sequence[Column]
) -> table.Panel:
    """A table with a row for each value of `labels`, the worst state first. All queries must return only these labels."""
    columns = (Column("State", query), *columns)
    names = {label: label.capitalize() for label in labels} | {f"Value #{c.title}": c.title for c in columns}
    layout = {
        "excludeByName": {"Time": True},
        "indexByName": {name: place for place, name in enumerate(names)},
        "renameByName": names,
    }
    coloured = [
        model.DynamicConfigValue("mappings", _mappings(words_of(states))),
        model.DynamicConfigValue("custom.cellOptions", style.TableColorTextCellOptions()),
    ]
    panel = (
        table.Panel()
        .title(title)
        .description(about)
        .datasource(SOURCE)
        .targets([_query(c.title, c.query).instant().format(PromQueryFormat.TABLE) for c in columns])
        .with_transformation(model.DataTransformerConfig(id_val="merge", options={}))
        .with_transformation(model.DataTransformerConfig(id_val="organize", options=layout))
        .sort_by([common.TableSortByFieldState().display_name("State").desc(True)])
        .color_scheme(_fixed(NEUTRAL))
        .min_width(70)
        .cell_options(style.TableAutoCellOptions())
        .no_value("-")
        .override_by_name("State", coloured)
        .span(12)
        .height(9)
    )
    for column in columns[1:]:
        panel.override_by_name(column.title, [model.DynamicConfigValue("unit", column.unit)])
    return panel


def variable(name: str, query: str, pattern: str = "") -> dashboard.QueryVariable:
    """A choice of one value. It offers all of the time range, so that it still has a deployment that has just vanished."""
    return (
        dashboard.QueryVariable(name)
        .label(name.capitalize())
        .datasource(SOURCE)
        .query(query)
        .regex(pattern)
        .refresh(model.VariableRefresh.ON_TIME_RANGE_CHANGED)
        .sort(model.VariableSort.ALPHABETICAL_ASC)
    )


def document(name: str, about: str, rows: Mapping[str, Sequence[Panel]], *variables: dashboard.QueryVariable) -> str:
    """The JSON of a dashboard. `rows` has the panels by heading; the first heading is empty."""
    seen = 'count by (namespace) (last_over_time(up{job="redis", cluster="$cluster"}[$__range]))'
    namespaces = f'query_result(label_replace({seen}, "namespace", "{NO_NAMESPACE}", "namespace", ""))'
    others = dashboard.DashboardLink("Shardwright").type(model.DashboardLinkType.DASHBOARDS).tags(["shardwright"])
    board = (
        dashboard.Dashboard(f"Shardwright {name}")
        .uid(f"shardwright-{name}")
        .description(about)
        .tags(["shardwright", "redis", "valkey"])
        .time("now-1h", "now")
        .refresh("30s")
        .tooltip(model.DashboardCursorSync.CROSSHAIR)
        .link(others.include_vars(True).keep_time(True))
        .with_variable(dashboard.DatasourceVariable("datasource").label("Data source").type("prometheus"))
        .with_variable(variable("cluster", 'label_values(up{job="redis"}, cluster)'))
        .with_variable(variable("namespace", namespaces, '/namespace="([^"]+)"/'))
    )
    for one in variables:
        board.with_variable(one)
    for heading, panels in rows.items():
        if heading:
            board.with_row(dashboard.Row(heading))
        for panel in panels:
            board.with_panel(panel)
    built = board.build()
    for number, placed in enumerate(built.panels or (), 1):
        placed.id_val = number
    _drop_stray_defaults(built)
    return json.dumps(built, cls=JSONEncoder, indent=2) + "\n"


def _drop_stray_defaults(board: model.Dashboard) -> None:
    """The SDK writes defaults that Grafana's schema does not have in these places."""
    for one in board.templating.list_val or ():
        one.auto = one.auto_min = one.auto_count = None
    for panel in board.panels or ():
        if isinstance(panel, model.Panel) and isinstance(panel.options, TableOptions):
            panel.options.footer = None


def _tile(title: str, about: str, query: str, words: Words) -> stat.Panel:
    return (
        stat.Panel()
        .title(title)
        .description(about)
        .datasource(SOURCE)
        .with_target(_query("A", query).instant())
        .reduce_options(common.ReduceDataOptions().calcs(["last"]))
        .graph_mode(style.BigValueGraphMode.NONE)
        .mappings(_mappings(words))
        .no_value("Prometheus does not answer")
        .height(4)
    )


def _query(name: str, expression: str) -> prometheus.Dataquery:
    return prometheus.Dataquery().ref_id(name).datasource(SOURCE).expr(expression).editor_mode(QueryEditorMode.CODE)


def _mappings(words: Words) -> list[model.ValueMapping]:
    results = {str(number): model.ValueMappingResult(text, colour) for number, (text, colour) in words.items()}
    return [model.ValueMap(options=results)]


def _fixed(colour: str) -> dashboard.FieldColor:
    return dashboard.FieldColor().mode(model.FieldColorModeId.FIXED).fixed_color(colour)
