"""Writes the record of the shards' keys to the hosts. `gather.sh` reads it, so reading costs no round trip.

It lies beside the configurations, and not with the data: only root can write there, and it outlasts a lost data disk.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection

from shardwright.errors import ShardwrightError
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.paths import KEY_RECORD, HostPaths
from shardwright.ports import Shell
from shardwright.rendering import render
from shardwright.spec.model import ClusterSpec, HostSpec

SECONDS = 20.0


def write_key_record(spec: ClusterSpec, shell: Shell, hosts: Collection[str], text: str) -> list[str]:
    """Replace the record on the hosts with these names. Returns why that has failed, for each such host."""
    path = str(HostPaths.of(spec).config / KEY_RECORD)
    file = shlex.quote(path)
    script = f"{render('sh/durable.sh', {})}\n[ ! -d {file} ] && write_file {file} {shlex.quote(text)} || exit 1"

    def write(host: HostSpec) -> str:
        try:
            output = shell.change(host, script, seconds=SECONDS)
        except ShardwrightError as error:
            return error.message
        return "" if output.ok else f"{host.name}: {path}: {' '.join(output.errors)[-200:] or 'it is no file'}"

    return [failure for failure in run_parallel(write, [host for host in spec.hosts if host.name in hosts]) if failure]
