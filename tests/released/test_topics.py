"""`explain` prints each page that a release had, and each that its hints named. Both are read from its commit."""

import re
import subprocess

import pytest
from click.testing import CliRunner
from tests.kit.projects.environments import ROOT
from tests.released.record import RELEASES

from shardwright.frontends.cli import main

GONE_IN_0_2 = {"docs/coverage.md", "docs/testing-kit.md"}


def git(*words):
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()


def explain(*words):
    return CliRunner().invoke(main, ["explain", *words])


@pytest.mark.parametrize("version", RELEASES)
def test_what_its_hints_and_pages_named_is_explained(version):
    pattern = r"shardwright explain [a-z-]+|docs/[a-z/-]+\.md(#[a-z-]+)?"
    found = git("grep", "-IohE", pattern, RELEASES[version], "--", ":!tests")
    named = {words.split()[-1] for words in found} - GONE_IN_0_2
    assert len(named) > 10
    assert [name for name in sorted(named) if explain(name).exit_code] == []


@pytest.mark.parametrize("version", RELEASES)
def test_its_pages_are_explained_by_their_names(version):
    files = set(git("ls-tree", "-r", "--name-only", RELEASES[version], "docs/")) - GONE_IN_0_2
    names = re.findall(r"docs/(?:[\w-]+/)?([\w-]+)\.md", " ".join(files))
    assert len(names) > 10
    assert [name for name in names if not re.match(r"(<!--.*-->\s*)?##? (.*\n){11}", explain(name).stdout)] == []


@pytest.mark.parametrize("version", RELEASES)
def test_files_that_users_apply_or_copy_keep_their_paths(version):
    files = git("ls-tree", "-r", "--name-only", RELEASES[version], "docs/")
    copied = [file for file in files if file.endswith((".yml", ".yaml", ".json"))]
    assert copied
    assert [file for file in copied if not (ROOT / file).is_file()] == []


def test_a_link_with_an_anchor_prints_only_that_section():
    printed = explain("docs/growing.md#replace-a-lost-host").stdout
    assert re.findall(r"(?m)^##? .*", printed) == ["## Replace a lost host"]


def test_a_link_to_a_renamed_heading_prints_the_whole_page():
    assert explain("docs/tls.md#renamed").stdout == (ROOT / "docs/operate/tls.md").read_text("utf-8")


def test_the_help_lists_each_page():
    listed = re.findall(r"[\w-]+", explain("--help").stdout.partition("Topics:")[2])
    assert {page.stem for page in ROOT.glob("docs/*/*.md")} - set(listed) == set()
