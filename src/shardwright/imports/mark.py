"""`ImportMark`: the note in the servers that an import has begun, and has not ended. Pure.

It is a function library on each primary, and not a key. So it is replicated and saved with the data of each shard, and
can't be evicted, flushed, or mistaken for data.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.stored_json import Stored
from shardwright.model.wire import Reply
from shardwright.server.commands import list_library
from shardwright.server.function_libraries import read_libraries
from shardwright.server.replies import printable

LIBRARY = "shardwright_import"
READ_MARK = list_library(LIBRARY)
FORMAT = 1
FILES = "files:"
"""How the `source` of an import of files begins."""
TALLIED = {"writes": "tallied"}
"""The `details` of an import that counts its own writes. Version 0.3.0 did not."""
CUTTING_OVER = "cutting over; the source may be fenced"
"""The state of a mark from just before the fence."""
PROVED = "cut over"
"""The state of a mark from the moment when clients may write to the target. Its keys are then no longer ours."""
_FIELDS = re.compile(rb"^-- (\{.*\})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class ImportMark:
    """An import that has not ended. Everybody who can list functions can read it, so it holds no secrets.

    Attributes:
        source: identifies the source; the same in each run that continues this import.
        name: what messages call the source.
        state: how far the import has come, in words; may be empty.
        details: what a later run needs to know.
    """

    source: str
    name: str
    state: str = ""
    details: Mapping[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        state = f" ({printable(self.state)})" if self.state else ""
        return f"the import of {printable(self.name)} has not finished{state}"

    def finding(self, cluster: str) -> Finding:
        """Return what `status` and `verify` report."""
        source = shlex.quote(printable(self.name, 2_000))
        cut_over = f"shardwright import {ENVIRONMENT} --from {source} --cut-over --allow fences-source"
        if self.state == PROVED:
            # A run that has lost the target lifts its fence, and can't take this mark back.
            text = f"{self}: if the source still refuses writes, all keys are here, and clients may have switched"
            hint = f"do not lift the fence. If it is no longer running, end it, with the same logins: {cut_over}"
            return Finding("import-unfinished", Severity.ERROR, cluster, text, hint)
        if self.state == CUTTING_OVER:
            hint = (
                f"if it is no longer running, end it, with the same logins: {cut_over}  Or let the source take writes "
                f"again: shardwright import {ENVIRONMENT} --from {source} --lift-fence"
            )
        else:
            hint = (
                "if it is no longer running, run the same import again: it continues, and asks before it undoes a write"
            )
        return Finding("import-unfinished", Severity.ERROR, cluster, f"{self}, so keys may be missing or stale", hint)

    @property
    def code(self) -> bytes:
        """The library. It must have a function; the fields are in a comment, as one line of ASCII."""
        fields = {"source": self.source, "name": self.name, "state": self.state, "details": dict(self.details)}
        comment = json.dumps({"format": FORMAT, **fields})
        function = f"redis.register_function{{function_name='{LIBRARY}', callback=function() return 1 end}}"
        return f"#!lua name={LIBRARY}\n-- {comment}\n{function}\n".encode()


def is_of_files(source: str) -> bool:
    """Return whether the `source` of a mark stands for files. A host of that name has a port, and no digest."""
    return re.fullmatch(FILES + "[0-9a-f]{64}", source) is not None


def mark_in(reply: Reply) -> ImportMark | None:
    """Return the mark in the reply to `READ_MARK`. A library of that name counts, even if its fields are unreadable."""
    code = read_libraries(reply).get(LIBRARY)
    if code is None:
        return None
    try:
        fields = Stored.parse(_FIELDS.findall(code)[0])
        details = fields.get("details", {}).texts_by_name
        return ImportMark(fields["source"].text, fields["name"].text, fields.get("state", "").text, details)
    except IndexError, ValueError:
        return ImportMark("", "an unknown source")
