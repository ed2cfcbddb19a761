"""`scripts/test` with arguments. CI is the test of its whole run, but would not notice if it passed whatever happens."""

from __future__ import annotations

from tests.scripts.checkout import Checkout

TESTS = """\
import pytest

def test_good(): pass
def test_bad(): assert 1 == 2
def test_absent(): pytest.skip("it needs a moon")
"""


def test_a_failed_test_fails_the_run_and_the_last_line_counts(checkout: Checkout) -> None:
    checkout.write("pytest.ini", "[pytest]\n")
    checkout.write("test_small.py", TESTS)
    checkout.prepare()
    ran = checkout.run("scripts/test", "test_small.py", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    assert ran.code == 1, ran
    assert "FAILED  test_small.test_bad" in ran.said
    assert "SKIPPED test_small: it needs a moon" in ran.said
    assert ran.said.splitlines()[-1] == "1 passed, 1 failed, 2 skipped"
