"""The results of the benchmark of breadth: a file with one line for each run, and the tables that are made of it."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from platform import python_version

from benchmarks.breadth.cases import Case
from benchmarks.breadth.meter import Figures
from benchmarks.common import Spread, table

from shardwright.whole_files import PUBLIC, write_whole

_HEADS = ["wall, s", "our CPU, s", "CPU, large / usual", "memory, MB", "idle, s", "servers' CPU, s", "other CPU, s"]


@dataclass(frozen=True)
class Record:
    """One run of a case that has done its job. `busy` is the number of cores that had other work before its scene."""

    case: str
    commit: str
    processor: str
    busy: float
    figures: Figures


class Records:
    """The records in a file. Each change is written at once, so a later call can continue."""

    def __init__(self, path: Path) -> None:
        self.path, self.all = path, list[Record]()
        for line in path.read_text(encoding="utf-8").splitlines() if path.exists() else ():
            found = json.loads(line)
            self.all.append(Record(**found | {"figures": Figures(**found["figures"])}))

    def of(self, name: str) -> list[Record]:
        """Those of one case."""
        return [record for record in self.all if record.case == name]

    def add(self, record: Record) -> None:
        """Add one."""
        self.all.append(record)
        self._write()

    def forget(self, cases: Iterable[Case]) -> None:
        """Delete those of these cases."""
        names = {case.name for case in cases}
        self.all = [record for record in self.all if record.case not in names]
        self._write()

    def _write(self) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        write_whole(self.path, "".join(json.dumps(asdict(record)) + "\n" for record in self.all), PUBLIC)

    def median(self, case: Case) -> Figures | None:
        """Of each figure, over the rounds; None if the case has not run."""
        if not (runs := self.of(case.name)):
            return None
        return Figures(*(Spread.of(getattr(run.figures, one.name) for run in runs).median for one in fields(Figures)))


def report(cases: Sequence[Case], records: Records) -> str:
    """A table for each scene that has results, as Markdown."""
    parts = []
    for scene in dict.fromkeys(case.scene for case in cases):
        own = [case for case in cases if case.scene is scene]
        if rows := _rows(own, records):
            values = " → ".join(f"{value:,}" for value in dict.fromkeys(case.value for case in own))
            title = f"{scene.name}: {values}" if scene.dimension else scene.name
            parts.append(table([title, "through", *_HEADS, "beside", "wall / that"], rows))
    return "\n\n".join(parts)


def _rows(cases: Sequence[Case], records: Records) -> list[list[str]]:
    values = [*dict.fromkeys(case.value for case in cases)]
    medians = {(case.command, case.front_end, case.value): records.median(case) for case in cases}
    rows = []
    for command in dict.fromkeys(case.command for case in cases):
        for front_end in command.front_ends:
            sizes = [medians.get((command, front_end, value)) for value in values]
            if not any(sizes):
                continue
            usual, large = sizes[0], sizes[-1]
            growth = f"{large.cpu / usual.cpu:.1f}" if len(sizes) > 1 and usual and large and usual.cpu else ""
            row = [command.name, front_end, _cell(sizes, "wall", 2), _cell(sizes, "cpu", 2), growth]
            memory = _cell(sizes, "memory", 0) if any(one and one.memory for one in sizes) else ""
            row += [memory, *(_cell(sizes, figure, 1) for figure in ("idle", "servers", "rest"))]
            if command.peer is None:
                rows.append([*row, "", ""])
                continue
            ratios = []
            for ours, value in zip(sizes, values, strict=True):
                theirs = medians.get((command.peer, command.peer.front_ends[0], value))
                ratios.append(f"{ours.wall / theirs.wall:.1f}" if ours and theirs else "-")
            rows.append([*row, f"`{command.peer.name}`", " → ".join(ratios)])
    return rows


def _cell(sizes: Sequence[Figures | None], figure: str, digits: int) -> str:
    return " → ".join(f"{getattr(one, figure):.{digits}f}" if one else "-" for one in sizes)


def about(records: Sequence[Record], seed: int) -> str:
    """The sentence above the tables."""
    commits = ", ".join(f"`{commit}`" for commit in dict.fromkeys(record.commit for record in records))
    processors = ", ".join(dict.fromkeys(record.processor for record in records))
    cases = len({record.case for record in records})
    return (
        f"Seed {seed}; {len(records)} runs of {cases} cases; commit {commits}; {processors}; Python {python_version()}."
    )
