"""A single server on this machine, which may get replicas and Sentinels."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.projects.environments import CANARY, Result
from tests.kit.projects.local_cluster import Local, claimed

SPEC = """\
name: {name}
engine: bundled
spread: none
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}
ssh: {{sudo: false}}
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""
SENTINELS = "mode: sentinel\nreplicas: 1\nsentinel: {primary_name: cache, down_after: 30, failover_timeout: 5}"


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


def write(local: Local, *lines: str, servers: int = 1) -> None:
    local.write(SPEC.format(name=local.name, ports=local.ports[:servers]) + "\n".join(lines))


def at(port: int, **more: object) -> redis.Redis:
    given = {"password": CANARY, "socket_timeout": 30, "retry": Retry(NoBackoff(), 0), "decode_responses": True}
    return redis.Redis("127.0.0.1", port, **given | more)


def says(result: Result, code: int, words: str) -> bool:
    return result.code == code and words in " ".join(f"{result.out} {result.err}".split())
