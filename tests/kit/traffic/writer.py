"""A client in its own process that writes and reads while a test changes the cluster.

    python -m tests.kit.traffic.writer PORT HOST [CA]            # any node of a cluster; with a CA file, it uses TLS
    python -m tests.kit.traffic.writer PORT HOST CA -            # a single server
    python -m tests.kit.traffic.writer PORT,PORT HOST CA NAME    # Sentinels, and their name for the primary

Every write has its own key. The writer stops at a line on standard input, and prints the results as JSON. It does not
use the package under test.
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel

PASSWORD = "SHARDWRIGHT_TEST_WRITER"
SINGLE = "-"
"""Stands for the name of the primary if the port is that of a single server."""
ROOT = Path(__file__).resolve().parents[3]


@dataclass
class Told:
    """The results of the writer.

    Attributes:
        acknowledged: the acknowledged values, by key.
        failed: calls that failed.
        misread: keys that were read with a wrong value.
        gap: the longest time between two acknowledged writes, in seconds.
    """

    acknowledged: dict[str, str] = field(default_factory=dict)
    failed: list[str] = field(default_factory=list)
    misread: list[str] = field(default_factory=list)
    gap: float = 0.0


@contextmanager
def writing(
    port: int | Sequence[int],
    password: str | None = None,
    host: str = "127.0.0.1",
    ca: Path | None = None,
    name: str = "",
    *,
    pause: float = 0.001,
) -> Iterator[Told]:
    """Write until the context ends.

    Only then are the results complete. With `name`, the ports are those of Sentinels; but see `SINGLE`.
    `pause` is the seconds between two writes to a cluster; with 0, the writer takes a whole processor.
    """
    told = Told()
    ports = ",".join(map(str, [port] if isinstance(port, int) else port))
    command = [sys.executable, "-m", "tests.kit.traffic.writer", ports, host, str(ca or ""), name, str(pause)]
    env = {**os.environ, PASSWORD: password or ""}  # not an argument, because tests search those for passwords
    with subprocess.Popen(
        command, cwd=ROOT, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "writing\n"
        try:
            yield told
        finally:
            out, _ = process.communicate("stop\n", timeout=60)
            for name, value in json.loads(out).items():
                setattr(told, name, value)


def client_of(ports: str, password: str | None, host: str, ca: str, name: str) -> Any:
    """A redis-py client. With Sentinels, it never retries, so that each failure and each gap counts."""
    if not name:
        url = f"rediss://{host}:{ports}?ssl_ca_certs={ca}" if ca else f"redis://{host}:{ports}"
        return redis.RedisCluster.from_url(url, password=password, decode_responses=True)
    given = {"password": password, "socket_timeout": 5, "retry": Retry(NoBackoff(), 0)}
    given |= {"ssl": True, "ssl_ca_certs": ca} if ca else {}
    if name == SINGLE:
        return redis.Redis(host, int(ports), decode_responses=True, **given)
    sentinels = Sentinel([(host, int(port)) for port in ports.split(",")], sentinel_kwargs=given, **given)
    return sentinels.master_for(name, decode_responses=True)


def main(ports: str, password: str, host: str, ca: str = "", name: str = "", pause: str = "0") -> None:
    client = client_of(ports, password or None, host, ca, name)
    told, last = Told(), time.monotonic()
    number = 0
    print("writing", flush=True)
    while not select.select([sys.stdin], [], [], 0)[0]:
        key, value = f"w:{number}", f"{number}:{time.monotonic_ns()}"
        try:
            if client.set(key, value):
                told.acknowledged[key] = value
                told.gap, last = max(told.gap, time.monotonic() - last), time.monotonic()
            earlier = f"w:{number * 7919 % (number + 1)}"
            if earlier in told.acknowledged and client.get(earlier) != told.acknowledged[earlier]:
                told.misread.append(earlier)
        except Exception as error:  # redis-py itself fails at an ASK to a node that it does not know
            told.failed.append(f"{key}: {error!r}")
        number += 1
        time.sleep(0.005 if name else float(pause))
    print(json.dumps(vars(told)))


if __name__ == "__main__":
    main(sys.argv[1], os.environ.get(PASSWORD, ""), *sys.argv[2:])
