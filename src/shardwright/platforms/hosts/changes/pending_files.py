"""Applies `server.pending_settings` to the changes of a host. Pure.

`plan.changes` says what a host has in the end, which previews show. This says how much of it may be written now.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from shardwright.engines import VersionRange, engine_of
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, Instance
from shardwright.platforms.hosts.changes.actions import ReplaceUsers
from shardwright.platforms.hosts.changes.plan import Change, Interim, Stage, awaits_program, file_changes
from shardwright.platforms.hosts.changes.plan import changes as all_changes
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.takeover.old_servers import awaiting_takeover
from shardwright.server.config_lines import values_of
from shardwright.server.pending_settings import (
    BUS_ENCRYPTION,
    VETTED,
    FileChange,
    assumed_file,
    eviction_limit,
    has_switch,
)
from shardwright.server.restore_access import PREFIX
from shardwright.server.users import UserLines


def without_pending(
    changes: Iterable[Change], blueprint: Blueprint, state: HostState, taken: Collection[str] | None = ()
) -> tuple[Change, ...]:
    """These changes, with the old lines in place of pending settings. For `taken`, see `FileChange.text`."""
    due: list[Change] = []
    for change in changes:
        file = change.action
        if isinstance(file, File) and (edit := _edit_of(file, blueprint, state)):
            due += file_changes((replace(file, content=edit.text(taken)),), state)
        else:
            due.append(change)
    return tuple(due)


def without_untried(changes: Sequence[Change], blueprint: Blueprint, state: HostState) -> Sequence[Change]:
    """The last changes of a deploy. If it has not restarted the servers for their new engine, some settings still wait."""
    return without_pending(changes, blueprint, state, (VETTED,)) if awaits_program(blueprint, state) else changes


def of_server_files(changes: Iterable[Change], blueprint: Blueprint) -> list[Change]:
    """Those of the changes that write the configuration of a server."""
    paths = {server.config for server in blueprint.servers}
    return [change for change in changes if isinstance(change.action, File) and change.action.path in paths]


def user_changes(blueprint: Blueprint, state: HostState, lines: UserLines) -> list[Change]:
    """See `Site.accept_logins`. The host edits its files, because their secrets never leave it."""
    processes = {one.config: one.process for one in blueprint.instances if state.path(one.config).kind == "file"}
    edits = []
    for change in all_changes(blueprint, state).of(Stage.FILES):
        file = change.action
        if isinstance(file, File) and (users := lines.get(processes.get(file.path, ""))):
            action = ReplaceUsers(replace(file, content="\n".join(users) + "\n"))
            edits.append(Change(Interim.LOGINS, f"let {file.path} accept the new login", action))
    return edits


def switches_servers(blueprint: Blueprint, state: HostState) -> bool:
    """Whether `has_switch` holds for the file of a running server."""
    edits = (_edit_of(file, blueprint, state) for file in blueprint.files)
    return any(edit is not None and edit.running and has_switch(edit.before, edit.wanted) for edit in edits)


def awaiting_bus(changes: Sequence[Change], blueprint: Blueprint, state: HostState) -> list[Change]:
    """Those of the changes that must wait until the running servers turn the encryption of their bus on or off.

    These are the existing files of all servers, and the guard, which asks their peers in the same way.
    """
    if not changes:
        return []
    paths = {file.path for file in blueprint.files if _switches_bus(_edit_of(file, blueprint, state))}
    if paths:
        paths.add(blueprint.guard)
    return [change for change in changes if isinstance(change.action, File) and change.action.path in paths]


def runs_with_old_bus(blueprint: Blueprint, state: HostState) -> bool:
    """Whether the file of a running server is to turn the encryption of its bus on or off."""
    edits = (_edit_of(file, blueprint, state) for file in blueprint.files)
    return any(edit is not None and edit.running and _switches_bus(edit) for edit in edits)


def _switches_bus(edit: FileChange | None) -> bool:
    if edit is None or not edit.before:
        return False
    return values_of(edit.before).get(BUS_ENCRYPTION) != values_of(edit.wanted).get(BUS_ENCRYPTION)


def _edit_of(file: File, blueprint: Blueprint, state: HostState) -> FileChange | None:
    """None unless the file is the configuration of a server that already uses it for clients."""
    server = next((one for one in blueprint.servers if one.config == file.path), None)
    if server is None or server in awaiting_takeover(blueprint, state):
        return None
    # A rebuild has checked its backup against the new settings.
    if state.restoring or f"\nrequirepass {PREFIX}" in file.content:
        return None
    engine = engine_of(blueprint.engine.product)
    version = state.installed_version(engine.product) or VersionRange.parse(blueprint.engine.versions)
    before = state.config_of(server.name)
    if not before and (limit := _former_limit(server, blueprint, state)) is not None:
        # A removal retires the files of a cache. So a snapshot that it has left is the data.
        data = state.data_of(server.name)
        had_snapshots = _is_removed(server, state) and bool(data.rdb) and not data.aof_manifest
        before = assumed_file(file.content, limit, had_snapshots=had_snapshots)
    return FileChange(before, file.content, engine, version, is_running(server, state, blueprint.manager))


def _is_removed(server: Instance, state: HostState) -> bool:
    """Whether a removal has deleted the file of this server, and has left its data."""
    # A removal deletes the guard's note of this server, too. With that note, an earlier removal's limit may be outdated.
    return server.endpoint.port not in state.adopted and server.name in dict(state.eviction_limits)


def _former_limit(server: Instance, blueprint: Blueprint, state: HostState) -> int | None:
    """The `eviction_limit` of a server whose file is gone; None if it has no data that could be evicted."""
    if _is_removed(server, state):
        return dict(state.eviction_limits)[server.name]
    if not state.data_of(server.name).held:
        return None
    if server.endpoint.port in state.adopted:
        for neighbour in blueprint.servers:
            if text := state.config_of(neighbour.name):
                return eviction_limit(text)
    return 0  # any limit may be a lower one
