"""A client in its own process that logs in again for every write, and takes turns with several passwords.

    python -m tests.kit.traffic.login_writer PORT,PORT,...

It reads users and passwords as JSON from the first line of standard input, and stops at the next line. Then it prints
the results: the number of logins for each password, the rejected ones, and the acknowledged writes. It does not use the
package under test.
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

ROOT = Path(__file__).resolve().parents[3]
PAUSE = 0.002
"""Seconds between two logins. Without it, each of these clients takes a whole processor."""


@dataclass
class Told:
    """The results: successful logins for each password, errors, and the acknowledged values by key."""

    logins: list[int] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    acknowledged: dict[str, str] = field(default_factory=dict)


@contextmanager
def knocking(
    ports: Sequence[int], passwords: Sequence[str | None] = (), *, users: Mapping[str, str] | None = None
) -> Iterator[Told]:
    """Log in and write until the context ends. Only then are the results complete.

    Args:
        ports: ports of the servers, which are used in turn.
        passwords: passwords of the user `default`; None for a connection without a login.
        users: more users with their passwords.
    """
    told = Told()
    command = [sys.executable, "-m", "tests.kit.traffic.login_writer", ",".join(map(str, ports))]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(json.dumps([*(("default", p) for p in passwords), *(users or {}).items()]) + "\n")
        process.stdin.flush()
        assert process.stdout.readline() == "knocking\n"
        try:
            yield told
        finally:
            out, _ = process.communicate("stop\n", timeout=60)
            for name, value in json.loads(out).items():
                setattr(told, name, value)


def main(ports: list[int]) -> None:
    given: list[tuple[str, str | None]] = json.loads(sys.stdin.readline())
    told = Told(logins=[0] * len(given))
    print("knocking", flush=True)
    number = 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        port, place = ports[number % len(ports)], number // len(ports) % len(given)
        user, password = given[place]
        name = None if password is None else user
        one = redis.Redis(
            "127.0.0.1", port, username=name, password=password, socket_timeout=10, retry=Retry(NoBackoff(), 0)
        )
        key, value = f"k:{os.getpid()}:{number}", f"{number}:{time.monotonic_ns()}"
        try:
            if one.set(key, value):
                told.acknowledged[key] = value
            told.logins[place] += 1
        except redis.ResponseError as error:  # the login worked: AuthenticationError is a ConnectionError
            told.logins[place] += 1
            if not str(error).startswith("MOVED") and "MovedError" not in type(error).__name__:
                told.refused.append(f"{port} {place}: {error!r}")
        except Exception as error:
            told.refused.append(f"{port} {place}: {error!r}")
        finally:
            one.close()
        number += 1
        time.sleep(PAUSE)
    print(json.dumps(vars(told)))


if __name__ == "__main__":
    main([int(port) for port in sys.argv[1].split(",")])
