"""Sums up what scripts/test ran: times, what failed, what could not be run and why, and the counts as the last line.

Reads pytest's JUnit files and the notes that scripts/test leaves beside them. A section without results, or that ended
badly although all its tests passed, counts as one failure: silence is no success. In a strict run, so does a section that
was left out, or whose tests were all skipped. Exit code 0: nothing failed.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

TESTS_FAILED = 1
NOTHING_COLLECTED = 5


@dataclass
class Sum:
    """Counts, and what is said of failures and of what was not run."""

    passed: int = 0
    failures: list[str] = field(default_factory=list)
    skips: Counter[str] = field(default_factory=Counter)
    left_out: list[str] = field(default_factory=list)
    seconds: dict[str, int] = field(default_factory=dict)


def read_section(total: Sum, results: Path, name: str, code: int) -> None:
    """Add the tests of one pytest run that ended with `code`."""
    file = results / f"{name}.xml"
    before = len(total.failures)
    passed_before = total.passed
    found = False
    try:
        for case in ElementTree.parse(file).iter("testcase"):  # noqa: S314 - pytest wrote it just now
            found = True
            read_case(total, case)
    except OSError, ElementTree.ParseError:
        total.failures.append(f"the {name} tests left no results: pytest ended with {code}")
        return
    if not found and code in (0, NOTHING_COLLECTED):
        total.failures.append(f"there were no {name} tests to run")
    elif code not in (0, TESTS_FAILED) or (code == TESTS_FAILED and len(total.failures) == before):
        total.failures.append(f"the {name} tests: pytest ended with {code}")
    elif total.passed == passed_before and len(total.failures) == before:
        total.left_out.append(f"{name} tests")


def read_case(total: Sum, case: ElementTree.Element) -> None:
    """Add one test."""
    name = f"{case.get('classname', '')}.{case.get('name', '')}".lstrip(".")
    skipped = case.find("skipped")
    failure = next((one for one in case if one.tag in ("failure", "error")), None)
    if failure is not None:
        total.failures.append("\n        ".join([name, *cause_of(failure.text or "")]))
    elif skipped is not None:
        module = case.get("classname") or case.get("name") or "?"
        total.skips[f"{module}: {skipped.get('message') or 'no reason given'}"] += 1
    else:
        total.passed += 1


def cause_of(traceback: str) -> list[str]:
    """The failed lines of a test, and the start of its error. CI systems often keep only the end of a long output."""
    lines = traceback.splitlines()
    failed = [line for line in lines if line.startswith(">")]
    errors = [line for line in lines if line.startswith("E ")]
    return [line[:300] for line in (*failed[:2], *errors[:8])]


def read_notes(results: Path) -> Iterator[list[str]]:
    """The notes of scripts/test, each as its fields."""
    for line in (results / "notes").read_text().splitlines():
        yield line.split("\t")


def main(results: Path) -> int:
    """Print the summary; 1 where something failed."""
    total = Sum()
    strict = False
    for note in read_notes(results):
        match note:
            case ["section", name, code]:
                read_section(total, results, name, int(code))
            case ["passed", _]:
                total.passed += 1
            case ["failed", what]:
                total.failures.append(what)
            case ["not run", what, reason]:
                total.skips[f"{what}: {reason}"] += 1
            case ["left out", what, reason]:
                total.skips[f"{what}: {reason}"] += 1
                total.left_out.append(what)
            case ["strict"]:
                strict = True
            case ["time", what, seconds]:
                total.seconds[what] = int(seconds)
            case other:
                total.failures.append(f"scripts/test left a note that says nothing: {other}")
    if strict:
        for section in total.left_out:
            total.failures.append(f"the {section} were left out, see why below; without --strict, that is no failure")
    print("\n==== minutes and seconds; sections overlap ====\n")
    for what, took in total.seconds.items():
        print(f"{took // 60:3}:{took % 60:02}  {what}")
    print("\n==== summary ====\n")
    for failure in total.failures:
        print(f"FAILED  {failure}")
    for reason, count in total.skips.items():
        print(f"SKIPPED {f'{count} x ' if count > 1 else ''}{reason}")
    print(f"{total.passed} passed, {len(total.failures)} failed, {total.skips.total()} skipped")
    return 1 if total.failures else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
