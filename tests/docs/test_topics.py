"""`explain` prints the pages of the manual, and the sections that hints name."""

import re
import subprocess

from click.testing import CliRunner
from tests.docs.pages import ROOT

from shardwright.app.project.documentation import SECTIONS
from shardwright.frontends.cli import main


def explain(*words):
    return CliRunner().invoke(main, ["explain", *words])


def test_each_topic_that_is_named_is_explained_and_each_section_is_named():
    words = ["git", "grep", "-IohE", "shardwright explain [a-z-]+", "--", ":!tests", ":!CHANGELOG.md"]
    named = {line.split()[-1] for line in subprocess.check_output(words, cwd=ROOT, text=True, timeout=60).splitlines()}
    assert [name for name in sorted(named) if explain(name).exit_code] == []
    assert SECTIONS.keys() - named == set()


def test_a_link_with_an_anchor_prints_only_that_section():
    printed = explain("docs/growing.md#replace-a-lost-host").stdout
    assert re.findall(r"(?m)^##? .*", printed) == ["## Replace a lost host"]


def test_a_link_to_a_renamed_heading_prints_the_whole_page():
    assert explain("docs/tls.md#renamed").stdout == (ROOT / "docs/operate/tls.md").read_text("utf-8")


def test_the_help_lists_each_page():
    listed = re.findall(r"[\w-]+", explain("--help").stdout.partition("Topics:")[2])
    assert {page.stem for page in ROOT.glob("docs/*/*.md")} - set(listed) == set()
