"""Benches: each test function runs against fake and real servers of each release."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.kit.engines.releases import RELEASES, release_or_skip
from tests.kit.loopback.bench import Bench, FakeBench, RealBench, Release, servers
from tests.kit.ports import block

MakeBench = Callable[..., Bench]
KINDS = [
    *(pytest.param(("fake", r), id="-".join(("fake", *r))) for r in RELEASES),
    *(
        pytest.param(
            ("real", r), id="-".join(("real", *r)), marks=[pytest.mark.engine, *[pytest.mark.long] * (r != RELEASES[0])]
        )
        for r in RELEASES
    ),
]
IMPORTING = [kind for kind in KINDS if kind.id.endswith("redis-8.8")]
"""The kinds of servers that have CLUSTER MIGRATION."""


class Workshop:
    """Makes benches, and ends their servers with the test."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._stack = ExitStack()

    def make(
        self,
        kind: str,
        release: Release,
        count: int,
        settings: dict[str, str] | None = None,
        password: str | None = None,
    ) -> Bench:
        if kind == "fake":
            return FakeBench(release, count, settings or {}, password)
        found = release_or_skip(*release)
        ports = self._stack.enter_context(block(count))
        running = servers(self._directory, found, ports, settings or {}, password)
        self._stack.enter_context(running)
        bench = RealBench(release, running, password)
        for transport in bench.transports:
            self._stack.callback(transport.close)
        return bench

    def close(self) -> None:
        self._stack.close()


@pytest.fixture
def workshop(tmp_path: Path) -> Iterator[Workshop]:
    made = Workshop(tmp_path)
    yield made
    made.close()


@pytest.fixture(params=KINDS)
def bench(request: pytest.FixtureRequest, workshop: Workshop) -> MakeBench:
    """`bench(count, settings=..., password=...)`: servers of the kind and release of this run."""
    kind, release = request.param

    def make(count: int, settings: dict[str, str] | None = None, password: str | None = None) -> Bench:
        return workshop.make(kind, release, count, settings, password)

    return make
