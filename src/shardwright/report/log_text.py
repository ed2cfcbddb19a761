"""A line of a server's log, as text and as JSON."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

from shardwright.model.log import LogLine
from shardwright.model.process import SERVER, seat_name
from shardwright.model.wording import printable


def log_text(line: LogLine, width: int) -> str:
    """Local time with its zone, the source padded to `width`, and the text. Clients can put anything into the text."""
    time = _time(line).astimezone().isoformat(timespec="milliseconds")
    return printable(f"{time} {line.source.name:<{width}} {line.text}".rstrip())


def log_json(line: LogLine) -> str:
    """One object on one line, with the time in UTC."""
    document = {
        "time": f"{_time(line):%Y-%m-%dT%H:%M:%S.%fZ}",
        "server": seat_name(line.source),
        "process": line.source.name.partition("/")[2] or SERVER,
        "message": line.text,
    }
    return json.dumps(document)


def _time(line: LogLine) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(microseconds=line.time // 1000)
