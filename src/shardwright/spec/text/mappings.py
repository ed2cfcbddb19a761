"""A spec that is given as a Python mapping.

The mapping is written as JSON, which is YAML, and then read like a file. So it gets the same checks and limits, and it
has a text for records and backups.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address

from shardwright.errors import Problem, SpecError
from shardwright.model.input_limits import SPEC_BYTES, SPEC_DEPTH
from shardwright.spec.text.yaml_lines import Document, Path, path_text, read_yaml

NAME = "<mapping>"
"""What messages show in place of a file's name."""


def text_of(mapping: Mapping[str, object]) -> str:
    """The mapping as JSON. Paths and IP addresses become text, and tuples become lists.

    Raises:
        SpecError: the mapping has values that no file could have, or is too large.
    """
    copier = _Copier()
    data = copier.copy(mapping, ())
    if copier.problems:
        raise SpecError(copier.problems, file=NAME)
    return json.dumps(data, indent=1) + "\n"


def document_of(text: str) -> Document:
    """Parses the result of `text_of`. Every line number is 0, because the user never saw these lines."""
    document = read_yaml(text)
    problems = [replace(problem, line=0) for problem in document.problems]
    return replace(document, lines={(): 0}, key_lines={}, problems=problems)


class _Copier:
    """Copies values into plain data. `size` counts characters, so that shared values can't expand without limit."""

    def __init__(self) -> None:
        self.problems: list[Problem] = []
        self.size = 0

    def copy(self, value: object, path: Path) -> object:
        self._count(value, path)
        if value is None or isinstance(value, bool | int | float | str):
            return value
        if isinstance(value, os.PathLike):
            return os.fsdecode(value)
        if isinstance(value, IPv4Address | IPv6Address):
            return str(value)
        if isinstance(value, Mapping):
            return {self._key(key, path): self.copy(item, (*path, str(key))) for key, item in value.items()}
        if isinstance(value, Sequence) and not isinstance(value, bytes | bytearray):
            return [self.copy(item, (*path, n)) for n, item in enumerate(value)]
        found, wanted = f"a value of type {type(value).__name__}", "text, a number, true or false, a list or a mapping"
        self.problems.append(Problem("wrong-type", path_text(path), found, wanted))
        return None

    def _key(self, key: object, path: Path) -> str:
        if not isinstance(key, str):
            found = f"a key of type {type(key).__name__}"
            self.problems.append(Problem("yaml-key-not-text", path_text(path), found, "a word as key"))
        self._count(key, path)
        return str(key)

    def _count(self, value: object, path: Path) -> None:
        self.size += 8 + (len(value) if isinstance(value, str) else 0)
        if len(path) > SPEC_DEPTH:
            code, found, wanted = "yaml-too-deep", f"more than {SPEC_DEPTH} levels", f"at most {SPEC_DEPTH}"
        elif self.size > SPEC_BYTES:
            code, found, wanted = "yaml-too-large", f"more than {SPEC_BYTES:,} bytes", f"at most {SPEC_BYTES:,}"
        else:
            return
        raise SpecError([Problem(code, path_text(path[:4]), found, wanted)], file=NAME)
