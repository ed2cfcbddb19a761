"""Refuses a server that the user provides (`engine.program`) if the services could not run it. Pure.

A deploy finds a replaced program by comparing the file with the one that each server runs. So it must be the server
itself: behind a script, every deploy would see another file and restart all servers.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import PurePosixPath

from shardwright.engines import VersionRange, engine_of, identify_binary
from shardwright.errors import ObservationError, PlanError, SpecError, about
from shardwright.platforms.hosts.blueprint.model import Blueprint, ProgramSource
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model import ServiceManager

_HIDDEN = (("/home", "/root", "/run/user"), ("/tmp", "/var/tmp"))  # noqa: S108 - compared, not used
"""The unit hides each of these groups, unless a path in `cluster.yml` is below it."""


def engine_program_refusals(who: str, blueprint: Blueprint, state: HostState) -> Iterator[PlanError]:
    """The first reason why the servers of this host can't run `engine.program`, if there is one."""
    if isinstance(blueprint.engine.source, ProgramSource):
        place = about(who, blueprint.engine.server)
        error = (
            _unusable(place, blueprint, state)
            or _other_engine(place, blueprint, state)
            or _out_of_reach(place, blueprint, state)
        )
        yield from (error,) if error else ()


def _unusable(place: str, blueprint: Blueprint, state: HostState) -> PlanError | None:
    flaws = dict(state.program_flaws)
    if "missing" in flaws:
        hint = "put the server there, or correct engine.program; a deploy does not install it"
        return PlanError("engine-program-missing", place + " does not exist, or is not a file", hint=hint)
    if "not-executable" in flaws:
        text = place + f" can't be executed ({flaws['not-executable']})"
        hint = f"chmod a+rx {blueprint.engine.server}; if its file system is mounted noexec, move it to another one"
        return PlanError("engine-program-unusable", text, hint=hint)
    if "script" in flaws:
        hint = "write the path of the binary that it starts into engine.program"
        return PlanError("engine-program-unusable", place + " is a script, wanted the server's binary", hint=hint)
    return None


def _other_engine(place: str, blueprint: Blueprint, state: HostState) -> PlanError | None:
    engine = blueprint.engine
    try:
        product, version = identify_binary(state.engine)
    except ObservationError, SpecError:
        if "denied" in dict(state.program_flaws) and state.engine.endswith("Permission denied"):
            return None  # it was asked as the servers' user: `_out_of_reach` says that
        text = place + f" --version printed: {state.engine or 'nothing'}; wanted the version of {engine.product}"
        hint = f"use a server that is built for this host; to see which libraries it lacks: ldd {engine.server}"
        return PlanError("engine-program-unusable", text, hint=hint)
    oldest = engine_of(product).series[0]
    if version.series < oldest:
        text = place + f" is {product} {version}, which is not supported; wanted {oldest[0]}.{oldest[1]} or newer"
        return PlanError("engine-program-differs", text, hint="put a newer server there")
    if product != engine.product or not VersionRange.parse(engine.versions).contains(version):
        text = place + f" is {product} {version}, wanted {engine.product} {engine.versions}"
        field = "version" if product == engine.product else "product"
        return PlanError("engine-program-differs", text, hint=f"put the wanted server there, or change engine.{field}")
    if "without-tls" in dict(state.program_flaws):
        hint = "build it with: make BUILD_TLS=yes"
        return PlanError("engine-program-differs", place + " is built without TLS, and cluster.yml has tls", hint=hint)
    return None


def _out_of_reach(place: str, blueprint: Blueprint, state: HostState) -> PlanError | None:
    """The error if the program runs for us, but would not as a service."""
    flaws, program = dict(state.program_flaws), blueprint.engine.server
    if "denied" in flaws and blueprint.user is not None:
        text = place + f" does not run for the user {blueprint.user.name}: {flaws['denied']}"
        hint = f"let all users read and execute it, its directories and its libraries; see: namei -l {program}"
        return PlanError("engine-program-unusable", text, hint=hint)
    target, product = PurePosixPath(state.server), blueprint.engine.product
    is_debians = target.name.startswith(f"{product}-check-rdb")
    if f"{product}-server" not in target.name and not is_debians:
        text = place + f" is a link to {target}, wanted a file with {product}-server in its name"
        return PlanError(
            "engine-program-unusable", text, hint="rename that file; shardwright knows servers by this name"
        )
    for tops in _HIDDEN if blueprint.manager is ServiceManager.SYSTEMD else ():
        if _is_below(state.server, tops) and not _is_below(program, tops):
            text = place + f" is a link to {target}, which the servers' unit hides from them"
            return PlanError("engine-program-unusable", text, hint=f"move it, or write {target} into engine.program")
    return None


def _is_below(path: str, tops: tuple[str, ...]) -> bool:
    return any(PurePosixPath(path).is_relative_to(top) for top in tops)
