"""Benchmarks run only once in months. So each run checks that they still load, and that their page's commands parse."""

from __future__ import annotations

import argparse
import importlib
import re
import shlex
import subprocess
import sys

import pytest
from benchmarks import common
from tests.docs.pages import ROOT

PAGE = (ROOT / "benchmarks/README.md").read_text(encoding="utf-8")
COMMANDS = re.findall(r"^    (?:sudo )?\.venv/bin/python -m (benchmarks\.[^#\n]*?) *(?:#.*)?$", PAGE, re.MULTILINE)
SOURCES = {path: path.read_text(encoding="utf-8") for path in sorted((ROOT / "benchmarks").rglob("*.py"))}


class Parsed(Exception):
    """Ends a benchmark before it starts any server."""


def module_name(path):
    return ".".join(path.relative_to(ROOT).with_suffix("").parts)


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_of_the_page_loads_and_parses(command, monkeypatch):
    name, *arguments = shlex.split(command)
    parse = argparse.ArgumentParser.parse_args

    def parse_and_end(parser):
        parser.format_help()
        parse(parser, arguments)
        raise Parsed

    module = importlib.import_module(name)
    monkeypatch.setattr(argparse.ArgumentParser, "parse_args", parse_and_end)
    with pytest.raises(Parsed):
        module.main()


def test_each_benchmark_has_a_command_on_the_page():
    programs = {module_name(path) for path, source in SOURCES.items() if ".parse_args(" in source}
    assert {command.split()[0] for command in COMMANDS} == programs


def test_the_modules_and_files_that_benchmarks_start_exist():
    """No import checks these names: they are in strings."""
    missing = []
    for source in SOURCES.values():
        files = re.findall(r"benchmarks/[\w/]+\.py", source)
        for name in re.findall(r"benchmarks(?:\.\w+){2}", source):
            files.append(name.replace(".", "/") + ".py")
        missing += [file for file in files if not (ROOT / file).exists()]
    assert missing == []


def test_the_page_links_each_table_of_the_results():
    tables = {path.name for path in (ROOT / "benchmarks/results").glob("*.md")}
    assert set(re.findall(r"\(results/([\w-]+\.md)\)", PAGE)) == tables


def test_a_kept_table_replaces_the_old_one_where_that_stands(tmp_path, monkeypatch):
    results, page = tmp_path / "results", tmp_path / "README.md"
    results.mkdir()
    (results / "drill.md").write_text("old drill")
    page.write_text("<!-- crash -->\nold crash\n<!-- /crash -->")
    monkeypatch.setattr(common, "RESULTS", results)
    common.write_section("drill", "new drill")
    common.write_section("crash", "new crash")
    head = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True, timeout=60)
    assert re.fullmatch(rf"new drill\n\n.*commit `{head[:8]}.*\n", (results / "drill.md").read_text())
    assert page.read_text() == "<!-- crash -->\nnew crash\n<!-- /crash -->"


@pytest.mark.engine
def test_a_benchmark_runs_at_its_smallest_size():
    words = [sys.executable, "-m", "benchmarks.serving.encryption", "--requests", "2000", "--rounds", "1"]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    assert re.search(r"^\| one at a time \| SET \| \d+ \| \d+ \| \d+\.\d\d \|$", done.stdout, re.MULTILINE)
