"""The script that shows which data files the servers of a host or pod are saving or loading, and its parser. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable

from shardwright.model.work import Work
from shardwright.rendering import render

SECONDS = 15.0
"""Time limit of the script."""
_LINE = re.compile(r"(\d{1,5}) (saves|loads) (\d{1,18}) (\d{1,18})", re.ASCII)


def work_script(data_root: str) -> str:
    """The script for the servers whose data directories are in `data_root`."""
    return f"{render('sh/file_work.sh', {})}\nfile_work {shlex.quote(data_root)}"


def parse_work(place: str, lines: Iterable[str]) -> list[Work]:
    """Read the output of the script. `place` is the name of the host or pod."""
    works = {}
    for line in filter(None, map(_LINE.fullmatch, lines)):
        title = f"{place}:{line[1]} {line[2]} its data"
        works[title] = Work(title, int(line[3]), int(line[4]))
    return list(works.values())
