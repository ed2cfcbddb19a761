"""The pages of `docs/`. The wheel contains them, so that messages can refer to them on every machine."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from shardwright.app.project.files import source_directory

FOLDERS = ("start", "hosts", "kubernetes", "operate", "recover", "migrate", "reference")
SECTIONS = {
    "addresses": ("network", "Addresses"),
    "backup-schedule": ("backup", "Back up on a schedule"),
    "each-host": ("pyinfra", "A server on each host"),
    "helm-backups": ("helm", "Back up and restore"),
    "image": ("helm", "Build the image"),
    "import-live": ("import", "Import from running servers"),
    "patches": ("upgrade", "Security patches"),
    "reconcile": ("helm", "The reconciler"),
    "released-volumes": ("kubernetes", "Bind released volumes"),
    "rotating": ("users", "Change a password"),
}
"""Names that stand for a section: its page and its title. Hints use them."""
_LINK = re.compile(r"\[([^]]+)\]\(([^)]+)\)")


def page(topic: str) -> str | None:
    """Return the text of a page or a section; None if there is no such page.

    Args:
        topic: a name such as ``growing``, or a link such as ``../operate/growing.md#limits``. Its folder does not
            matter, because the names of pages are unique.
    """
    path, _, anchor = topic.partition("#")
    name = Path(path).stem
    if name in SECTIONS:
        whole, title = SECTIONS[name]
        return f"## {title}\n{_sections(whole)[title]}"
    for file in _files():
        if file.stem == name:
            return _section_at(anchor, file.read_text("utf-8"))
    return None


def term(words: str) -> str | None:
    """Return what the manual says about a word of the glossary, or about an error of the engine; None if it has neither.

    Args:
        words: such as ``reshard``, ``CLUSTERDOWN``, or the whole message of a client library.
    """
    for names, meaning, link in _rows("clients", "Errors of the engine"):
        # Alone, a word such as "busy" may be typed in any case. In a message, only the engine's capitals are meant.
        if any(name.lower() == words.lower() or re.search(rf"\b{re.escape(name)}\b", words) for name in names):
            return _explained(names, meaning, link)
    for names, meaning, link in _rows("concepts", "Glossary"):
        if words.lower() in map(str.lower, names):
            return _explained(names, meaning, link)
    return None


def _rows(name: str, title: str) -> Iterator[tuple[list[str], str, str]]:
    """Each row of a table of words: its names, their meaning, and the link of the first name, if it has one."""
    table = re.findall(r"(?m)^\| (.+?) \| (.+) \|$", _sections(name)[title])
    for names, meaning in table[1:]:
        link = _LINK.match(names)
        yield _LINK.sub(r"\1", names).replace("`", "").split(", "), _LINK.sub(r"\1", meaning), link[2] if link else ""


def _explained(names: list[str], meaning: str, link: str) -> str:
    text = f"{', '.join(names)}: {meaning}\n"
    return f"{text}\n{page(link)}" if link else text


def topics() -> dict[str, list[str]]:
    """Return the names of all pages by their folder, and those of sections and of files to copy."""
    names: dict[str, list[str]] = {folder: [] for folder in FOLDERS}
    names["sections"] = list(SECTIONS)
    names["files"] = []
    for file in _files():
        if file.suffix != ".md":
            names["files"].append(file.stem)
        elif file.parent.name in FOLDERS:
            names[file.parent.name].append(file.stem)
    return names


def incidents_with(code: str) -> list[str]:
    """Return the titles of the sections of the page of incidents that name this code."""
    return [title for title, text in _sections("incidents").items() if f"`{code}`" in text]


def _files() -> list[Path]:
    docs = source_directory() / "docs"
    return sorted([*docs.rglob("*.md"), *docs.glob("*.yaml"), *docs.glob("ci/*.yml")], key=lambda file: file.stem)


def _section_at(anchor: str, text: str) -> str:
    """The section whose heading has this anchor. The whole text if none has, because headings get renamed."""
    for heading in re.finditer(r"(?m)^(##+) (.+)\n", text):
        marks, title = heading.groups()
        if re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") == anchor:
            next_heading = rf"(?m)^#{{2,{len(marks)}}} "
            return heading[0] + re.split(next_heading, text[heading.end() :])[0]
    return text


def _sections(name: str) -> dict[str, str]:
    """The text below each second-level heading of a page, by its title."""
    _, *parts = re.split(r"(?m)^## (.*)\n", page(name) or "")
    return dict(zip(parts[::2], parts[1::2], strict=True))
