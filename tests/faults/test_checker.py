"""The checker of the fault test: what it demands of a data set, and that it shares no code with the product."""

from __future__ import annotations

import subprocess
import sys

import pytest
from tests.faults.checker import Value, compare_history
from tests.faults.history import Outcome, Write
from tests.kit.projects.environments import ROOT

LIST, SET, LASTING = "{w1}:list:0:", "{w1}:set:0:", "{w1}:lasting:0:a"
REFUSED, UNKNOWN, ACKNOWLEDGED, CONFIRMED, EXCUSED = Outcome
CASES = {
    "kept": ([([LIST], "a", CONFIRMED)], {LIST: ["a"]}, []),
    "lost": ([([LIST], "a", CONFIRMED)], {}, ["lost"]),
    "no replica had to have it": ([([LIST], "a", ACKNOWLEDGED)], {}, []),
    "lost with a target": ([([LIST], "a", EXCUSED)], {}, []),
    "executed after a timeout": ([([LIST], "a", UNKNOWN)], {LIST: ["a"]}, []),
    "executed though refused": ([([LIST], "a", REFUSED)], {LIST: ["a"]}, ["never-written"]),
    "executed twice": ([([LIST], "a", CONFIRMED)], {LIST: ["a", "a"]}, ["never-written"]),
    "half a script": ([([LIST, SET], "a", UNKNOWN)], {LIST: ["a"]}, ["torn"]),
    "no TTL": ([([LASTING], "a", CONFIRMED)], {LASTING: "a,"}, ["wrong-ttl"]),
    "perhaps deleted": ([([SET], "a", CONFIRMED), ([SET], None, UNKNOWN)], {}, []),
    "back again": ([([SET], "a", CONFIRMED), ([SET], None, CONFIRMED)], {SET: ["a"]}, ["undeleted"]),
}


@pytest.mark.parametrize(("writes", "contents", "kinds"), CASES.values(), ids=CASES)
def test_a_history_is_compared_with_the_values(writes, contents, kinds):
    history = [Write(0, tuple(keys), token, 0.0, outcome) for keys, token, outcome in writes]
    values = {(0, key): Value(content, expires=False) for key, content in contents.items()}
    assert [problem.kind for problem in compare_history(history, values)[0]] == kinds


def test_the_checker_and_the_writers_import_neither_the_product_nor_its_client():
    program = "import sys, tests.faults.checker, tests.faults.writers; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True).stdout.split()
    assert {"shardwright", "redis", "tests.faults.wire"} & {*modules} == {"tests.faults.wire"}
