"""Runs `bootstrap.COMMAND` with a time limit, on this machine or in an ssh session.

The exchange runs in a thread of its own, which the caller abandons at the limit: neither a pipe nor an ssh channel has
a limit for all of its calls. Inside pyinfra these threads are greenlets.
"""

from __future__ import annotations

import os
import socket
import subprocess
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty, Queue
from typing import Any, NamedTuple

from shardwright.platforms.hosts.bootstrap import COMMAND
from shardwright.platforms.hosts.control.connections import Finished, Stream

EXIT_SECONDS = 30
"""How long a local command may take to end after its stream is closed."""


class Program(NamedTuple):
    """A running command. `stdout` and `stderr` read to the end; `wait` returns the exit code."""

    write: Callable[[bytes], object]
    end_input: Callable[[], object]
    stdout: Callable[[], bytes]
    stderr: Callable[[], bytes]
    wait: Callable[[], int]
    stop: Callable[[], object]


def in_background[T](work: Callable[[], T]) -> Future[T]:
    """Start `work` in a thread that does not delay the end of the process."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:  # `Future.result` raises it again
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def finish(program: Program, stdin: Iterable[bytes], seconds: float) -> Finished:
    """Send `stdin` to the program and wait for its end. See `Connections.run`."""
    progress: Queue[bool] = Queue()

    def exchange() -> Finished:
        outputs = in_background(program.stdout), in_background(program.stderr)
        complete = True
        try:
            for part in stdin:
                try:
                    program.write(part)
                except OSError:  # the script has ended, and says why
                    complete = False
                    break
                progress.put(True)
        finally:
            with suppress(OSError):
                program.end_input()
        stdout, stderr = (output.result().decode("utf-8", "replace") for output in outputs)
        return Finished(program.wait() or int(not complete), stdout, stderr)

    result = in_background(exchange)
    result.add_done_callback(lambda _: progress.put(False))
    try:
        while progress.get(timeout=seconds):
            pass
        return result.result()
    except Empty:
        raise TimeoutError(f"not finished after {seconds:g} s") from None
    finally:
        program.stop()


def local_program() -> Program:
    """Start the command on this machine."""
    pipe = subprocess.PIPE
    process: Any = subprocess.Popen(["sh", "-c", COMMAND], stdin=pipe, stdout=pipe, stderr=pipe)

    def write(part: bytes) -> None:
        process.stdin.write(part)
        process.stdin.flush()

    def read(output: Any) -> bytes:
        with output:
            return bytes(output.read())

    def stop() -> None:
        with suppress(OSError):  # sudo may not be killed
            process.kill()

    return Program(
        write, process.stdin.close, lambda: read(process.stdout), lambda: read(process.stderr), process.wait, stop
    )


def local_stream(seconds: float) -> Stream:
    """Start the command on this machine, in its own session: Ctrl-C must not end it before us."""
    ours, theirs = socket.socketpair()
    with theirs:
        end = theirs.fileno()
        os.set_blocking(end, True)  # gevent makes sockets non-blocking, and the process inherits that
        process = subprocess.Popen(["sh", "-c", COMMAND], stdin=end, stdout=end, stderr=end, start_new_session=True)
    ours.settimeout(seconds)
    return _LocalStream(ours, process)


class _LocalStream:
    """A `Stream` whose `close` waits for the process."""

    def __init__(self, stream: socket.socket, process: subprocess.Popen[bytes]) -> None:
        self._stream, self._process = stream, process

    def settimeout(self, value: float | None, /) -> None:
        self._stream.settimeout(value)

    def recv(self, count: int, /) -> bytes:
        return self._stream.recv(count)

    def sendall(self, data: bytes, /) -> None:
        self._stream.sendall(data)

    def shutdown(self, how: int, /) -> None:
        self._stream.shutdown(how)

    def close(self) -> None:
        with suppress(OSError):
            self._stream.shutdown(socket.SHUT_RDWR)
        self._stream.close()
        try:
            self._process.wait(EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            with suppress(OSError):
                self._process.kill()
