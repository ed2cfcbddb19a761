"""Creates the directories of new volumes over ssh, on the NFS server or on the nodes.

It never creates the directory of a volume that is already claimed. If that is gone, its disk is probably not mounted, and
the server would start empty.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from shlex import join

from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.nodes.prepare_nodes import LOOK_SECONDS, on_each, script_error
from shardwright.platforms.kubernetes.nodes import library
from shardwright.platforms.kubernetes.pod_names import wanted_members
from shardwright.platforms.kubernetes.static_volumes import StaticVolume, static_volumes
from shardwright.ports import Shell
from shardwright.spec.model import ClusterSpec, HostSpec

Directories = Mapping[HostSpec, Sequence[StaticVolume]]


def missing_directories(api: Api, spec: ClusterSpec) -> Directories:
    """The volumes that do not exist yet or have no claim, by the machine that has their directories."""
    reached = [(one.host, one) for one in static_volumes(spec, wanted_members(spec)) if one.host is not None]
    found = api.run_parallel(lambda name: api.get("PersistentVolume", name), [one.name for _, one in reached])
    missing: dict[HostSpec, list[StaticVolume]] = {}
    for (host, volume), existing in zip(reached, found, strict=True):
        if existing is None or "claimRef" not in existing["spec"]:
            missing.setdefault(host, []).append(volume)
    return missing


def has_data(spec: ClusterSpec, host: HostSpec, shell: Shell) -> bool:
    """Whether a directory of the volumes has files on this machine.

    Raises:
        ShardwrightError: ssh failed.
    """
    directories = join(one.directory for one in static_volumes(spec, wanted_members(spec)))
    script = f'for directory in {directories}; do [ -z "$(ls -A "$directory" 2>/dev/null)" ] || echo used; done'
    output = shell.read(host, script, seconds=LOOK_SECONDS)
    if not output.ok:
        raise script_error(host, output)
    return "used" in output.lines


def make_directories(directories: Directories, shell: Shell) -> tuple[str, ...]:
    """Create the directories for the user of the pods, with mode 0770. Returns the changes as text.

    Raises:
        ShardwrightError: ``volume-directory-failed``, ``volume-directory-used``; or ssh failed.
    """

    def make(host: HostSpec) -> list[str]:
        calls = [join(["make_directory", one.directory, one.pod, one.owner]) for one in directories[host]]
        output = shell.change(host, "\n".join([library(None), *calls]), seconds=LOOK_SECONDS)
        if not output.ok:
            raise script_error(host, output)
        rows = (line.partition("\t") for line in output.lines)
        return [f"{host.name}: create the directory {path}" for word, _, path in rows if word == "made"]

    return tuple(text for texts in on_each([*directories], make) for text in texts)
