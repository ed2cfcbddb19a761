"""`postponed`, with real signals in a process of its own: with threads, and with gevent as under pyinfra."""

from __future__ import annotations

import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from shardwright.interrupts import postponed

PROGRAM = """
import os, signal, time
from shardwright import interrupts
interrupts.ECHO_SECONDS = {echo}
signal.signal(signal.SIGHUP, signal.SIG_IGN)
with interrupts.postponed({limit}) as interrupt:
    for _ in range({signals}):
        signal.raise_signal(signal.{name})
    time.sleep({work})
    print("finished", interrupt.arrived, flush=True)
print("went on")
"""
GEVENT = "from gevent import monkey; monkey.patch_all()"


def run(prelude="", *, name="SIGTERM", signals=1, limit=600, echo=600, work=0):
    program = prelude + PROGRAM.format(name=name, signals=signals, limit=limit, echo=echo, work=work)
    return subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)


@pytest.mark.parametrize("signals", [1, 2], ids=["once", "with an echo"])
def test_a_signal_ends_the_process_after_the_block(signals):
    result = run(signals=signals)
    assert result.stdout == "finished True\n"
    assert result.returncode == -signal.SIGTERM


def test_a_second_signal_ends_it_at_once():
    result = run(signals=2, echo=0)
    assert result.stdout == ""
    assert result.returncode == -signal.SIGTERM


@pytest.mark.parametrize("prelude", ["", GEVENT], ids=["threads", "gevent"])
def test_a_block_that_hangs_ends_at_the_limit(prelude):
    result = run(prelude, limit=0.1, echo=0.1, work=600)
    assert result.stdout == ""
    assert result.returncode == -signal.SIGTERM


def test_an_ignored_signal_stays_ignored():
    assert run(name="SIGHUP").stdout == "finished False\nwent on\n"


def test_another_thread_leaves_the_handlers_alone():
    def handler_in_block():
        with postponed(1):
            return signal.getsignal(signal.SIGTERM)

    with ThreadPoolExecutor() as pool:
        assert pool.submit(handler_in_block).result() == signal.getsignal(signal.SIGTERM)
