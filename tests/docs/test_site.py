"""The site has every page of the manual, and a broken link stops its build."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from scripts.manual_site import build_site
from tests.docs.pages import ROOT


def test_every_page_is_in_the_navigation_and_the_search(tmp_path: Path) -> None:
    assert build_site(ROOT, tmp_path) == ""
    wanted = {f"{page.relative_to(ROOT).with_suffix('')}/" for page in ROOT.glob("docs/**/*.md")} - {"docs/README/"}
    linked = set(re.findall(r'<a href="(?:\./)?([^"]+)" class="md-nav__link', (tmp_path / "index.html").read_text()))
    assert wanted - linked == set()
    searched = (tmp_path / "search.json").read_text()
    assert [page for page in wanted if f'"{page}' not in searched] == []


def test_numbered_steps_keep_their_commands_and_numbers(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    (tmp_path / "README.md").write_text("# Home\n\n[Index](docs/README.md) [Page](docs/page.md)\n")
    (tmp_path / "docs/README.md").write_text("# Index\n")
    (tmp_path / "docs/page.md").write_text("# Page\n\n1. Look.\n2. Run:\n\n       date\n\n   Wait.\n3. Stop.\n")
    assert build_site(tmp_path, tmp_path / "site") == ""
    article = (tmp_path / "site/docs/page/index.html").read_text().split("<article")[1].split("</article>")[0]
    assert re.findall(r"<(ol|li|pre)\b", article) == ["ol", "li", "li", "pre", "li"]


@pytest.mark.parametrize("target", ["gone.md", "page.md#gone"])
def test_a_broken_link_is_an_error(target: str, tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    (tmp_path / "README.md").write_text("# Home\n\n[Index](docs/README.md)\n")
    (tmp_path / "docs/README.md").write_text(f"# Index\n\n| pages |\n|---|\n| [a](page.md) |\n\n[Broken]({target})\n")
    (tmp_path / "docs/page.md").write_text("# Page\n")
    assert "gone" in build_site(tmp_path, tmp_path / "site")
    assert not (tmp_path / "site").exists()
