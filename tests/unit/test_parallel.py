"""Work for several hosts at the same time: order, errors, and a process that ends without waiting for a host."""

from __future__ import annotations

import subprocess
import sys
import threading

import pytest

from shardwright.parallel import run_parallel

INTERRUPTED = """
import signal, threading
from shardwright.parallel import run_parallel
signal.signal(signal.SIGALRM, signal.default_int_handler)
signal.setitimer(signal.ITIMER_REAL, 0.2)
run_parallel(lambda _: threading.Event().wait(), ["a host that hangs"])
"""


def test_all_are_at_work_together_and_results_keep_their_order() -> None:
    met = threading.Barrier(3, timeout=30)

    def work(name: str) -> str:
        met.wait()
        return name.upper()

    assert run_parallel(work, ["a", "b", "c"]) == ["A", "B", "C"]
    assert run_parallel(work, []) == []


def test_an_error_is_raised_once_all_have_ended() -> None:
    ended = []

    def work(name: str) -> None:
        if name != "b":
            raise OSError(name)
        ended.append(name)

    with pytest.raises(OSError, match="a"):
        run_parallel(work, ["a", "b", "c"])
    assert ended == ["b"]


def test_a_signal_ends_the_process_although_a_host_hangs() -> None:
    done = subprocess.run([sys.executable, "-c", INTERRUPTED], capture_output=True, text=True, timeout=60, check=False)
    assert "KeyboardInterrupt" in done.stderr


def test_a_limit_is_used_but_not_exceeded():
    pairs, threads = threading.Barrier(2, timeout=30), set()

    def work(number):
        threads.add(threading.current_thread())
        pairs.wait()
        return -number

    assert run_parallel(work, iter(range(6)), limit=2) == [0, -1, -2, -3, -4, -5]
    assert len(threads) == 2


def test_after_an_error_the_waiting_items_are_dropped():
    begun = []

    def work(number):
        begun.append(number)
        return 1 / number

    with pytest.raises(ZeroDivisionError):
        run_parallel(work, [1, 0, 2], limit=1)
    assert begun == [1, 0]


def test_an_interrupted_caller_leaves_no_work_to_begin():
    interrupted, threads = threading.Event(), []

    def work(_):
        threads.append(threading.current_thread())
        interrupted.wait(60)

    def interrupt():
        if threads:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run_parallel(work, "abc", limit=1, meanwhile=interrupt)
    interrupted.set()
    threads[0].join(60)
    assert len(threads) == 1
