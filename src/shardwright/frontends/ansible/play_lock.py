"""The cluster's lock for a whole play. A separate process holds it from the first inspection to the end.

Ansible runs every task in its own short process, so no task could hold the lock. Later tasks of the same play
recognise the holder by its command line. If the holder loses the lock, it changes its command line to say so.
"""

from __future__ import annotations

import json
import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from shardwright.app import environment
from shardwright.app.hosts.hosts_over_ssh import hosts_platform
from shardwright.errors import PlanError, ShardwrightError
from shardwright.platforms.hosts.control.lock import lock_lost

_ANSWER_SECONDS = 60
_LOST = "lost"


@contextmanager
def taken(spec: Path, play: int) -> Iterator[None]:
    """Takes the cluster's lock while the body runs. The lock is then held until the play ends.

    The body must not change anything: it starts before the lock is confirmed, to save the time of a second login. Does
    nothing if this play already has the lock, or if the host has no `flock`.

    Args:
        spec: path of cluster.yml.
        play: process ID of the play; the lock is released when it ends.

    Raises:
        PlanError: ``locked``, with the run that holds the lock. It replaces any error of the body.
    """
    forget_loss(spec, play)
    if is_held(spec, play):
        yield
        return
    nothing = subprocess.DEVNULL
    words = [sys.executable, *_words(spec, play)]
    holder = subprocess.Popen(words, stdin=nothing, stdout=subprocess.PIPE, stderr=nothing, start_new_session=True)
    try:
        yield
    finally:
        _await_answer(holder)


def _await_answer(holder: subprocess.Popen[bytes]) -> None:
    assert holder.stdout is not None
    ready, _, _ = select.select([holder.stdout], [], [], _ANSWER_SECONDS)
    refusal = json.loads(holder.stdout.readline() or b"null") if ready else None
    holder.stdout.close()
    if not ready:
        holder.kill()  # without a holder, `form` takes the lock itself
    if refusal:
        raise PlanError("locked", refusal["message"], hint=refusal["hint"])


def is_held(spec: Path, play: int) -> bool:
    """Whether this play holds the lock of the cluster."""
    return _find(_words(spec, play)) is not None


def require(spec: Path, play: int) -> None:
    """`ports.RequireLock` for the tasks after `taken`."""
    if _find([*_words(spec, play), _LOST]):
        raise lock_lost()


def forget_loss(spec: Path, play: int) -> None:
    """End the holder if it has lost the lock, for example because the play rebooted its host. The caller takes it again."""
    if holder := _find([*_words(spec, play), _LOST]):
        with suppress(ProcessLookupError):
            ended = os.pidfd_open(holder)
            signal.pidfd_send_signal(ended, signal.SIGKILL)
            select.select([ended], [], [], _ANSWER_SECONDS)
            os.close(ended)


def _find(words: list[str]) -> int | None:
    """The ID of the process with these arguments."""
    wanted = [word.encode() for word in words]
    for process in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if process.read_bytes().split(b"\0")[1:-1] == wanted:
                return int(process.parent.name)
        except OSError:
            continue
    return None


def _words(spec: Path, play: int) -> list[str]:
    """The arguments of the holder, after the interpreter."""
    return ["-m", "shardwright.frontends.ansible.play_lock", str(spec), str(play)]


def _keep(spec: Path, play: int) -> None:
    """Holds the lock until the play ends. First prints the error as JSON if another run has the lock, else null."""
    running = os.pidfd_open(play)
    with hosts_platform(environment.load(spec), lock=True) as platform:
        assert platform.lock is not None
        try:
            warned = platform.lock.take()
        except ShardwrightError as error:
            print(json.dumps({"message": error.message, "hint": error.hint} if error.code == "locked" else None))
            return
        if not warned:
            print("null", flush=True)
            try:
                while not select.select([running], [], [], 1)[0]:
                    platform.lock.require()
            except PlanError:
                os.execv(sys.executable, [sys.executable, *_words(spec, play), _LOST])  # noqa: S606 - this module again
        platform.lock.release()


if __name__ == "__main__":
    if sys.argv[3:] == [_LOST]:
        select.select([os.pidfd_open(int(sys.argv[2]))], [], [])
    else:
        _keep(Path(sys.argv[1]), int(sys.argv[2]))
