"""`scripts/try-dependencies` with a folder of wheels. A stand-in for scripts/test notes what it would have run."""

from __future__ import annotations

import pytest
from tests.scripts.checkout import Checkout

TEST = """#!/bin/sh
echo "$1" $(basename .venv/lib/*/site-packages/tried-*) >>runs
[ "$1" != "${FAILS-}" ]
"""


@pytest.mark.parametrize(
    ("words", "version", "fails"),
    [pytest.param([], "3", "", id="the newest"), pytest.param(["tried==1"], "1", "--quick", id="one that fails")],
)
def test_both_runs_have_the_version_and_the_next_one_installs_the_lock(
    checkout: Checkout, words: list[str], version: str, fails: str
) -> None:
    checkout.write("pyproject.toml", '[project]\ndependencies = ["tried>=1,<3"]\n')
    checkout.write("scripts/test", TEST)
    for number in "123":
        checkout.wheel("tried", number)
    checkout.prepare()
    ran = checkout.run("scripts/try-dependencies", *words, PIP_FIND_LINKS="wheels", FAILS=fails)
    assert ran.code == (1 if fails else 0), ran
    assert checkout.read("runs") == f"--quick tried-{version}.dist-info\n--long tried-{version}.dist-info\n"
    assert list(checkout.root.glob(".venv/.prepared-*")) == []
