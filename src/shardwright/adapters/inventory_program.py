"""Runs the program that reads an inventory, with a time limit.

Its output is never quoted: an inventory holds secrets, and error messages repeat its lines.
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress

LIMIT = 120.0
"""Seconds for the program: dynamic inventories query other services."""


def run(words: Sequence[str], env: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
    """Run a program with more environment variables. It has no terminal, so it can't wait for a password.

    Raises:
        TimeoutError: it did not end within `LIMIT`. It is killed, with the scripts that it started.
    """
    with subprocess.Popen(
        words,
        env={**os.environ, **env},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        encoding="utf-8",
        errors="replace",
        start_new_session=True,
    ) as process:
        try:
            output, errors = process.communicate(timeout=LIMIT)
        except BaseException as error:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            if isinstance(error, subprocess.TimeoutExpired):
                raise TimeoutError(f"no answer within {LIMIT:g} s") from None
            raise
    return subprocess.CompletedProcess(words, process.returncode, output, errors)
