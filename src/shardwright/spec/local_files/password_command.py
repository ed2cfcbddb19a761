"""Runs the program of ``password: {command: [...]}``, such as sops or vault. Its stdout is the password.

No shell is involved. Each command runs at most once in a process, because it may ask a person or count its callers.
"""

from __future__ import annotations

import os
import selectors
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from shardwright.model.input_limits import PASSWORD_FILE_BYTES
from shardwright.spec.local_files.file_access import start_failure

SECONDS = 60
_KEPT_ERRORS = 16_384
_QUOTED_ERRORS = 1_000
_POLL_SECONDS = 0.05


@dataclass(frozen=True, slots=True)
class Failure:
    """Why a command gave no password. It never contains the command's stdout or its arguments."""

    found: str
    hint: str


_results: dict[tuple[tuple[str, ...], Path], bytes | Failure] = {}


def output_of(command: Sequence[str], directory: Path, env: Mapping[str, str]) -> bytes | Failure:
    """The stdout of `command`, run in `directory` with the variables `env`. A word may begin with ``~/``."""
    words = tuple(os.path.expanduser(word) if word.startswith("~/") else word for word in command)
    if (words, directory) not in _results:
        _results[words, directory] = _run(words, directory, env)
    return _results[words, directory]


def _run(words: tuple[str, ...], directory: Path, env: Mapping[str, str]) -> bytes | Failure:
    program = words[0]
    # In a session of its own, its children can be ended with it, but it can't ask for a passphrase on the terminal.
    detached = not os.isatty(0)
    try:
        process = subprocess.Popen(
            words,
            cwd=directory,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=detached,
        )
    except OSError as error:
        if " " in program:
            hint = "write each argument as a list item of its own:  [sops, decrypt, password.enc]"
            return Failure(f"a program with blanks in its name: {error.strerror}", hint)
        hint = "install it, or write its path; a relative path starts at the directory of this file"
        return Failure(f"{program}: {start_failure(program, error)}", hint)
    with process:
        try:
            output, errors = _collect(process)
            code = process.poll()
        finally:
            _end(process, detached=detached)
    by_hand = f"run the command in {directory}"
    if len(output) > PASSWORD_FILE_BYTES:
        return Failure(f"{program} printed more than {PASSWORD_FILE_BYTES:,} bytes", "make it print only the password")
    if code is None:
        found = f"{program} did not end in {SECONDS} s{_quoted(errors, output)}"
        return Failure(found, f"{by_hand}; if it waits for a login, log in first")
    if code != 0:
        end = f"exit code {code}" if code > 0 else f"signal {-code}"
        return Failure(f"{program} ended with {end}{_quoted(errors, output)}", by_hand)
    if not output.strip():
        return Failure(f"{program} printed nothing{_quoted(errors, output)}", by_hand)
    return output


def _collect(process: subprocess.Popen[bytes]) -> tuple[bytes, bytes]:
    """Reads stdout and the end of stderr until the process ends, prints too much, or runs out of time.

    It does not wait for the pipes to close: an agent that the program started may keep them open.
    """
    assert process.stdout is not None
    assert process.stderr is not None
    output = errors = b""
    deadline = time.monotonic() + SECONDS
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        selector.register(process.stderr, selectors.EVENT_READ)
        while len(output) <= PASSWORD_FILE_BYTES and time.monotonic() < deadline:
            ended = process.poll() is not None
            ready = selector.select(_POLL_SECONDS)
            if ended and not ready:
                break
            for pipe, _ in ready:
                chunk = os.read(pipe.fd, _KEPT_ERRORS)
                if not chunk:
                    selector.unregister(pipe.fileobj)
                elif pipe.fileobj is process.stdout:
                    output += chunk
                else:
                    errors = (errors + chunk)[-_KEPT_ERRORS:]
    return output, errors


def _end(process: subprocess.Popen[bytes], *, detached: bool) -> None:
    if process.poll() is None:
        with suppress(ProcessLookupError, PermissionError):
            (os.killpg if detached else os.kill)(process.pid, signal.SIGKILL)


def _quoted(errors: bytes, output: bytes) -> str:
    """The end of stderr on one line. Lines of stdout are masked in it: a traced script prints them to both."""
    for line in sorted((line.strip() for line in output.splitlines()), key=len, reverse=True):
        if line:
            errors = errors.replace(line, b"***")
    text = " ".join(errors.decode("utf-8", "replace").split())
    if len(text) > _QUOTED_ERRORS:
        text = "..." + text[-_QUOTED_ERRORS:]
    return f": {text}" if text else ""
