"""The judge of ended runs knows each command that changes something, and each kind of edit in each mode."""

import re
import subprocess
import sys

import pytest
from tests.faults.ends.changes import CHANGES, EDITS, FRONT_ENDS, MODES

NOT_PLAYED = {"cli", "backup delete"}
"""README.md gives the reasons."""
KINDS = {"setting", "roll", "harmful", "password", "users", "tls", "persistence", "size", "version"}


def test_each_changing_command_is_played_or_excused():
    words = [sys.executable, "-m", "shardwright.frontends.cli", "--help"]
    text = subprocess.run(words, capture_output=True, text=True, check=True).stdout
    names = re.findall(r"^  (\w+(?: \w+)?) +(?:changes|destroys)  ", text, re.MULTILINE)
    changing = {name.removesuffix(" create") for name in names}
    played = {change.command.partition(" --")[0] for change in CHANGES.values()}
    assert changing - played - FRONT_ENDS.keys() == NOT_PLAYED


@pytest.mark.parametrize("mode", MODES)
def test_each_kind_of_edit_is_played_on_hosts(mode):
    played = {edit.family for edit in EDITS if mode in edit.modes and "hosts" in edit.platforms}
    assert KINDS - played == ({"size"} if mode == "standalone" else set())
