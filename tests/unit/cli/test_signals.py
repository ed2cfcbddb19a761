"""A signal ends a run, wherever Python happens to handle it."""

import subprocess
import sys

import pytest

PROGRAM = """
import signal, sys, time
from shardwright.frontends.cli.requests import terminating

class Garbage:
    def __del__(self):
        signal.raise_signal(signal.Signals[sys.argv[1]])

signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
try:
    with terminating():
        Garbage()
        for _ in range(200):
            time.sleep(0.1)
except KeyboardInterrupt:
    print("interrupted")
"""


@pytest.mark.parametrize("name", ["SIGTERM", "SIGHUP", "SIGINT"])
def test_a_signal_inside_a_finalizer_is_not_lost(name):
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, name], capture_output=True, text=True, timeout=120, check=True
    )
    assert (done.stdout, done.stderr) == ("interrupted\n", "")
