"""Builds the manual as a site with Zensical: `python -m scripts.manual_site DIRECTORY`.

The pages keep their paths, so that the same links work in a checkout, on a forge and on the site. The navigation is the
index, docs/README.md.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import click

ROOT = Path(__file__).resolve().parents[1]
INDEX = Path("docs/README.md")
_LINK = re.compile(r"\]\((?!https?:)([^)#\s]+)[^)]*\)")
_STEP_WITH_BLOCKS = re.compile(r"^\d\. .*\n(?: {3}.*\n)*(?:\n(?: {3}.*\n)+)+", re.MULTILINE)
_STYLE = """\
.md-typeset pre > code { white-space: pre-wrap; overflow-wrap: anywhere }
.md-typeset table code { word-break: normal; overflow-wrap: normal }
.md-grid { max-width: 80rem }
"""
"""Long commands wrap. Cut off, they would hide their ends, and the comments that warn of what they delete.

Names in tables stay whole, and pages are wide enough for the table of codes.
"""
_COLOURS = (("light", "default", "lucide/sun"), ("dark", "slate", "lucide/moon"))


def build_site(root: Path, output: Path) -> str:
    """Write the site of the checkout `root`. Returns the generator's complaints; empty if there are none."""
    with tempfile.TemporaryDirectory() as scratch:
        files = _reachable(root, Path("README.md"))
        for path in files:
            copy = Path(scratch, "pages", path)
            copy.parent.mkdir(parents=True, exist_ok=True)
            if path.suffix == ".md":
                copy.write_text(_STEP_WITH_BLOCKS.sub(_indent_step, (root / path).read_text()))
            else:
                shutil.copy(root / path, copy)
        Path(scratch, "pages/manual.css").write_text(_STYLE)
        Path(scratch, "mkdocs.yml").write_text(json.dumps(_settings(_navigation(root, files))))
        command = [sys.executable, "-m", "zensical", "build", "--strict"]
        done = subprocess.run(command, cwd=scratch, capture_output=True, text=True, timeout=600, check=False)
        if done.returncode != 0:
            return click.unstyle(done.stdout + done.stderr)
        shutil.rmtree(output, ignore_errors=True)
        shutil.copytree(Path(scratch, "site"), output)
    return ""


def _indent_step(step: re.Match[str]) -> str:
    """Forges indent the blocks of a numbered step by three spaces. Zensical needs four, and empty lines around it."""
    return "\n" + step[0].replace("\n ", "\n  ") + "\n"


def _links(root: Path, page: Path, text: str) -> list[Path]:
    """The files of the checkout that this text of a page links to."""
    targets = ((root / page.parent / target).resolve() for target in _LINK.findall(text))
    return [target.relative_to(root) for target in targets if target.is_file() and target.is_relative_to(root)]


def _reachable(root: Path, first: Path) -> list[Path]:
    """All files that a reader reaches from the page `first`."""
    found = [first]
    for path in found:
        if path.suffix == ".md":
            linked = dict.fromkeys(_links(root, path, (root / path).read_text()))
            found += [target for target in linked if target not in found]
    return found


def _navigation(root: Path, files: list[Path]) -> list[dict[str, Any]]:
    """A section for each table of the index, and one for the pages that no table has."""
    sections: dict[str, list[str]] = {}
    placed = {Path("README.md"), INDEX}
    for table in re.findall(r"(?:^\|.*\n)+", (root / INDEX).read_text(), re.MULTILINE):
        pages = [page for page in dict.fromkeys(_links(root, INDEX, table)) if page.suffix == ".md"]
        title = table.split("|")[1].strip()
        sections[title[0].upper() + title[1:]] = [str(page) for page in pages if page not in placed]
        placed.update(pages)
    sections["The project"] = [str(page) for page in files if page.suffix == ".md" and page not in placed]
    return [{"Home": "README.md"}, {"All pages": str(INDEX)}, *({title: pages} for title, pages in sections.items())]


def _settings(navigation: list[dict[str, Any]]) -> dict[str, Any]:
    palette = [
        {"media": f"(prefers-color-scheme: {name})", "scheme": scheme, "toggle": {"icon": icon, "name": "Colours"}}
        for name, scheme, icon in _COLOURS
    ]
    return {
        "site_name": "shardwright",
        "docs_dir": "pages",
        "nav": navigation,
        "extra_css": ["manual.css"],
        "theme": {
            "font": False,  # readers' browsers ask no other host
            "palette": palette,
            "features": ["content.code.copy", "navigation.footer", "navigation.sections", "search.highlight"],
        },
        "markdown_extensions": ["tables", "pymdownx.highlight", "pymdownx.superfences", {"toc": {"permalink": True}}],
    }


if __name__ == "__main__":
    complaints = build_site(ROOT, Path(sys.argv[1]))
    print(complaints or f"to read it: python -m http.server --bind 127.0.0.1 --directory {sys.argv[1]}")
    sys.exit(1 if complaints else 0)
