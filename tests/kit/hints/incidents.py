"""The commands of `docs/recover/incidents.md`, for tests that type them."""

from __future__ import annotations

import re
from collections.abc import Mapping

from tests.docs.pages import ROOT, section

PAGE = (ROOT / "docs/recover/incidents.md").read_text(encoding="utf-8")


def lines_of(title: str) -> list[str]:
    """The indented lines of a section."""
    return re.findall(r"(?m)^    (\S.*)$", section(PAGE, title))


def on_page(title: str, part: str, own: Mapping[str, object] | None = None) -> str:
    """The first line of a section that has `part`, for the environment in the working directory.

    `own` replaces further examples of the page, such as ``cache-1:6379``.
    """
    line = next(line for line in lines_of(title) if part in line)
    for example, value in (own or {}).items():
        assert example in line, line
        line = line.replace(example, str(value))
    return re.sub(r"^(shardwright \w+) cache(?= |$)", r"\1 .", line)
