"""`shardwright ledger verify`, as a process of its own: what it prints, where, and with which exit code."""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.monitoring import sample_reports

from shardwright.report.ledger import append

PROGRAM = Path(sys.executable).with_name("shardwright")


def verify(directory: Path, *words: str) -> tuple[int, str, str]:
    """Exit code, stdout and stderr of the command in `directory`."""
    command = [str(PROGRAM), "ledger", "verify", *words]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout, done.stderr


@pytest.fixture
def ledger(tmp_path: Path) -> Path:
    """Of three runs, where the command looks for it by itself."""
    for number in range(3):
        append(tmp_path / "reports", replace(sample_reports.run(), run_id=f"run-{number}"))
    return tmp_path / "reports" / "ledger.jsonl"


def test_a_chain_that_holds_is_one_line_and_exit_code_0(ledger: Path) -> None:
    home = ledger.parents[1]
    assert verify(home) == (0, "reports/ledger.jsonl: 3 runs, the chain holds\n", "")
    assert json.loads(verify(home, "--json")[1]) == {"path": "reports/ledger.jsonl", "runs": 3, "incomplete_bytes": 0}
    ledger.rename(home / "copy.jsonl")
    assert verify(home, "copy.jsonl") == (0, "copy.jsonl: 3 runs, the chain holds\n", "")


def test_a_changed_line_is_found_and_the_next_line_tells(ledger: Path) -> None:
    lines = ledger.read_bytes().split(b"\n")
    held = json.loads(lines[2])["previous"]
    lines[1] = lines[1].replace(b"run-1", b"run-7")
    ledger.write_bytes(b"\n".join(lines))
    code, out, err = verify(ledger.parents[1])
    assert (code, out) == (5, "")
    first, second, *_ = err.splitlines()
    assert first == "ERROR [ledger-broken] reports/ledger.jsonl: the chain is broken at 1 of 3 lines"
    wanted = hashlib.sha256(lines[1]).hexdigest()
    assert second == f'  line 3: found "previous": "{held}", wanted "{wanted}", the sha256 of line 2'
    assert "hint: an earlier line was changed, removed or inserted" in err


def test_without_its_first_line_a_ledger_does_not_begin_with_zeros(ledger: Path) -> None:
    ledger.write_bytes(ledger.read_bytes().partition(b"\n")[2])
    code, _, err = verify(ledger.parents[1])
    assert code == 5
    assert f'wanted "{"0" * 64}", the 64 zeros of the first line' in err


@pytest.mark.parametrize("line", ["rubbish", "[1, 2]", "{}", '{"previous": 3, "run": {}}', '{"run": {}}', "[" * 9999])
def test_a_line_that_no_run_wrote_is_quoted(ledger: Path, line: str) -> None:
    ledger.write_text(ledger.read_text() + line + "\n")
    code, _, err = verify(ledger.parents[1])
    assert code == 5
    shown = line if len(line) < 60 else line[:60] + "..."
    assert f'line 4: found {shown!r}, wanted {{"previous": SHA256, "run": {{...}}}}' in err


def test_of_many_broken_lines_ten_are_listed_and_the_rest_are_counted(ledger: Path) -> None:
    ledger.write_text("x\n" * 12)
    code, _, err = verify(ledger.parents[1])
    assert code == 5
    assert [n for n in range(1, 13) if f"line {n}: " in err] == list(range(1, 11))
    assert "and 2 more lines" in err


def test_a_last_line_that_is_not_complete_is_told_and_breaks_nothing(ledger: Path) -> None:
    ledger.write_bytes(ledger.read_bytes()[:-1])
    code, out, _ = verify(ledger.parents[1])
    assert code == 0
    assert out.startswith("reports/ledger.jsonl: 2 runs, the chain holds; the last line is not complete (")


def test_an_empty_ledger_says_so(ledger: Path) -> None:
    ledger.write_bytes(b"")
    assert verify(ledger.parents[1]) == (0, "reports/ledger.jsonl: empty, no run has been recorded yet\n", "")


def test_a_ledger_that_is_not_there_says_where_it_was_looked_for(tmp_path: Path) -> None:
    code, out, err = verify(tmp_path)
    assert (code, out) == (3, "")
    assert (
        f"[ledger-unreadable] can't read the ledger {tmp_path}/reports/ledger.jsonl: No such file or directory" in err
    )
    assert "shardwright ledger verify FILE" in err
