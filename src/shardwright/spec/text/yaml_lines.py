"""Parses YAML into plain data and keeps the line numbers. This is the only module that imports a YAML library.

Knows of the fields of a spec only their limits. It builds the data from the parser's events instead of using a constructor,
because events still have the lines, duplicate keys and original text. This is also safe: tags are never followed, and
the size of expanded aliases is limited.
Scalars follow YAML 1.2. Scalars that YAML 1.1 reads differently are rejected.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import MarkedYAMLError
from ruamel.yaml.events import (
    AliasEvent,
    DocumentStartEvent,
    Event,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
)

from shardwright.errors import Problem
from shardwright.model.input_limits import (
    SETTINGS,
    SPEC_BYTES,
    SPEC_CHARACTERS,
    SPEC_DEPTH,
    SPEC_ENTRIES,
    SPEC_OTHER_VALUES,
    SPEC_VALUES,
)
from shardwright.spec.text import pasted_text
from shardwright.spec.text.scalars import Read, is_secret, key_shown, read_plain, shown

MAX_ENTRIES = {"hosts": SPEC_ENTRIES, "storage": SPEC_ENTRIES, "mounts": SPEC_ENTRIES, "settings": SETTINGS}
"""The top-level fields whose limit has a code of its own."""

Path = tuple[str | int, ...]


@dataclass(slots=True)
class Document:
    """A parsed file: its data, the line of every value and key, plain scalars as written, and the problems found."""

    data: object = None
    lines: dict[Path, int] = field(default_factory=dict)
    key_lines: dict[Path, int] = field(default_factory=dict)
    written: dict[Path, str] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)

    def line(self, path: Path) -> int:
        """Line of the value at `path`, or of the nearest value that contains it (1-based)."""
        while path and path not in self.lines:
            path = path[:-1]
        return self.lines.get(path, 1)

    def key_line(self, path: Path) -> int:
        """Line of the last key of `path`."""
        return self.key_lines.get(path) or self.line(path)


def path_text(path: Path) -> str:
    """``hosts[2].ports[0]``. A key that may be a secret is shown only by its length."""
    text = ""
    for n, part in enumerate(path):
        text += f"[{part}]" if isinstance(part, int) else "." + key_shown(path[:n], part)
    return text.removeprefix(".")


def load_own(text: str) -> Any:
    """The data of a manifest that shardwright has rendered."""
    return YAML(typ="safe", pure=True).load(text)


def read_yaml(text: str) -> Document:
    """Parses the only document in a spec, which is YAML or JSON. Never raises: all problems are in `problems`."""
    if len(text) > SPEC_BYTES:
        found, wanted = f"{len(text):,} characters", f"at most {SPEC_BYTES:,}"
        return Document(problems=[Problem("yaml-too-large", "", found, wanted)])
    document = Document()
    try:
        _Composer(YAML(typ="safe", pure=True).parse(text), document).run()
    except _Stop as stop:
        problem = stop.problem
    except MarkedYAMLError as error:
        problem = _syntax(error, text)
    except Exception as error:  # on odd text, the library raises ValueError, AttributeError or AssertionError
        problem = _unreadable(error, text)
    else:
        return document
    document.problems.append(problem)
    document.data = None
    return document


class _Stop(Exception):
    """Parsing can't go on after this problem."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem.code)
        self.problem = problem


@dataclass(slots=True)
class _Value:
    """A value, and how many values and characters it contains."""

    data: object
    size: int = 1
    characters: int = 0


class _Composer:
    """Turns events into data. Aliases of an anchor share one object, which is safe because nothing changes it."""

    def __init__(self, events: Iterator[Event], document: Document) -> None:
        self.events, self.document = events, document
        self.other_values = 0
        self.anchors: dict[str, _Value] = {}

    def run(self) -> None:
        start = 0
        for event in self.events:
            if isinstance(event, DocumentStartEvent):
                start = _line(event)
                self._check_version(event)
            elif isinstance(event, ScalarEvent) and not event.value and not event.style and event.tag is None:
                self._count_other(event, ())  # an empty document: templates leave a '---' too many
            elif isinstance(event, AliasEvent | ScalarEvent | MappingStartEvent | SequenceStartEvent):
                if () in self.document.lines:
                    found, hint = "a second document ('---')", "keep one; every environment has a file of its own"
                    raise _Stop(Problem("yaml-several-documents", "", found, "one document", hint, start))
                self.document.data = self._value(event, ()).data

    def _check_version(self, event: DocumentStartEvent) -> None:
        if event.version not in (None, (1, 2)):
            found = "a %YAML directive for version " + ".".join(map(str, event.version))
            self._report("yaml-version", (), found, "YAML 1.2", "remove the directive", _line(event))

    def _value(self, event: Event, path: Path) -> _Value:
        self.document.lines[path] = _line(event)
        self._count_other(event, path)
        if isinstance(event, AliasEvent):
            return self._alias(event, path)
        if len(path) > SPEC_DEPTH:
            found = f"more than {SPEC_DEPTH} levels"
            raise _Stop(Problem("yaml-too-deep", path_text(path[:4]), found, f"at most {SPEC_DEPTH}", "", _line(event)))
        if getattr(event, "tag", None) is not None and not isinstance(event, ScalarEvent):
            self._tag(event, path)
        if isinstance(event, MappingStartEvent):
            value = self._mapping(path)
        elif isinstance(event, SequenceStartEvent):
            value = self._sequence(path)
        else:
            assert isinstance(event, ScalarEvent)
            value = _Value(self._scalar(event, path), characters=len(event.value))
        if event.anchor:
            self.anchors[event.anchor] = value
        return value

    def _alias(self, event: AliasEvent, path: Path) -> _Value:
        value = self.anchors.get(event.anchor)
        if value is None:
            found = shown(path, f"*{event.anchor}", "an alias")
            wanted = "an alias to an anchor that stands before it and does not hold the alias"
            self._report("yaml-unknown-alias", path, found, wanted, "quote it if you mean text", _line(event))
            return _Value(None)
        return value

    def _mapping(self, path: Path) -> _Value:
        data: dict[str, object] = {}
        whole = _Value(data)
        for event in self.events:
            if isinstance(event, MappingEndEvent):
                break
            key = self._key(event, path)
            inner = (*path, key)
            if key in data:
                found = f"{path_text(inner)} again; first on line {self.document.key_lines[inner]}"
                self._report("yaml-duplicate-key", inner, found, "each key once", _once(inner), _line(event))
            self.document.key_lines.setdefault(inner, _line(event))
            value = self._value(next(self.events), inner)
            data[key] = value.data
            whole.characters += len(key)
            self._add(whole, value, inner, len(data))
        return whole

    def _sequence(self, path: Path) -> _Value:
        data: list[object] = []
        whole = _Value(data)
        for event in self.events:
            if isinstance(event, SequenceEndEvent):
                break
            inner = (*path, len(data))
            value = self._value(event, inner)
            data.append(value.data)
            self._add(whole, value, inner, len(data))
        return whole

    def _add(self, whole: _Value, value: _Value, path: Path, entries: int) -> None:
        """Counts the `value` at `path` as a part of `whole`, which now has so many `entries`."""
        whole.size += value.size
        whole.characters += value.characters
        if whole.size > SPEC_VALUES:
            raise _too_large(path, SPEC_VALUES, "values, aliases expanded", self.document.line(path))
        if whole.characters > SPEC_CHARACTERS:
            raise _too_large(path, SPEC_CHARACTERS, "characters, aliases expanded", self.document.line(path))
        name = str(path[0])
        if len(path) == 2 and entries > (limit := MAX_ENTRIES.get(name, entries)):
            found, line = f"more than {limit:,}", self.document.line((name,))
            raise _Stop(Problem(f"too-many-{name}", name, found, f"at most {limit:,}", "", line))
        if entries > SPEC_ENTRIES:
            raise _too_large(path[:-1], SPEC_ENTRIES, "entries", self.document.line(path[:-1]))

    def _count_other(self, event: Event, path: Path) -> None:
        if path[:1] == ("hosts",) or path[:2] == ("kubernetes", "nodes"):
            return
        self.other_values += 1
        if self.other_values > SPEC_OTHER_VALUES:
            raise _too_large(path, SPEC_OTHER_VALUES, "values beside hosts and nodes", _line(event))

    def _key(self, event: Event, path: Path) -> str:
        if not isinstance(event, ScalarEvent):
            found = "a key that is a list, a map or an alias"
            hint = "fill in a template's {{ ... }} first, or quote the text"
            raise _Stop(Problem("yaml-key-not-text", path_text(path), found, "a word as key", hint, _line(event)))
        if event.tag is not None:
            self._tag(event, path)
        key = self._text(event, path)
        self._check_characters(event, path)
        if key == "<<" and not event.style:
            hint = "write the fields out; what is the same for all hosts goes to the top level (ssh, port)"
            self._report(
                "yaml-merge-key", path, "a merge key (<<)", "plain keys: YAML 1.2 has no merge", hint, _line(event)
            )
        return key

    def _scalar(self, event: ScalarEvent, path: Path) -> object:
        if event.tag is not None:
            self._tag(event, path)
        text = self._text(event, path)
        if event.style or event.tag is not None:
            return text
        self._check_characters(event, path)
        self.document.written[path] = text
        read: Read = read_plain(text, path)
        if read.wanted:
            found = shown(path, text, "unquoted text")
            hint = "quote it" if is_secret(path) else read.hint
            self._report(read.code, path, found, read.wanted, hint, _line(event))
        return read.value

    def _check_characters(self, event: ScalarEvent, path: Path) -> None:
        """Stops at a look-alike in unquoted text: the structure around it may not be what the user sees."""
        if event.style or _is_free_text(path):
            return
        if problem := pasted_text.look_alike(event.value, path_text(path), _line(event)):
            raise _Stop(problem)

    def _text(self, event: ScalarEvent, path: Path) -> str:
        """The scalar's text. JSON escapes characters beyond U+FFFF as two surrogates; this joins them."""
        text = str(event.value)
        if text.isascii():
            return text
        try:
            return text.encode("utf-16", "surrogatepass").decode("utf-16")
        except UnicodeDecodeError:
            self._report(
                "yaml-character", path, "half of a surrogate pair", "whole characters", "remove it", _line(event)
            )
            return text.encode("utf-8", "replace").decode()

    def _tag(self, event: Event, path: Path) -> None:
        found = shown(path, f"the tag {getattr(event, 'tag', None)}", "a tag")
        hint = "remove the tag, or quote the text"
        if path[-1:] == ("password",):  # such as !vault
            hint = "say where to read the password:  password: {env: NAME}  or  password: {command: [PROGRAM, ...]}"
        self._report("yaml-tag", path, found, "plain YAML without tags", hint, _line(event))

    def _report(self, code: str, path: Path, found: str, wanted: str, hint: str, line: int) -> None:
        self.document.problems.append(Problem(code, path_text(path), found, wanted, hint, line))


def _is_free_text(path: Path) -> bool:
    """Whether the value at `path` is passed on as it is, and may have any character."""
    if path[:1] == ("settings",):
        return len(path) > 1
    if path[:1] == ("kubernetes",):
        return len(path) > 1 and path[1] not in ("nodes", "ssh")
    return len(path) > 2 and path[-2] in ("command", "keys", "channels", "options", "drill_options")


def _too_large(path: Path, limit: int, what: str, line: int) -> _Stop:
    found = f"more than {limit:,} {what}"
    return _Stop(Problem("yaml-too-large", path_text(path), found, f"at most {limit:,}", "", line))


def _once(path: Path) -> str:
    """How to write a key only once. redis.conf repeats some directives."""
    for name, example in pasted_text.REPEATED.items():
        if path == ("settings", name):
            return f"write its lines as one list:  {name}: {example}"
    return "keep one of them"


def _line(event: Event) -> int:
    return int(event.start_mark.line) + 1


def _syntax(error: MarkedYAMLError, text: str) -> Problem:
    """The parser's error message without the text it quotes, which may contain a secret."""
    mark = error.problem_mark or error.context_mark
    line = mark.line + 1
    if text.startswith("\t", mark.index):
        wanted = "blanks: YAML does not indent with tabs"
        return Problem("yaml-tab", "", "a tab", wanted, "replace it with blanks", line)
    said = f"{error.problem} (column {mark.column + 1})"
    if error.context and error.context_mark:  # such as the line on which an unclosed bracket begins
        begin = error.context_mark
        unquoted = re.split("[\n#\"']", text[begin.index :], maxsplit=1)[0]
        if problem := pasted_text.look_alike(unquoted, "", begin.line + 1):  # nobody could see it in the file
            return problem
        said += f", {error.context} from line {begin.line + 1}"
    said = re.sub(r"'([^']*)'", lambda m: m[0] if len(m[1]) < 2 or m[1][0] == "<" else "'...'", said)
    hint = "check the indentation and colons there; quote values that hold any of  : # { } [ ] , & * ! | > ' \" % @ `"
    if text[: mark.index + 1].endswith("${"):
        hint = "a spec expands no variables: write the value itself, or for a password  {env: NAME}"
    return Problem("yaml-syntax", "", said, "YAML 1.2", hint, line)


def _unreadable(error: Exception, text: str) -> Problem:
    character = getattr(error, "character", None)
    if isinstance(character, int):
        line = text.count("\n", 0, max(text.find(chr(character)), 0)) + 1
        hint = "remove it" if character else "if the file is UTF-16, save it as UTF-8"
        return Problem("yaml-character", "", f"the character U+{character:04X}", "printable text", hint, line)
    return Problem("yaml-syntax", "", f"text that the parser can't read ({type(error).__name__})", "YAML 1.2")
