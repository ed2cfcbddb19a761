"""The one place where text leaves shardwright: here secrets are masked, and control characters are replaced.

Whatever writes to a terminal, a report, the ledger, Ansible or Kubernetes takes its text from `shown` or `shown_values`.
Values are masked before they are encoded, so that JSON, XML and HTML stay valid. `tests/architecture` keeps this.
"""

from __future__ import annotations

import json
import sys
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from io import TextIOWrapper
from typing import Any, TextIO, cast

from shardwright.model.masking import masked
from shardwright.model.wording import printable

_PATHS = frozenset({"path", "report"})
"""Programs open these, so they keep bytes that are not UTF-8."""
_NAMES = _PATHS | {
    *("code", "error_code", "kind", "verdict", "severity", "phase", "command", "truth", "mend", "until", "allowed"),
    *("name", "cluster", "product", "shard", "node", "server", "process", "role", "subject", "use", "old_servers"),
    *("host", "address", "zone", "rack", "place", "actor", "version", "tool_version", "slots", "volumes"),
}
"""The keys and fields whose values programs compare. A short password that equals such a value is a coincidence."""


def shown(text: str) -> str:
    """Return the text as people may see it."""
    return _printable(masked(text))


def _printable(text: str) -> str:
    return printable(text.replace("\r\n", "\n"))  # ssh ends its lines so


def shown_values[Value](value: Value, key: object = "") -> Value:
    """Return a copy of mappings, lists and dataclasses with each text as people may see it. Keys stay as they are."""
    return cast("Value", _shown_value(value, key))


def _shown_value(value: Any, key: object) -> Any:
    if isinstance(value, Enum):
        return value
    if isinstance(value, str):
        text = masked(value, is_name=key in _NAMES)
        return text if key in _PATHS else _printable(text)
    if isinstance(value, Mapping):
        return {name: _shown_value(item, name) for name, item in value.items()}
    if isinstance(value, list | tuple):
        items = [_shown_value(item, key) for item in value]
        return items if isinstance(value, list) else tuple(items)
    if is_dataclass(value) and not isinstance(value, type):
        return replace(value, **{one.name: _shown_value(getattr(value, one.name), one.name) for one in fields(value)})
    return value


def json_text(document: object, **layout: Any) -> str:
    """Return the document as JSON in ASCII, which is safe in logs with any encoding. `layout` is for `json.dumps`."""
    return json.dumps(shown_values(document), **layout)


def write(stream: TextIO, text: str) -> None:
    """Write text to a stream at once."""
    _write(stream, shown(text))


def echo(text: object = "", *, err: bool = False, nl: bool = True) -> None:
    """Print a line on stdout; with `err`, on stderr. Without `nl`, no newline is added."""
    write(sys.stderr if err else sys.stdout, f"{text}\n" if nl else str(text))


def echo_json(document: object) -> None:
    """Print a document on stdout."""
    _write(sys.stdout, json_text(document, indent=2) + "\n")


def echo_json_line(texts: Mapping[str, str]) -> None:
    """Print a line of a log on stdout. It is data for programs, so its control characters are escaped, not replaced."""
    _write(sys.stdout, json.dumps({key: masked(text, is_name=key in _NAMES) for key, text in texts.items()}) + "\n")


def echo_data(text: str, *, err: bool = False, nl: bool = True) -> None:
    """Print text unchanged, because the user has asked for just that: a password, a server's value, a manifest."""
    stream, line = sys.stderr if err else sys.stdout, f"{text}\n" if nl else text
    if isinstance(stream, MaskingStream):
        TextIOWrapper.write(stream, line)
        stream.flush()
    else:
        _write(stream, line)


def _write(stream: TextIO, text: str) -> None:
    stream.write(text)
    stream.flush()


class MaskingStream(TextIOWrapper):
    """The stderr of our programs. It masks what others write there: click, pyinfra, the traceback of a thread.

    It lets control characters pass, because colours and progress bars need them.
    """

    def write(self, text: str, /) -> int:
        """Write the text without secrets."""
        super().write(masked(text) if isinstance(text, str) else text)  # click tries bytes, and expects a TypeError
        return len(text)


@contextmanager
def shown_crashes() -> Iterator[None]:
    """Replace an exception whose traceback must not be shown as it is. pyinfra and Ansible also write it to logs."""
    try:
        yield
    except Exception as error:
        text = "".join(traceback.format_exception(error))
        if shown(text) == text:
            raise
        raise RuntimeError(f"shardwright has crashed:\n{shown(text)}") from None
