"""The kinds of changes to a host, one class for each.

`changes` decides which ones are needed, and `change_script` turns them into a script.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from shardwright.platforms.hosts.blueprint.model import Directory, File, Instance, KernelSetting, Mount, NamedPath
from shardwright.platforms.hosts.changes.nodes_conf import CopyNodeLists, RestoreIdentity


@dataclass(frozen=True, slots=True)
class InstallPackages:
    """Install packages from the host's own repositories, preferably from `suite`.

    `versions` is a range; if it is empty, the range of the engine applies.
    `planned` is the version that dnf or apk has offered, and the module stream that it needs.
    """

    packages: tuple[str, ...]
    suite: str | None
    versions: str = ""
    planned: tuple[str, str] = field(default=("", ""), kw_only=True)


@dataclass(frozen=True, slots=True)
class InstallFromRepository(InstallPackages):
    """Install the engine from `engine.repository`. `words` are the first arguments of the shell function `fetch_engine`."""

    words: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class InstallNfsClient(InstallPackages):
    """Install the NFS client. If it is not `needed`, because only backups are on NFS, servers start without it."""

    needed: bool = True


@dataclass(frozen=True, slots=True)
class InstallBundle:
    """Install the engine from the archive on the control machine."""


@dataclass(frozen=True, slots=True)
class MaskUnit:
    """Mask a service of the distribution, which must never run next to ours."""

    unit: str


@dataclass(frozen=True, slots=True)
class RemovePolicy:
    """Remove the temporary policy-rc.d of a deploy that was killed while it installed packages."""


@dataclass(frozen=True, slots=True)
class CreateUser:
    """Create a system user and a group of the same name. Without `id`, the host chooses one."""

    name: str
    id: int | None = None


@dataclass(frozen=True, slots=True)
class TryModules:
    """Load the modules into an empty server that ends at once."""


@dataclass(frozen=True, slots=True)
class StartInstances:
    """Start servers. With systemd and OpenRC, also start them at every boot."""

    instances: tuple[Instance, ...]


@dataclass(frozen=True, slots=True)
class RestartInstances:
    """Restart running servers. Only the plan of the cluster asks for this. With `reload`, a sidecar keeps running."""

    instances: tuple[Instance, ...]
    reload: bool = False


@dataclass(frozen=True, slots=True)
class TakeOver:
    """Replace an old server by our service. Without `facts` about it, finish a takeover that was interrupted."""

    instance: Instance
    facts: str = ""


@dataclass(frozen=True, slots=True)
class EnableInstances:
    """Let servers start at boot that run now but are not enabled."""

    instances: tuple[Instance, ...]


@dataclass(frozen=True, slots=True)
class MarkInstances:
    """Mark servers as running if they were started without that mark. Without it, a crash looks like a normal stop."""

    instances: tuple[Instance, ...]


@dataclass(frozen=True, slots=True)
class AcceptMove:
    """Record in the marker files of data directories that they were moved to another NFS export, or away from one."""

    instances: tuple[Instance, ...]


@dataclass(frozen=True, slots=True)
class RetireFiles:
    """Move the data files that a server no longer writes to the directory `retired` beside them.

    With `moves_all`, all are moved, whatever its configuration says.
    """

    instance: Instance
    moves_all: bool = False


@dataclass(frozen=True, slots=True)
class RenameMark:
    """Write the host's new name into the mark of a data directory."""

    instance: Instance


@dataclass(frozen=True, slots=True)
class ReplaceUsers:
    """In an existing configuration, put the lines of `file` in place of those of the same users."""

    file: File


@dataclass(frozen=True, slots=True)
class Relabel:
    """Give files and directories the SELinux labels that the host's policy names for their paths."""

    paths: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ReloadManager:
    """Let systemd read its unit files again."""


@dataclass(frozen=True, slots=True)
class Remove:
    """Remove something that a deploy created. `words` are the shell function to call and its arguments."""

    words: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Seed:
    """Call a function of `seed.sh`, which prepares a server for a snapshot.

    `size`: the bytes that it reads. `foreseen`: it changes nothing that an inspection of the host would find.
    """

    words: tuple[str, ...]
    size: int = 0
    foreseen: bool = False


@dataclass(frozen=True, slots=True)
class FirewallChange:
    """Call a function of `firewall.sh`. `name`, `wanted` and `found` are for the drift report; `rules` counts them."""

    words: tuple[str, ...]
    name: str
    wanted: str
    found: str
    rules: int = 0


Action = (
    InstallPackages
    | InstallBundle
    | MaskUnit
    | RemovePolicy
    | CreateUser
    | TryModules
    | StartInstances
    | RestartInstances
    | TakeOver
    | RestoreIdentity
    | CopyNodeLists
    | EnableInstances
    | MarkInstances
    | AcceptMove
    | RenameMark
    | RetireFiles
    | ReplaceUsers
    | Relabel
    | ReloadManager
    | Remove
    | Seed
    | FirewallChange
    | Directory
    | File
    | Mount
    | NamedPath
    | KernelSetting
)
