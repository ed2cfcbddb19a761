"""Finds a moment for a failover at which no worker is fetching a job.

Celery pops a job with BRPOP, and stores it again by a second command. If its connection closes in between, the job is lost.
It pops again only after that second command. So while writes are paused, a worker that waits in BRPOP holds no such job.
"""

from __future__ import annotations

from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command, Silence
from shardwright.modes.run_context import RunContext
from shardwright.server.commands import RELEASE_WRITES
from shardwright.waiting import Wait

TIMEOUT = 2.0
LIMIT = 10.0
"""Seconds to look for such a moment. Workers with a backlog of short jobs may leave none."""
FETCH_SECONDS = 3
"""A worker that has not popped for so long is taken to be busy with jobs that it has stored."""


def has_workers(primary: Seat, context: RunContext) -> bool:
    """Whether a client has used BRPOP. Otherwise the list of all clients is not worth its time."""
    answer = context.transport.ask({primary: (("INFO", "commandstats"),)}, timeout=TIMEOUT)[primary]
    return b"cmdstat_brpop:" in _last_text(answer)


def pause_between_fetches(primary: Seat, pause: Command, context: RunContext) -> bool:
    """Send `pause` until it meets no fetch; writes go on between the tries. Returns whether writes are paused."""
    commands = (pause, ("CLIENT", "LIST", "TYPE", "normal"))
    for _ in Wait(context.clock, LIMIT, pause=0.03):
        answer = context.transport.ask({primary: commands}, timeout=TIMEOUT)[primary]
        if not any(map(_may_be_fetching, _last_text(answer).splitlines())):
            return True
        context.transport.ask({primary: (RELEASE_WRITES,)}, timeout=TIMEOUT)
    return False


def _may_be_fetching(client: bytes) -> bool:
    if b" cmd=brpop " not in client:
        return False
    fields = dict(word.partition(b"=")[::2] for word in client.split())
    return b"b" not in fields[b"flags"] and int(fields[b"idle"]) <= FETCH_SECONDS


def _last_text(answer: Answer) -> bytes:
    return answer[-1] if not isinstance(answer, Silence) and isinstance(answer[-1], bytes) else b""
