"""Every code that the source can give out is explained, and nothing else is."""

from __future__ import annotations

import fnmatch
import importlib.util
import re
from functools import cache
from pathlib import Path

import pytest

from shardwright.errors import SpecError
from shardwright.report.codes import catalogue, explain
from shardwright.report.codes.catalogue import parsed

ROOT = Path(__file__).parents[3]
PACKAGE = ROOT / "src" / "shardwright"


@cache
def collected() -> dict[str, set[str]]:
    spec = importlib.util.spec_from_file_location("code_collector", Path(__file__).parent / "code_collector.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    found: dict[str, set[str]] = module.collect(PACKAGE)
    for file in (*PACKAGE.rglob("*.sh"), *(ROOT / "templates").rglob("*.sh*")):
        for code in re.findall(r"\b(?:refuse |shardwright: \[)([a-z]+(?:-[a-z]+)+)", file.read_text(encoding="utf-8")):
            found.setdefault(code, set()).add(file.name)
    return found


def test_the_collector_sees_codes_of_every_shape() -> None:
    found = collected()
    by_shape = {
        "stale-plan": "first argument of an error",
        "yaml-too-deep": "first argument of a problem",
        "resets-nonempty-node": "the kind of a hazard",
        "password-empty": "a tuple of a list that is looped over",
        "wait-timed-out": "first of a returned tuple",
        "several-failures": "one branch of a condition",
        "apt-locked": "a shell script",
        "*-loss-fatal": "a formatted string",
    }
    assert {code: shape for code, shape in by_shape.items() if code not in found} == {}


def test_every_code_of_the_source_is_explained() -> None:
    missing = {code: sorted(files) for code, files in collected().items() if not fnmatch.filter(catalogue(), code)}
    assert missing == {}


def test_nothing_is_explained_that_can_not_come_up() -> None:
    found = collected()
    assert [code for code in catalogue() if not any(fnmatch.fnmatchcase(code, pattern) for pattern in found)] == []


def test_no_code_is_in_two_files() -> None:
    tables = (PACKAGE / "report" / "codes").glob("*.toml")
    written = [c for t in tables for c in re.findall(r"^\[group\.codes\.(.+)\]$", t.read_text("utf-8"), re.MULTILINE)]
    assert len(written) > 300
    assert sorted(written) == sorted(set(written))


def test_every_explanation_is_whole_and_fits_a_terminal() -> None:
    for code in catalogue():
        text = explain(code)
        assert text.startswith(f"{code}\n"), code
        assert max(map(len, text.splitlines())) <= 80, code
        entry = catalogue()[code]
        assert re.fullmatch(r"\S.*[^\s.]", entry.where), code
        for sentence in (entry.meaning, entry.cause, entry.remedy):
            assert sentence.strip() == sentence, code
            assert sentence.endswith((".", ":")), code
            assert not re.search(r"\b(master|slave)s?\b", sentence), code


def test_the_details_of_a_code_follow_its_remedy() -> None:
    _, remedy, details = re.split(r"\n(?:What to do|Details)\n", explain("keys-lost"))
    assert "shardwright logs" in remedy
    assert "\n  - It does not continue the replication history" in details
    assert "Details" not in explain("bus-port-closed")


def test_a_code_may_be_given_as_it_is_printed() -> None:
    assert explain("[bus-port-closed]") == explain("bus-port-closed")


def test_an_unknown_code_is_refused_with_the_nearest() -> None:
    with pytest.raises(SpecError) as caught:
        explain("bus-port-close")
    assert caught.value.code == "code-unknown"
    assert caught.value.exit_code == 2
    assert "bus-port-closed" in str(caught.value)


GOOD = """
[[group]]
where = "here"
[group.codes.some-code]
meaning = "It is so."
cause = "It was so."
remedy = "Wait."
"""


@pytest.mark.parametrize(
    ("text", "key", "found", "wanted"),
    [
        (GOOD.replace("It is so.", ""), "group[0].codes.some-code.meaning", "''", "text that is not empty"),
        (GOOD.replace('"Wait."', "3"), "group[0].codes.some-code.remedy", "3", "text that is not empty"),
        (GOOD.replace("cause", "causes"), "group[0].codes.some-code.causes", "an unknown key", "meaning and cause and"),
        (GOOD.replace('where = "here"', ""), "group[0].where", "nothing", "text that is not empty"),
        (GOOD.replace(".some-code", ""), "group[0].codes.meaning", "'It is so.'", "a table"),
        (GOOD + '[other]\nname = "x"', "other", "an unknown key", "group"),
        ("", "group", "nothing", "a list of tables"),
        (GOOD.replace('"Wait."', "Wait"), "", "Invalid value (at line 7", "valid TOML"),
        (GOOD + GOOD, "group[1].codes.some-code", "a second entry", "one entry for each code"),
    ],
)
def test_a_mistake_in_a_file_is_named_with_file_and_key(text: str, key: str, found: str, wanted: str) -> None:
    with pytest.raises(SpecError) as caught:
        parsed([("some.toml", text)])
    (problem,) = caught.value.problems
    assert (caught.value.file, problem.code, problem.path) == ("some.toml", "catalogue-malformed", key)
    assert problem.found.startswith(found)
    assert problem.wanted.startswith(wanted)


def test_a_code_in_two_files_is_refused() -> None:
    with pytest.raises(SpecError) as caught:
        parsed([("one.toml", GOOD), ("two.toml", GOOD)])
    assert "two.toml: group[0].codes.some-code [catalogue-malformed]" in str(caught.value)
