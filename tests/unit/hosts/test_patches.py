"""Which patch a host should get although its spec is satisfied."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.patches import Updates, distribution_patch, known_patch, patchable_range
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.load import loads

SPEC = "name: x\nmode: standalone\nhosts: [{name: a, address: 127.0.0.1, connect: '@local'}]\n"


def wanting(blueprint: Blueprint, versions: str, *, repository: bool = False) -> Blueprint:
    source = blueprint.engine.source
    if repository:
        spec = loads(f"{SPEC}engine: {{product: redis, repository: redis}}\n")[0]
        source = replace(source, repository=spec.engine.repository)
    return replace(blueprint, engine=replace(blueprint.engine, versions=versions, source=source))


def having(state: HostState, version: str) -> HostState:
    return replace(state, engine=f"Redis server v={version} sha=00000000:0")


@pytest.mark.parametrize(
    ("versions", "installed", "asked"),
    [
        ("any", "8.2.1", ">=8.2.11,<8.3.0"),
        ("8.2", "8.2.1", ">=8.2.11,<8.3.0"),
        (">=8.2,<8.2.10", "8.2.1", ">=8.2.9,<8.2.10"),
        ("8.2.1", "8.2.1", None),
        ("8.2", "8.2.11", None),
        ("any", "8.0.5", None),  # only another series has the fixes
        ("8.4", "8.2.1", None),  # the spec asks for an upgrade anyway
    ],
)
def test_a_repository_is_asked_for_the_fix_of_the_series(blueprint, running, versions, installed, asked) -> None:
    patch = known_patch(wanting(blueprint, versions, repository=True), having(running, installed))
    assert (patch and patch.versions) == asked


@pytest.mark.parametrize(
    ("installed", "updates", "version"),
    [
        ("7.0.15", Updates(), None),
        ("7.0.15", Updates(coming="5:7.0.15-2"), None),
        ("7.0.15", Updates("5:7.0.15-3", "5:7.0.15-2"), "5:7.0.15-3"),
        ("7.0.15", Updates(security="5:7.0.15-2"), ""),  # a pin keeps it back, and the run says so
        ("7.2.7", Updates(coming="7.2.8-r0"), None),
        ("7.2.7", Updates(coming="7.2.17-r0"), "7.2.17-r0"),  # unmarked, but our table knows it
    ],
)
def test_only_a_security_update_of_a_distribution_counts(blueprint, running, installed, updates, version) -> None:
    patch = distribution_patch(blueprint, having(running, installed), updates)
    assert (patch and patch.package_version) == version


def test_packages_stay_without_root_and_with_an_exact_version(blueprint: Blueprint, running: HostState) -> None:
    assert patchable_range(blueprint, running) == ">=7.0.15,<7.1.0"
    assert patchable_range(blueprint, replace(running, uid=1000)) == ""
    assert patchable_range(wanting(blueprint, "7.0.15"), running) == ""
    assert patchable_range(blueprint, replace(running, packages=())) == ""
