"""Tables for a terminal: shards and drift. Cells are never wrapped on a narrow terminal.

For shards, the least important columns are dropped until the table fits. For drift, sentences replace a table that does
not fit.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from rich import box
from rich.console import Console
from rich.table import Table
from rich.text import Text

from shardwright.model.drift import Drift
from shardwright.model.report import MemberRow, ShardRow
from shardwright.model.wording import size

BAD = "bold red"
Row = Sequence[str | Text]


def print_shards(shards: tuple[ShardRow, ...], console: Console, *, slots: bool = True) -> None:
    """Prints one row for each shard. `slots`: whether shards have slots."""
    titles = ("shard" if slots else "name", "slots", "primary", "replicas", "zones", "lag")
    rows = [_row(shard) for shard in shards]
    tables = [_table(titles, rows, without) for without in ("", "zones", "zones lag", "zones lag slots")]
    tables = tables if slots else [_table(titles, rows, "slots")]
    _print_whole(next((t for t in tables if _fits(t, console)), tables[-1]), console)


def print_drift(drifts: Iterable[Drift], console: Console) -> None:
    """Prints the drift, with equal differences of several nodes in one row, and then each hint once."""
    places: dict[tuple[str, ...], list[str]] = {}
    hints: dict[str, None] = {}
    for d in drifts:
        places.setdefault((d.truth, d.name, d.wanted, d.found, d.fix), []).append(d.subject)
        hints |= {f"{d.fix:8} {d.hint} [{d.code}]": None} if d.hint else {}
    rows = []
    for (truth, *rest), where in places.items():
        shown = ", ".join(where) if len(where) < 4 else f"{len(where)} of them: {where[0]} to {where[-1]}"
        rows.append([truth, shown, *rest])
    tables = [_table(("kind", "where", "what", "wanted", "found", "fixed by"), rows, w) for w in ("", "kind")]
    if table := next((t for t in tables if _fits(t, console)), None):
        _print_whole(table, console)
    else:
        for _, place, what, wanted, found, fix in rows:
            console.print(Text(f"{place}: {what} is {found}, wanted {wanted}; fixed by {fix}"))
    for hint in hints:
        console.print(Text(hint), soft_wrap=True)


def _table(titles: Sequence[str], rows: Iterable[Row], without: str) -> Table:
    """A table with the `titles` that are not in `without`."""
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, show_edge=False)
    kept = [n for n, title in enumerate(titles) if title not in without.split()]
    for n in kept:
        table.add_column(titles[n], justify="right" if titles[n] in ("slots", "lag") else "left")
    for row in rows:
        table.add_row(*(Text(cell) if isinstance(cell, str) else cell for cell in (row[n] for n in kept)))
    return table


def _fits(table: Table, console: Console) -> bool:
    """Whether the table fits the terminal. Without a terminal, lines may have any length."""
    return not console.is_terminal or _natural(table, console) <= console.width


def _natural(table: Table, console: Console) -> int:
    return console.measure(table, options=console.options.update(max_width=10_000)).maximum


def _print_whole(table: Table, console: Console) -> None:
    usual, console.width = console.width, max(console.width, _natural(table, console))
    console.print(table, soft_wrap=True)
    console.width = usual


def _row(shard: ShardRow) -> Row:
    primary = Text(shard.primary.node) if shard.primary else Text("none", style=BAD)
    replicas = Text("\n").join([Text(r.node) for r in shard.replicas]) or Text("none")
    rows = ([shard.primary] if shard.primary else []) + list(shard.replicas)
    zones = ", ".join(dict.fromkeys(r.zone for r in rows if r.zone)) or "-"
    lags = Text("\n").join([_lag(r) for r in shard.replicas]) or Text("-")
    slots = Text(f"{len(shard.slots):,}")
    return Text(shard.name), slots, primary, replicas, Text(zones), lags


def _lag(row: MemberRow) -> Text:
    words = "unreachable" if row.role == "silent" else "link down"
    return Text(size(row.lag)) if row.link_up else Text(words, style=BAD)
