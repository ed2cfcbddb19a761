from __future__ import annotations

import hashlib
from dataclasses import replace
from pathlib import Path

import pytest

from shardwright.app.environment import Environment, load
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import ServiceManager

DATA = Path(__file__).parent / "data"
PASSWORD = "0123456789abcdef0123456789abcdef"


@pytest.fixture
def environment(monkeypatch: pytest.MonkeyPatch) -> Environment:
    """The cluster of which the looks in data/ were taken."""
    monkeypatch.setenv("SHARDWRIGHT_TEST_PASSWORD", PASSWORD)
    return load(DATA / "cluster.yml")


@pytest.fixture
def blueprint(environment: Environment) -> Blueprint:
    """Of h1, which is where the looks were taken."""
    return environment.blueprints.of(environment.spec.hosts[0])[ServiceManager.SYSTEMD]


def hash_at_start(config: str) -> str:
    """What the guard notes when it starts a server with this configuration."""
    logins = ("requirepass ", "masteruser ", "masterauth ", "user ", "protected-mode ")
    lines = (line for line in config.splitlines(keepends=True) if not line.startswith(logins))
    return hashlib.sha256("".join(lines).encode()).hexdigest()


def seen(name: str, **changed: object) -> HostState:
    """A captured look, with fields replaced."""
    text = (DATA / f"{name}.txt").read_text(encoding="utf-8")
    return replace(parse(text.splitlines()), **changed)  # type: ignore[arg-type]


@pytest.fixture
def bare() -> HostState:
    """A freshly installed Debian 12."""
    return seen("bare-debian-12")


@pytest.fixture
def running(blueprint: Blueprint) -> HostState:
    """The same host after a deploy, with the files as they would be rendered today."""
    state = seen("running-debian-12")
    sums = {f.path: hashlib.sha256(f.content.encode()).hexdigest() for f in blueprint.files}
    paths = tuple((p, replace(s, sha256=sums[p]) if p in sums else s) for p, s in state.paths)
    unit = state.path("/etc/systemd/system/shardwright-captured@.service")
    newer_files = sums.keys() - dict(paths).keys()  # than the capture; they have the owner and mode of the unit
    paths += tuple((path, replace(unit, sha256=sums[path])) for path in sorted(newer_files))
    instance = blueprint.instances[0]
    config = next(f.content for f in blueprint.files if f.path == instance.config)
    return replace(state, paths=paths, started=((instance.name, hash_at_start(config)),))


@pytest.fixture
def password() -> str:
    """The cluster's."""
    return PASSWORD
