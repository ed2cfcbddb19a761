"""Compares the guard on a host with that of its blueprint. Pure."""

from __future__ import annotations

from shardwright.platforms.guard_header import NewerGuard, newer_guard
from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import sha256_of


def newer_guard_on(blueprint: Blueprint, state: HostState) -> NewerGuard | None:
    """The host's guard, if a later shardwright wrote it."""
    return newer_guard(state.guard_header, _ours(blueprint))


def deployed_version(blueprint: Blueprint, state: HostState) -> str:
    """The shardwright that has written the host's guard; empty if there is none, or if it stays because it is newer."""
    return "" if newer_guard_on(blueprint, state) else state.guard_header.version


def has_current_guard(blueprint: Blueprint, state: HostState) -> bool:
    """Whether the host's guard is ours or a newer one, with the values of `cluster.yml`."""
    if newer := newer_guard_on(blueprint, state):
        return not newer.outdated
    return state.path(blueprint.guard).sha256 == sha256_of(_ours(blueprint))


def without_guard(files: tuple[File, ...], blueprint: Blueprint, state: HostState) -> tuple[File, ...]:
    """These files, without the guard and the existing services that call it."""
    others = []
    for file in files:
        is_caller = blueprint.guard in file.content and state.path(file.path).kind == "file"
        if file.path != blueprint.guard and not is_caller:
            others.append(file)
    return tuple(others)


def _ours(blueprint: Blueprint) -> str:
    return next((file.content for file in blueprint.files if file.path == blueprint.guard), "")
