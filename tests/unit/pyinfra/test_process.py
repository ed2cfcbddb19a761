"""What shardwright changes in the process of pyinfra. Each test has a process of its own."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

LOADED = """import sys
sys.dont_write_bytecode = True
import shardwright.frontends.pyinfra
import shardwright.modes.cluster.placement
"""


def python(*words: str, **env: str) -> None:
    given = {name: text for name, text in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"} | env
    done = subprocess.run([sys.executable, *words], capture_output=True, text=True, timeout=120, check=False, env=given)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(("options", "kept"), [((), True), (("-B",), False)])
def test_our_bytecode_is_kept_unless_the_user_wants_none(options: tuple[str, ...], kept: bool, tmp_path: Path) -> None:
    python(*options, "-c", LOADED, PYTHONPYCACHEPREFIX=str(tmp_path))
    assert any(tmp_path.rglob("placement.*.pyc")) is kept


SPUN = """
import gevent
from gevent.event import Event
from pyinfra import progress
from shardwright.frontends.pyinfra import internals

progress.IS_TTY = True
internals.calm_spinner(lambda: False)
stop = Event()
gevent.spawn_later(0.01, stop.set)
progress._print_spinner(stop, [])
"""


def test_a_short_step_leaves_no_spinner_in_the_log_of_a_terminal() -> None:
    done = subprocess.run([sys.executable, "-c", SPUN], capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
