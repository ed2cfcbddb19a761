"""Imports that a deploy puts off: they stay off the start, and happen while it waits."""

import importlib.util
import subprocess
import sys
import time

import pytest

from shardwright.app.deploy import stages
from shardwright.app.deploy.idle_imports import importing_when_idle

LATER = sorted({module for modules in stages._LATER_IMPORTS.values() for module in modules})


def test_a_run_starts_without_the_modules_of_its_later_stages():
    assert all(importlib.util.find_spec(module) for module in LATER)
    code = "import sys, shardwright.app.run, shardwright.app.deploy.stages, shardwright.app.hosts.site; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=120, check=True)
    assert {"redis", *LATER} & set(done.stdout.split()) == set()


def test_modules_are_loaded_during_a_wait_and_a_broken_one_does_no_harm(tmp_path, monkeypatch):
    (tmp_path / "idle_broken.py").write_text("raise RuntimeError\n")
    (tmp_path / "idle_whole.py").write_text("")
    monkeypatch.syspath_prepend(tmp_path)
    deadline = time.monotonic() + 60
    with importing_when_idle(["idle_broken", "idle_whole"]):
        while "idle_whole" not in sys.modules and time.monotonic() < deadline:
            time.sleep(0.05)
    assert sys.modules.pop("idle_whole", None) is not None


def test_an_error_of_the_stage_passes_through():
    with pytest.raises(KeyError), importing_when_idle(["json"]):
        raise KeyError
