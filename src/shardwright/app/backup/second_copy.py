"""The options `--copy-to` and `--via` of a backup: a second copy of the set, made by this machine or by a host.

Through a host, this machine needs neither restic, rclone, their credentials, nor the host's NFS mount.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from shardwright.backups.control import programs
from shardwright.backups.control.backup_directory import checksum
from shardwright.backups.control.remote_stores import LOCK_SECONDS, copy_commands, remote_store, unlock_command
from shardwright.backups.manifest import MANIFEST, SIGNATURE
from shardwright.errors import ApplyError, PlanError
from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet
from shardwright.model.backup_place import HOSTS, read_remote, secrets_in
from shardwright.platforms.hosts.control.connections import Connections
from shardwright.platforms.hosts.control.send_set import archive, send_set
from shardwright.spec.model import ClusterSpec, HostSpec
from shardwright.spec.model.mounts import mount_of
from shardwright.whole_files import exists

_CONNECTION_STRING = re.compile(r"rclone::?[^:]*,")


@dataclass(frozen=True, slots=True)
class Destination:
    """Where a copy goes.

    Attributes:
        place: see `read_remote`; or a directory that `storage` declares for backups.
        host: the host that makes the copy; None: this machine.
        program: restic or rclone; empty for a directory.
    """

    place: str
    host: HostSpec | None
    program: str

    def __str__(self) -> str:
        what = f"copy with {self.program}" if self.program else f"copy to {self.place}"  # a remote may show a password
        return f"{what} on {self.host.name}" if self.host else what


@dataclass(frozen=True, slots=True)
class Retention:
    """Which sets stay in a directory of a host: the newest `count` (None: all), and those with the `spared` names.

    Only sets with one of the `owners`, each an `Owner.digest`, are counted and deleted.
    """

    count: int | None
    spared: Sequence[str]
    owners: Sequence[str]


def read_destination(spec: ClusterSpec, place: str, via: str) -> Destination | None:
    """Check the options; None if there is no copy. Contacts no host: one that is down must not prevent the backup.

    Raises:
        PlanError: ``backup-remote-unknown``, ``backup-program-missing``.
    """
    if place.startswith(f"{HOSTS}:"):
        hint = f"write --to {place}  or  --copy-to {read_remote(place).address} --via HOST"
        raise PlanError("backup-remote-unknown", f"--copy-to takes no place that begins with {HOSTS}:", hint=hint)
    if not via:
        if not place:
            return None
        programs.require(program := read_remote(place).program)
        return Destination(place, None, program)
    hosts = {host.name: host for host in spec.server_hosts}
    if via not in hosts:
        hint = f"one of: {', '.join(hosts)}" if hosts else "leave out --via: the servers are pods"
        raise PlanError("backup-remote-unknown", f"cluster.yml has no host {via!r} to make the copy", hint=hint)
    if _CONNECTION_STRING.match(place) or any(secrets_in(place)):
        text = f"--copy-to has a password or parameters, which all users of {via} would see among its processes"
        hint = f"keep them in /etc/default/shardwright-backup-{spec.name} there, or in the configuration of rclone"
        raise PlanError("backup-remote-unknown", text, hint=hint)
    if not place.startswith("/"):
        return Destination(place, hosts[via], read_remote(place).program)
    if (path := str(PurePosixPath(place))) not in spec.backups:
        hint = f"add  storage: [{{use: backup, path: {path}}}]  to cluster.yml, and deploy"
        raise PlanError("backup-remote-unknown", f"{path} is not a directory for backups on the hosts", hint=hint)
    return Destination(path, hosts[via], "")


def copy_backup(
    spec: ClusterSpec,
    folder: Path,
    backup: BackupSet,
    to: Destination,
    keep: Retention,
    context: RunContext,
    connections: Connections,
) -> None:
    """Copy a complete set.

    Raises:
        ShardwrightError: see `programs.run` and `send_set`.
    """
    if to.host is None:
        remote_store(read_remote(to.place), progress=context.progress).upload(folder)
    else:
        _through_host(spec, folder, backup, to, keep, context, connections)


def _through_host(
    spec: ClusterSpec,
    folder: Path,
    backup: BackupSet,
    to: Destination,
    keep: Retention,
    context: RunContext,
    connections: Connections,
) -> None:
    assert to.host is not None
    sums = {shard.file: shard.sha256 for shard in backup.shards} | dict(backup.files)
    try:
        for name in (SIGNATURE, MANIFEST) if exists(folder / SIGNATURE) else (MANIFEST,):
            sums[name] = checksum(folder / name)
    except OSError as error:
        text = f"{folder} can't be read for its copy: {error.strerror}"
        raise ApplyError("backup-not-copied", text, hint="check the disk of that folder, and back up again") from error
    seconds = programs.limit(backup.size)
    commands = copy_commands(read_remote(to.place), PurePosixPath(), folder.name) if to.program else ()
    lines = map(shlex.join, commands)
    mount = mount_of(to.place, spec.mounts)
    variables = {
        "SW_CLUSTER": spec.name,
        "SW_NAME": folder.name,
        "SW_SUMS": "\n".join(f"{value}  {name}" for name, value in sums.items()),
        "SW_KIB": str(backup.size // 1024 + 1),
        "SW_DIRECTORY": "" if to.program else to.place,
        "SW_MOUNT": mount.target if mount else "",
        "SW_KEEP": str(keep.count or ""),
        "SW_SPARED": "/".join(keep.spared),
        "SW_OWNERS": "|".join(keep.owners),
        "SW_PROGRAM": to.program,
        "SW_COMMANDS": "\n".join(f"limited {seconds:.0f} {to.program} {line}" for line in lines),
        "SW_UNLOCK": shlex.join(unlock_command(read_remote(to.place))) if to.program == "restic" else "",
        "SW_LOCK_SECONDS": f"{LOCK_SECONDS:.0f}",
    }
    limit = BandwidthLimit(context.clock, context.bytes_per_second)
    data = limit.paced(archive(folder / name for name in sums), str(to), context.progress)
    send_set(to.host, connections, variables, data, seconds * (len(commands) + 1) + LOCK_SECONDS)
