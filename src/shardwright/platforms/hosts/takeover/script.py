"""The shell that takes over one server, and the files that it leaves beside the server's configuration. Pure text.

`PORT.old-server` has the facts about the old server as shell variables. `PORT.give-back` is the way back. Both stay on
the host, so that neither an interrupted takeover nor the way back depends on the machine that began it.
"""

from __future__ import annotations

import base64
import shlex

from shardwright.model.takeover import OldFiles
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, Instance
from shardwright.platforms.hosts.changes.service_commands import data_pattern, log_pattern, start_seconds
from shardwright.platforms.hosts.state.host_questions import give_back_path, script_text
from shardwright.platforms.hosts.takeover.old_servers import OldServer
from shardwright.server.config_lines import values_of
from shardwright.spec.model import ServiceManager

SECONDS = 3600.0
"""Limit for a whole takeover: the last snapshot, the copy, and the start."""
STOP_SECONDS = 120
SLOWEST_DISK = 10 * 2**20
"""Bytes per second."""


def base_path(instance: Instance) -> str:
    """The path of the instance's files of a takeover, without their endings."""
    return instance.config.removesuffix(".conf")


def facts(old: OldServer, files: OldFiles) -> str:
    """The text of `PORT.old-server`. Later versions must read it: add variables, and never rename one."""
    values = {
        "old_pid": str(old.process.pid),
        "old_unit": old.unit,
        "old_other_units": " ".join(other.name for other in old.other_units),
        "old_config": files.config,
        "old_dir": files.directory,
        "old_rdb": files.snapshot,
        "old_aof_dir": files.aof_directory,
        "old_aof": files.aof_name,
        "old_nodes": files.nodes,
        "old_primary": files.primary,
        "stop_seconds": str(STOP_SECONDS + files.memory // SLOWEST_DISK),
    }
    names = " ".join(old.unit_names)
    return "\n".join((f"# units: {names}", *(f"{name}={shlex.quote(value)}" for name, value in values.items()), ""))


def library() -> str:
    """The shell functions that `call` needs, beside those of every batch."""
    return "\n".join(map(script_text, ("old_server.sh", "old_config.sh", "take_over.sh")))


def call(blueprint: Blueprint, instance: Instance, old_facts: str) -> tuple[str, tuple[str, ...]]:
    """Lines that describe our instance, and the words that take it over. Without `old_facts`, they only resume."""
    words = ("take_over", _encoded(old_facts), _encoded(way_back(blueprint, instance).content))
    return _our_side(blueprint, instance), words


def way_back(blueprint: Blueprint, instance: Instance) -> File:
    """`PORT.give-back`. It knows nothing of the old server, so every deploy can bring it up to date."""
    shared = map(script_text, ("other_users.sh", "old_server.sh", "old_config.sh"))
    parts = ("#!/bin/sh", script_text("give_back.sh"), _our_side(blueprint, instance), *shared, 'give_back "$@"', "")
    return File(give_back_path(instance), "\n".join(parts), "", "", "0700")


def _our_side(blueprint: Blueprint, instance: Instance) -> str:
    port, one = str(instance.endpoint.port), (instance,)
    configuration = next((file.content for file in blueprint.files if file.path == instance.config), "")
    values = {
        "base": base_path(instance),
        "port": port,
        "new_dir": instance.data,
        "new_user": blueprint.user.name if blueprint.user else "",
        "new_service": instance.service,
        "new_pidfile": instance.pidfile,
        "new_aof": values_of(configuration).get("appendonly", "no"),
        "guard": blueprint.guard,
    }
    if blueprint.manager is ServiceManager.SYSTEMD:
        listening = f"{instance.service}={instance.client_ports[0]:04X}"
        begin = ("start_systemd", str(start_seconds(blueprint)), data_pattern(one), listening)
        start = f'enable_systemd "$new_service" && {shlex.join(begin)}'
        stop = 'systemctl stop "$new_service"'
        disable = 'systemctl -q disable "$new_service"'
        resume = 'systemctl -q enable --now "$new_service"'
    else:
        start = shlex.join(("start_direct", blueprint.control, log_pattern(one), data_pattern(one), port))
        stop = shlex.join(("run_script", blueprint.control, "stop", port))
        disable = ":"
        resume = shlex.join(("run_script", blueprint.control, "start", port))
    variables = (f"{name}={shlex.quote(value)}" for name, value in values.items())
    functions = {"start_new": start, "stop_new": stop, "disable_new": disable, "resume_new": resume}
    return "\n".join((*variables, *(f"{name}() {{ {body}; }}" for name, body in functions.items())))


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
