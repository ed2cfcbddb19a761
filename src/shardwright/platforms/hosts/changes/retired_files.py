"""Changes that move data files out of the way once their server no longer writes them. Pure.

A server leaves its files when persistence is turned off. Only its configuration shows that they are old. Without that
configuration they would pass for its data, and bring back keys that clients have deleted. So they are moved first.

This module only finds the servers that may have such files. Except for a spare and before a restart, the script
decides on the host, by the guard's rule.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.changes.actions import RetireFiles
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import has_left, is_running
from shardwright.platforms.hosts.takeover.old_servers import awaiting_takeover, interrupted
from shardwright.server.appendonly import SWITCHING, appendonly_of, saves_nothing


def before_removal(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, RetireFiles]]:
    """For servers that are stopped by then, and lose their configuration."""
    for server in _own_servers(blueprint, state):
        data, config = state.data_of(server.name), state.config_of(server.name)
        may_ignore_aof = appendonly_of(config) == "no" or SWITCHING in config
        # A running server may write a snapshot as it ends, but not one that saves nothing.
        if (data.aof_manifest and may_ignore_aof) or (data.rdb and saves_nothing(config)):
            yield _change(server)


def before_start(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, RetireFiles]]:
    """For stopped servers that saved nothing, and get persistence. A running one may have got it live."""
    wanted = {file.path: file.content for file in blueprint.files}
    for server in _own_servers(blueprint, state):
        data = state.data_of(server.name)
        if not (data.aof_manifest or data.rdb) or is_running(server, state, blueprint.manager):
            continue
        if saves_nothing(state.config_of(server.name)) and not saves_nothing(wanted.get(server.config, "")):
            yield _change(server)


def before_restart(
    blueprint: Blueprint, state: HostState, seats: Collection[Seat]
) -> Iterator[tuple[str, RetireFiles]]:
    """For those of `seats` that shall save nothing. They already run that way, but their files may not say so yet."""
    wanted = {file.path: file.content for file in blueprint.files}
    for server in _own_servers(blueprint, state):
        if server.spoken_to in seats and saves_nothing(wanted.get(server.config, "")):
            yield _change(server, moves_all=True)


def after_proof(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, RetireFiles]]:
    """For servers that save nothing, as `cluster.yml` says, and still have data files, whoever has written them."""
    wanted = {file.path: file.content for file in blueprint.files}
    for server in _own_servers(blueprint, state):
        data = state.data_of(server.name)
        if not (data.aof_manifest or data.rdb):
            continue
        # The files of a member that is down may be the only copy of its keys.
        if not is_running(server, state, blueprint.manager) and not has_left(server, state):
            continue
        if saves_nothing(state.config_of(server.name)) and saves_nothing(wanted.get(server.config, "")):
            yield _change(server)


def of_spare(server: Instance) -> tuple[str, RetireFiles]:
    """For a stopped spare that gets another `appendonly`. It has no keys, but the file that it would load then may."""
    return _change(server, moves_all=True)


def _own_servers(blueprint: Blueprint, state: HostState) -> Iterator[Instance]:
    """A takeover and a restore bring files that are meant to be loaded."""
    arriving = (*awaiting_takeover(blueprint, state), *interrupted(blueprint, state))
    for server in blueprint.servers:
        if server not in arriving and server.name not in state.restoring:
            yield server


def _change(server: Instance, *, moves_all: bool = False) -> tuple[str, RetireFiles]:
    text = f"move the data files that {server.name} no longer writes to {server.data}/retired"
    return text, RetireFiles(server, moves_all)
