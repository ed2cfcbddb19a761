"""`run_parallel`: the one way to do the same work for several hosts, pods or shards in parallel.

It starts its own threads instead of a pool. Python waits for the threads of a pool when the process exits, and a run
that a signal ends must not wait for a host that restarts its servers. Inside pyinfra these threads are greenlets.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable

MEANWHILE_SECONDS = 2.0


def run_parallel[T, R](
    work: Callable[[T], R], items: Iterable[T], *, limit: int | None = None, meanwhile: Callable[[], object] = tuple
) -> list[R]:
    """The results of `work` for all items, in their order.

    Args:
        work: it must have its own time limit.
        items: its arguments.
        limit: the number of items at a time; by default, all. After an exception, the items that wait are dropped.
        meanwhile: the calling thread calls this at least every `MEANWHILE_SECONDS`, and after the last item.

    Raises:
        BaseException: the exception of the first item that failed, after all work that has begun has ended.
    """
    numbered = list(enumerate(items))
    first = numbered[:limit]
    waiting = deque(numbered[len(first) :])
    results: dict[int, R] = {}
    errors: dict[int, BaseException] = {}

    def run(number: int, item: T) -> None:
        while True:
            try:
                results[number] = work(item)
            except BaseException as error:  # the calling thread raises it again
                errors[number] = error
                waiting.clear()
            try:
                number, item = waiting.popleft()
            except IndexError:
                return

    threads = [threading.Thread(target=run, args=pair, daemon=True) for pair in first]
    try:
        for thread in threads:
            thread.start()
        while threads:
            threads[-1].join(MEANWHILE_SECONDS)
            if not threads[-1].is_alive():
                threads.pop()
            meanwhile()
    finally:
        waiting.clear()  # a signal has ended the caller
    if errors:
        raise errors[min(errors)]
    return [results[number] for number, _ in numbered]
