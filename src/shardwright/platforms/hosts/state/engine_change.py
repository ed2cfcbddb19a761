"""Judges another engine or version for the servers of a host. Pure.

It is allowed if `engines.upgrade_paths` has a way to it, because data, ports and services stay the same.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from shardwright.engines import Blocked, Version, VersionRange, blocked, identify_binary
from shardwright.engines.listpack_fault import listpack_warning
from shardwright.engines.releases import PRODUCTS
from shardwright.engines.upgrade_paths import product_switch
from shardwright.errors import ObservationError, PlanError, ShardwrightError, SpecError, about
from shardwright.model.plan import Hazard
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource, ProgramSource
from shardwright.platforms.hosts.changes.plan import engine_fits
from shardwright.platforms.hosts.state.deployed_guard import has_current_guard
from shardwright.platforms.hosts.state.model import HostState, ProcessState
from shardwright.platforms.hosts.state.offers import coming_version
from shardwright.platforms.hosts.takeover.old_servers import serving_process

_WHOLE_VERSION = re.compile(r"\d+\.\d+\.\d+")


def engine_paths(who: str, blueprint: Blueprint, state: HostState) -> Iterator[ShardwrightError]:
    """An error for each running engine that can't be upgraded to the wanted one.

    Compares it with the installed version if that fits, else with the version that will be installed, as far as it is
    known.
    """
    target = blueprint.engine.product
    wanted = _coming(blueprint, state)
    running: dict[tuple[str, Version | None], list[str]] = {}
    for instance in blueprint.instances:
        if (process := serving_process(instance, blueprint, state)) is not None:
            running.setdefault(_running_engine(process), []).append(instance.name)
    for (product, version), names in running.items():
        if version is None:
            reason = (
                None if product in ("", target) else Blocked("upgrade-path", "its version can't be told", "see its log")
            )
        else:
            reason = blocked(product, version, target, wanted)
        if reason is not None:
            servers = "the servers run" if len(running) == 1 else f"{', '.join(names)} run{'s' * (len(names) == 1)}"
            engine = f"{product.capitalize()} {version or 'of an unknown version'}"
            asked = target.capitalize() if str(wanted) == "any" else f"{target.capitalize()} {wanted}"
            text = about(who, f"{servers} {engine}, but cluster.yml asks for {asked}: {reason.reason}")
            hint = reason.way if version is not None else "put the earlier engine back into cluster.yml"
            if isinstance(blueprint.engine.source, ProgramSource):
                hint = (
                    f"put the running version or a newer one at {blueprint.engine.server} now: a restart would use it"
                )
            yield PlanError(reason.code, text, hint=hint)


def product_switches(blueprint: Blueprint, state: HostState) -> Iterator[Hazard]:
    """A hazard for each server that would become another product.

    For a stopped server, its snapshot tells. But that may be older than a switch, so it counts only if the guard,
    which names the program, is about to change.
    """
    for instance in blueprint.servers:
        process = serving_process(instance, blueprint, state)
        data = state.data_of(instance.name)
        if process is not None:
            yield from product_switch(instance.name, _running_engine(process)[0], blueprint.engine.product)
        elif data.mark and not has_current_guard(blueprint, state):
            yield from product_switch(instance.name, data.writer[0], blueprint.engine.product)


def listpack_warnings(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, str]]:
    """The code and text of a warning for each release on the host whose data the coming one may misread."""
    writers: dict[tuple[str, Version], None] = {}
    for instance in blueprint.servers:
        # For a stopped server, its snapshot tells.
        if (process := serving_process(instance, blueprint, state)) is not None:
            product, version = _running_engine(process)
        else:
            product, text = state.data_of(instance.name).writer
            version = Version.parse(text) if _WHOLE_VERSION.fullmatch(text) else None
        if version is not None:
            writers[product, version] = None
    for writer in writers:
        if warning := listpack_warning(writer, (blueprint.engine.product, _coming(blueprint, state))):
            yield warning.code, f"{warning.message}; {warning.hint}"


def _running_engine(process: ProcessState) -> tuple[str, Version | None]:
    """Product and version that a running server reports; if that is unreadable, the product in its binary's name."""
    try:
        return identify_binary(process.version)
    except ObservationError, SpecError:
        name = process.binary.removesuffix(" (deleted)").rsplit("/", 1)[-1]
        return next((product for product in PRODUCTS if product in name), ""), None


def _coming(blueprint: Blueprint, state: HostState) -> Version | VersionRange:
    """The version that the servers would have after a restart.

    That is the version in the bundle, or the installed one if it fits, else the one that the package manager
    would install, else the range of versions that it may install.
    """
    if isinstance(blueprint.engine.source, BundleSource):
        words = blueprint.engine.source.target.rsplit("/", 1)[-1].split("-")
        if len(words) > 2:
            return Version.parse(words[-2])
    elif engine_fits(blueprint, state):
        return identify_binary(state.engine)[1]
    return coming_version(state) or VersionRange.parse(blueprint.engine.versions)
