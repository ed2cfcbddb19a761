"""The lock that prevents two runs from changing one cluster at the same time.

It is a `flock` on the first host of the spec. A process there holds it as long as its connection to this run is open.
When this run ends, even by SIGKILL, the connection closes and the lock is free. If the network fails without closing
the connection, the missing heartbeat frees the lock. The host answers each heartbeat, so a run notices that it has lost
the lock, and stops before its next phase, or its next change of a host.

The lock file names its owner, so that a rejected run can say which run is active. Deploys and `shardwright apply` take
the same lock: a deploy through pyinfra's connection, `apply` through its own.
"""

from __future__ import annotations

import os
import socket
import subprocess
import threading
import time
from contextlib import suppress
from typing import Protocol

from shardwright.adapters import run_metadata
from shardwright.errors import ObservationError, PlanError
from shardwright.model.report import Finding, Severity
from shardwright.platforms.hosts.bootstrap import BEGINS, COMMAND, boot_line
from shardwright.platforms.hosts.script_errors import sudo_rule
from shardwright.spec.model import ClusterSpec, HostSpec

HEARTBEAT_SECONDS = 5
SILENCE_SECONDS = 60
ANSWER_SECONDS = 30
_TRIES = 5
_NOISE = 1000
"""How many lines of a login shell's own output to skip."""

_HOLD = r"""
export LC_ALL=C
base=/run
if [ "$(id -u)" != 0 ] || [ ! -w /run ]; then base=${XDG_RUNTIME_DIR:-/tmp}; fi
lock=$base/shardwright-deploy-$1.lock
command -v flock >/dev/null || { echo missing; exit 0; }
umask 022
exec 9>>"$lock" || { echo unwritable; exit 0; }
tries=$3
until flock -n 9; do
  tries=$((tries - 1))
  if [ $tries -le 0 ]; then echo "busy $(head -n 1 "$lock")"; exit 0; fi
  sleep 1
done
printf '%s\n' "$2" >"$lock"
echo held
while [ -n "$(timeout "$4" dd bs=1 count=1 2>/dev/null)" ]; do printf .; done
: >"$lock"
"""
_AS_ROOT = r"""
if [ "$(id -u)" = 0 ]; then exec "$@"; fi
said=$(sudo -n true 2>&1 </dev/null) || { echo "refused $(id -un): $said" | head -n 1; exit 0; }
exec sudo -n -H "$@"
"""


class Stream(Protocol):
    """Stdin and stdout of the process that holds the lock: a socket, or an ssh channel."""

    def settimeout(self, value: float | None, /) -> None:
        """Set the limit for one read or write, in seconds."""

    def recv(self, count: int, /) -> bytes:
        """Read at most `count` bytes; empty at the end of the output."""

    def sendall(self, data: bytes, /) -> None:
        """Write all of `data`."""

    def close(self) -> None:
        """Close the connection, which ends the process."""


class Sessions(Protocol):
    """Runs a program on a host over ssh."""

    def session(self, host: HostSpec, command: str, *, limit: float) -> Stream:
        """Start `command` and return its stdin and stdout. Raises `OSError` if ssh can't connect."""


class HeldLock:
    """The lock. It is held until `release`, or until this process ends.

    `noise` is what a login shell printed instead of an answer.
    """

    def __init__(self, stream: Stream, program: str, process: subprocess.Popen[bytes] | None = None) -> None:
        """Send `program` (from `lock_program`) through `stream` to `bootstrap.COMMAND`, which runs at its other end."""
        self._stream, self._process = stream, process
        self._over = threading.Event()
        self._answered = time.monotonic()
        """Send time of the last answered heartbeat."""
        self.noise = ""
        stream.settimeout(ANSWER_SECONDS)
        with suppress(OSError):  # then `answer` finds no answer
            stream.sendall(program.encode())

    def answer(self) -> str:
        """The first line that the program prints; empty if none arrives in time."""
        said: list[str] = []
        while len(said) < _NOISE and (line := self._line()):
            if line.strip() == BEGINS:
                return self._line().strip()
            said.append(line.strip())
        self.noise = " ".join(filter(None, said))[-300:]
        return ""

    def _line(self) -> str:
        """The next line. It may be incomplete at the end of the output, or if the rest doesn't arrive in time."""
        line = b""
        with suppress(OSError):
            while not line.endswith(b"\n") and (part := self._stream.recv(1)):
                line += part
        return line.decode(errors="replace")

    def start_heartbeat(self) -> None:
        """Start to send the heartbeat that keeps the lock."""
        self._answered = time.monotonic()
        self._stream.settimeout(SILENCE_SECONDS)
        threading.Thread(target=self._heart, name="lock", daemon=True).start()

    def _heart(self) -> None:
        with suppress(OSError):
            while not self._is_lost():
                sent = time.monotonic()
                self._stream.sendall(b".")
                if not self._stream.recv(1):
                    break
                self._answered = sent
                self._over.wait(HEARTBEAT_SECONDS)
        self._over.set()

    def _is_lost(self) -> bool:
        return self._over.is_set() or time.monotonic() - self._answered > SILENCE_SECONDS

    def require(self) -> None:
        """See `ports.Lock.require`."""
        if self._is_lost():
            raise lock_lost()

    def release(self) -> None:
        """Release the lock."""
        self._over.set()
        self._stream.close()
        if self._process is not None:
            try:
                self._process.wait(ANSWER_SECONDS)
            except subprocess.TimeoutExpired:
                self._process.kill()


class FirstHostLock:
    """`ports.Lock` on the first host of the spec. If the run can't log in there, it only warns.

    Args:
        spec: of the cluster.
        sessions: ssh to the hosts; not needed if the first host is this machine.
    """

    def __init__(self, spec: ClusterSpec, sessions: Sessions | None) -> None:
        self._spec, self._sessions = spec, sessions
        self._held: HeldLock | None = None

    def take(self) -> tuple[Finding, ...]:
        """See `ports.Lock.take`."""
        self._held, warned = lock_or_warn(self._spec, self._sessions)
        return warned

    def require(self) -> None:
        """See `ports.Lock.require`."""
        if self._held is not None:
            self._held.require()

    def release(self) -> None:
        """See `ports.Lock.release`."""
        if self._held is not None:
            self._held.release()
            self._held = None


def lock_lost() -> PlanError:
    """The error of a run that no longer holds the lock."""
    return PlanError(
        "lock-lost",
        f"this run has lost the cluster's lock: its connection has closed, or was silent for {SILENCE_SECONDS} s",
        hint="run the same command again: it continues from here, unless another run has the lock",
    )


def lock_owner() -> str:
    """A line that identifies this run: user@host, the CI job if there is one, process ID and start time."""
    return f"{run_metadata.actor()}, pid {os.getpid()}, since {run_metadata.started(run_metadata.now())}"


def lock_program(host: HostSpec, cluster: str) -> str:
    """The program that holds the lock of `cluster` on `host`, as the first line for `bootstrap.COMMAND`."""
    plain = ["sh", "-c", _HOLD, "shardwright-lock", cluster, lock_owner(), str(_TRIES), str(SILENCE_SECONDS)]
    return boot_line(_AS_ROOT if host.ssh.sudo and host.connect != "@local" else 'exec "$@"', *plain)


def lock_locally(program: str) -> HeldLock:
    """Start the process that holds the lock on this machine."""
    stream, process = start_locally()
    return HeldLock(stream, program, process)


def start_locally() -> tuple[socket.socket, subprocess.Popen[bytes]]:
    """Start `COMMAND` in its own session: Ctrl-C must not end it before us. Also returns its stdin and stdout."""
    ours, its = socket.socketpair()
    with its:
        os.set_blocking(its.fileno(), True)  # gevent makes sockets non-blocking, and the process inherits that
        end, none = its.fileno(), subprocess.DEVNULL
        process = subprocess.Popen(["sh", "-c", COMMAND], stdin=end, stdout=end, stderr=none, start_new_session=True)
    return ours, process


def require_lock(session: HeldLock, where: str, cluster: str) -> HeldLock | None:
    """Wait until `session` holds the lock, and return it; None if the host has no `flock` or can't write the lock file.

    Args:
        session: the lock whose process has just started.
        where: the host, for messages.
        cluster: name of the cluster.

    Raises:
        PlanError: ``locked``; names the run that holds the lock.
        ObservationError: ``lock-failed`` or ``sudo-refused``.
    """
    answer = session.answer()
    if answer == "held":
        session.start_heartbeat()
        return session
    session.release()
    if answer.startswith("busy"):
        by = answer.removeprefix("busy").strip() or "another run"
        raise PlanError(
            "locked",
            f"{where}: another deploy or apply of {cluster} is running: {by}",
            hint="wait until it has ended; if it has crashed, its lock is free within a minute",
        )
    if answer in ("missing", "unwritable"):
        return None
    if answer.startswith("refused"):
        user, _, said = answer.removeprefix("refused").strip().partition(": ")
        text = (
            f"{where}: {user} may not use sudo without a password or terminal ({said}), so the lock could not be taken"
        )
        raise ObservationError("sudo-refused", text, hint=sudo_rule(user, said))
    seen = answer or (
        f"shardwright's script did not run; the host printed: {session.noise}" if session.noise else "no answer"
    )
    text = f"{where}: the lock could not be taken ({seen})"
    raise ObservationError("lock-failed", text, hint="log in there and check that the login shell, sudo and flock work")


def lock_or_warn(spec: ClusterSpec, sessions: Sessions | None) -> tuple[HeldLock | None, tuple[Finding, ...]]:
    """The lock of the cluster, or a warning that no lock is held: `apply` also works if it can reach only the servers.

    Args:
        spec: of the cluster; the lock is on its first host.
        sessions: ssh to the hosts; not needed if the first host is this machine.

    Raises:
        PlanError: ``locked``.
    """
    first = spec.hosts[0]
    program, where = lock_program(first, spec.name), f"{first.name} ({first.address})"
    try:
        if first.connect == "@local" or sessions is None:
            session = lock_locally(program)
        else:
            session = HeldLock(sessions.session(first, COMMAND, limit=ANSWER_SECONDS), program)
        held = require_lock(session, where, spec.name)
        why = "" if held else "there is no flock there, or its directory can't be written"
    except ObservationError:
        held, why = None, "its process gave no answer there: no sudo without a password, or no flock"
    except OSError as error:
        held, why = None, str(error)
    if held is not None:
        return held, ()
    text = f"no lock is held ({why}): nothing prevents a second deploy or apply at the same time"
    hint = "make sure that only one job at a time changes the cluster, or give this machine ssh access to that host"
    return None, (Finding("no-lock", Severity.WARNING, first.name, text, hint),)
