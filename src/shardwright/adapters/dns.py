"""`look_up`: asks this machine's resolver for the addresses of names, within a time limit."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Iterable

DNS_SECONDS = 15
"""Limit for all names together; they are looked up at the same time."""


def look_up(names: Iterable[str]) -> dict[str, list[str] | str]:
    """The addresses of each name, or why it has none. getaddrinfo has no time limit, so it runs in threads."""
    answers: dict[str, list[str] | str] = dict.fromkeys(names, f"DNS did not answer within {DNS_SECONDS} s")

    def ask(name: str) -> None:
        try:
            answers[name] = sorted({str(info[4][0]) for info in socket.getaddrinfo(name, None)})
        except (OSError, ValueError) as error:
            answers[name] = getattr(error, "strerror", None) or "not a valid name"

    threads = [threading.Thread(target=ask, args=(name,), daemon=True) for name in answers]
    deadline = time.monotonic() + DNS_SECONDS
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0.0, deadline - time.monotonic()))
    return dict(answers)
