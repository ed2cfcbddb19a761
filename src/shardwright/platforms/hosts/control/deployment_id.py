"""Writes the ID of a proved deployment into its data directories. See `state.marks`."""

from __future__ import annotations

import shlex
import uuid
from collections.abc import Sequence

from shardwright.errors import ShardwrightError
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.changes.change_script import marks_library
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.marks import deployments
from shardwright.ports import Shell

SECONDS = 120.0


def write_deployment_id(hosts: Sequence[HostInspection], shell: Shell) -> list[str]:
    """Give all directories the ID that most have, or a new one. Returns why that has failed, for each such host."""
    seen = [host.blueprint_and_state for host in hosts]
    of_any = (state.saved_in(server.data).deployment for blueprint, state in seen for server in blueprint.servers)
    deployment = next(filter(None, (*deployments(seen), *of_any)), uuid.uuid4().hex)

    def write(host: HostInspection) -> str:
        blueprint, state = host.blueprint_and_state
        directories = [one.data for one in blueprint.servers if state.saved_in(one.data).deployment != deployment]
        if not directories:
            return ""
        script = f"{marks_library(blueprint)}\n{shlex.join(('mark_deployment', deployment, *directories))}"
        try:
            output = shell.change(host.spec, script, seconds=SECONDS)
        except ShardwrightError as error:
            return error.message
        return "" if output.ok else f"{host.spec.name}: {' '.join(output.errors)[-200:]}"

    return [failure for failure in run_parallel(write, hosts) if failure]
