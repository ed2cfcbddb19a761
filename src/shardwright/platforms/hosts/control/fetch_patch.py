"""Asks a host for updates of its engine, and makes sure that it can have a patch. Installs nothing.

Nobody has asked for a patch, so each wait is short. All functions raise `ObservationError` if the host is lost.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from shardwright.errors import PlanError
from shardwright.platforms.hosts.blueprint.model import Blueprint, PackageSource
from shardwright.platforms.hosts.changes.batch_limits import LOOK_SECONDS
from shardwright.platforms.hosts.changes.change_script import explain_failure
from shardwright.platforms.hosts.changes.patches import (
    Patch,
    Updates,
    asking_for,
    engine_packages,
    patch_changes,
    patchable_range,
)
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.ask_repository import ask_repository
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.host_questions import dpkg_bounds, script_text
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.neighbours import neighbour_units
from shardwright.platforms.hosts.state.running_instances import server_process
from shardwright.ports import Shell

CURRENT_MINUTES = 6 * 60
"""How long package lists count as current."""
INDEX_SECONDS = 30
"""For the key, and for the index, of `engine.repository`."""
UPDATES_SECONDS = 60
DOWNLOAD_SECONDS = 120
_LIBRARY = ("services.sh", "versions.sh", "dnf.sh", "offers.sh", "packages.sh", "patches.sh")
_LATE = "late"


def ask_updates(shell: Shell, host: HostInspection, *, refresh: bool, is_preview: bool) -> Updates:
    """What the host's package manager says. With `refresh`, no lists count as current."""
    blueprint, state = host.blueprint_and_state
    package = engine_packages(blueprint, state)[0]
    values = {
        "SW_INSTALLED": dict(state.packages)[package],
        "SW_BOUNDS": dpkg_bounds(patchable_range(blueprint, state)),
        "SW_MINUTES": str(0 if refresh else CURRENT_MINUTES),
        "SW_KEEPS": "" if is_preview else "yes",
    }
    script = _script(blueprint, values, (f"updates_{state.family}", package), UPDATES_SECONDS)
    lines = shell.read(host.spec, script, seconds=UPDATES_SECONDS + LOOK_SECONDS).lines
    rows = {kind: text for kind, _, text in (line.partition("\t") for line in lines)}
    stale = f"no answer within {UPDATES_SECONDS} s" if _LATE in rows else rows.get("stale", "").strip()
    return Updates(rows.get("coming", ""), rows.get("security", ""), stale)


def fetch_patch(shell: Shell, host: HostInspection, patch: Patch, *, is_preview: bool) -> tuple[Change, ...]:
    """The changes that install the patch. Unless this is a preview, the host has downloaded it before.

    Raises:
        PlanError: the host can't have the patch.
    """
    blueprint, state = host.blueprint_and_state
    source = blueprint.engine.source
    if not isinstance(source, PackageSource):
        return patch_changes(patch, blueprint, state)
    packages = engine_packages(blueprint, state)
    if others := _other_servers(shell, host):
        raise PlanError("distribution-service-running", f"{packages[0]} also serves {others}")
    is_held = any(package in state.held for package in packages)
    if is_held or not (patch.versions or patch.package_version):
        raise PlanError("package-held", f"a hold, pin or version lock keeps {packages[0]} as it is")
    if source.repository is not None:
        state = _with_offer(shell, host, patch)
    elif not is_preview:
        call = (f"download_{state.family}", patch.package_version, *packages)
        output = shell.read(
            host.spec, _script(blueprint, {}, call, DOWNLOAD_SECONDS), seconds=DOWNLOAD_SECONDS + LOOK_SECONDS
        )
        if "end" not in output.lines:
            failure = explain_failure(" ".join(output.errors) or f"no download within {DOWNLOAD_SECONDS} s", None)
            raise PlanError(failure.code, failure.seen)
    return patch_changes(patch, blueprint, state)


def _with_offer(shell: Shell, host: HostInspection, patch: Patch) -> HostState:
    blueprint, state = host.blueprint_and_state
    state = ask_repository(shell, host.spec, asking_for(patch, blueprint), state, index_seconds=INDEX_SECONDS)
    if state.repository is not None and state.repository.refusal:
        code, text, _ = state.repository.refusal
        raise PlanError(code, text)
    return state


def _other_servers(shell: Shell, host: HostInspection) -> str:
    """The servers of others that use the package, in words. It would restart them, or change what they start with."""
    blueprint, state = host.blueprint_and_state
    if units := neighbour_units(blueprint, state):
        return ", ".join(sorted(units))
    pids = [server_process(instance, state, blueprint.manager) for instance in blueprint.instances]
    call = ("other_servers", state.server, *(str(pid) for pid in pids if pid))
    lines = shell.read(host.spec, _script(blueprint, {}, call, UPDATES_SECONDS), seconds=LOOK_SECONDS).lines
    others = [line.partition("\t")[2] for line in lines if line.startswith("other\t")]
    return f"servers of another deployment (process {others[0]})" if others else ""


def _script(blueprint: Blueprint, values: dict[str, str], call: Sequence[str], seconds: int) -> str:
    """A script that calls a function of `patches.sh`. It prints ``end`` after a success, and `_LATE` after a time-out."""
    source = blueprint.engine.source
    assert isinstance(source, PackageSource)
    settings = [f"{name}={shlex.quote(value)}" for name, value in {"SW_SUITE": source.suite or "", **values}.items()]
    body = "\n".join((*settings, *map(script_text, _LIBRARY), shlex.join(call)))
    command = shlex.join(("timeout", "-k", "5", str(seconds), "sh", "-c", body))
    return f"{command} </dev/null\ncase $? in 0) echo end ;; 124 | 137) echo {_LATE} ;; esac\n"
