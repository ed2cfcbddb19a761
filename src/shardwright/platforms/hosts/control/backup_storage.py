"""`BackupStorage`: the backups on storage that the spec mounts on the hosts. See `scripts/backup_storage.sh`.

Reading changes nothing, and also works on bare hosts. What can't be seen is an error, and never an empty list: a run
would take that for the absence of backups.
"""

from __future__ import annotations

import posixpath
import re
import shlex
import time
from base64 import b64decode
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial

from shardwright.errors import ApplyError, ObservationError
from shardwright.model.backup_place import cluster_of
from shardwright.model.script_output import Output
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.connections import Connections
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.shared_backup import ABSENT, TIMED_OUT, UNREADABLE
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.storage.nfs_exports import export_hint
from shardwright.spec.model import ClusterSpec, HostSpec
from shardwright.spec.model.mounts import NFS_OPTIONS, MountSpec

SECONDS = 60
"""Limit of one call on a host."""
SEARCH_SECONDS = 100
"""After so long, no further host is tried. If the file server is down, each of them would wait in vain."""
PART = 1 << 23
"""Bytes of a file in one call. They come as text, which is all that the connections of Ansible carry."""
_ENDED = "ended "
_FILE = re.compile(r"-\S+ (?P<size>\d+) \./(?P<name>[^/]+)")
_Sizes = dict[str, dict[str, int]]


@dataclass(frozen=True, slots=True)
class BackupStorage:
    """One mount of the spec: see `HostFolders`. `logins` provides the connections for one call."""

    spec: ClusterSpec
    mount: MountSpec
    logins: Callable[[], AbstractContextManager[Connections]]
    _holders: dict[str, list[HostSpec]] = field(default_factory=dict)
    """By the path of each folder and file that was listed, the hosts that have it."""

    def sizes(self, folder: str) -> _Sizes:
        """See `HostFolders.sizes`."""
        if self.mount.is_nfs and "{host}" not in self.mount.source:
            listings = [self._on_first_host(partial(self._list, folder))]
        else:
            listings = self._list_on_each_host(folder)
        sizes: _Sizes = {}
        holders: dict[str, list[HostSpec]] = {}
        for host, listing in listings:
            for name, files in (listing or {}).items():
                known = sizes.setdefault(name, {})
                holders.setdefault(posixpath.join(folder, name), []).append(host)
                for file, size in files.items():
                    known.setdefault(file, size)
                    holders.setdefault(posixpath.join(folder, name, file), []).append(host)
        self._holders.update(holders)
        # The storage was seen. A deploy makes the directory for backups in it, but any other path is a mistake.
        if all(listing is None for _, listing in listings) and folder not in self.spec.backups:
            raise self._unreadable(listings[0][0], folder, "there is no such directory")
        return sizes

    def _list_on_each_host(self, folder: str) -> list[tuple[HostSpec, _Sizes | None]]:
        """Each host has storage of its own, and any of them may have the newest backup."""

        def listing(host: HostSpec) -> tuple[HostSpec, _Sizes | None] | ObservationError:
            try:
                return self._list(folder, host)
            except ObservationError as error:
                return error

        results = run_parallel(listing, self.spec.server_hosts)
        listings = [result for result in results if not isinstance(result, ObservationError)]
        errors = [result for result in results if isinstance(result, ObservationError)]
        has_named_set = cluster_of(posixpath.basename(folder)) and any(found for _, found in listings)
        if errors and not has_named_set:
            raise errors[0]
        return listings

    def _list(self, folder: str, host: HostSpec) -> tuple[HostSpec, _Sizes | None]:
        """The host, and what it has in the folder; None if its storage has no such folder."""
        code, output = self._run(host, folder, "on_any_mount", "list_sets")
        if code == ABSENT:
            return host, None
        if code:
            error = self._unreadable(host, folder, _reason(code, output))
            if self.mount.is_nfs:
                # With a standing order, this is the first mount of a deploy, and so the one that is refused.
                remedy = export_hint(self.spec, self.mount, host.name)
                raise error.amended(hint=f"{error.hint}. If the mount is refused: {remedy}")
            raise error
        sizes: _Sizes = {"": {}}
        files = sizes[""]
        for line in output.lines:
            kind, _, rest = line.partition(" ")
            if kind == "in":
                files = sizes.setdefault(rest, {})
            elif kind == "closed":
                name, _, words = rest.partition("/")
                if cluster_of(name):  # not lost+found, or a folder of somebody else
                    raise self._unreadable(host, f"{folder}/{name}", words)
            elif file := _FILE.fullmatch(line):
                files[file["name"]] = int(file["size"])
        return host, sizes

    def is_empty(self, host: HostSpec, folder: str) -> bool:
        """Whether the host has seen that the folder is missing, or has no entries but hidden ones."""
        code, output = self._run(host, folder, "on_any_mount", "as_owner", "entries")
        return code == ABSENT or (code == 0 and not any(output.lines[:-1]))

    def read(self, path: str, size: int, length: int) -> Iterator[bytes]:
        """See `HostFolders.read`."""
        with self.logins() as connections:
            logged_in = replace(self, logins=lambda: nullcontext(connections))
            for start in range(0, length, PART):
                yield logged_in._read_part(path, size, start, min(PART, length - start))

    def _read_part(self, path: str, size: int, start: int, length: int) -> bytes:
        host = self._holders[path][0]
        folder, file = posixpath.split(path)
        code, output = self._run(host, folder, "on_any_mount", "print_part", file, *map(str, (size, start, length)))
        if code:
            raise self._unreadable(host, path, _reason(code, output))
        part = b""
        with suppress(ValueError):  # it is too short then
            part = b64decode("".join(output.lines[:-1]))
        if len(part) != length:
            why = " ".join(output.errors)[-400:] or f"it ended after {start + len(part):,} of {size:,} bytes"
            raise self._unreadable(host, path, why)
        return part

    def writer(self, folder: str) -> HostSpec:
        """Return the first host that has the storage mounted, and can write into the folder.

        Raises:
            ObservationError: ``backups-unreadable``.
        """

        def checked(host: HostSpec) -> HostSpec:
            code, output = self._run(host, folder, "on_mount", "as_owner", "is_writable")
            if code:
                text = f"{subject(host)} can't write backups to {folder}: {_reason(code, output)}"
                hint = f"a deploy mounts and prepares it; see it on that host: findmnt -T {folder}"
                raise ObservationError(UNREADABLE, text, hint=hint)
            return host

        return self._on_first_host(checked)

    def require_writable(self, folder: str) -> None:
        """See `HostFolders.require_writable`."""
        self.writer(folder)

    def write(self, path: str, text: str) -> None:
        """See `HostFolders.write`."""
        folder, file = posixpath.split(path)
        self._change(self.writer(folder), folder, "write_record", file, text)

    def delete(self, folder: str, files: Sequence[str]) -> None:
        """See `HostFolders.delete`."""
        for host in self._holders[folder]:
            self._change(host, folder, "delete_files", *files)

    def _change(self, host: HostSpec, folder: str, *words: str) -> None:
        code, output = self._run(host, folder, "on_mount", "as_owner", *words, changes=True)
        if code:
            text = f"{subject(host)} can't change {folder}: {_reason(code, output)}"
            raise ApplyError("backup-not-written", text, hint=f"see it on that host: findmnt -T {folder}")

    def _on_first_host[Result](self, work: Callable[[HostSpec], Result]) -> Result:
        """The result on the first host where `work` succeeds. Otherwise, raises the error of the first host."""
        errors = []
        deadline = time.monotonic() + SEARCH_SECONDS
        for host in self.spec.server_hosts:
            try:
                return work(host)
            except ObservationError as error:
                errors.append(error)
            if time.monotonic() > deadline:
                break
        raise errors[0]

    def _run(self, host: HostSpec, folder: str, *words: str, changes: bool = False) -> tuple[int, Output]:
        """Return the exit code of a call of the script, and its output."""
        script = f'{self._script(host, folder, words)}\necho "{_ENDED}$?"'
        try:
            with self.logins() as connections:
                shell = HostShell(connections)
                output = (shell.change if changes else shell.read)(host, script, seconds=2 * SECONDS)
        except ObservationError as error:
            text = f"the backups in {folder} are out of reach: {error.message}"
            raise ObservationError(UNREADABLE, text, hint=error.hint) from error
        last = output.lines[-1] if output.lines else ""
        return int(last.removeprefix(_ENDED)) if last.startswith(_ENDED) else 1, output

    def _script(self, host: HostSpec, folder: str, words: Sequence[str]) -> str:
        """`words`: the function that finds the mount, the one that gets the folder, and its other arguments."""
        mount = self.mount
        defaults = NFS_OPTIONS if mount.is_nfs else "defaults"
        variables = (
            f"source={self.mount.source_of(host.name)}",
            f"fstype={mount.fstype}",
            f"options={','.join(mount.options) or defaults}",
            f"target={mount.target}",
            f"seconds={SECONDS}",
        )
        library = "".join(map(script_text, ("other_users.sh", "shared_backup.sh", "backup_storage.sh")))
        call = shlex.join((*words[:2], posixpath.relpath(folder, mount.target), *words[2:]))
        return (
            f'export {shlex.join(variables)}\nlibrary={shlex.quote(library)}\neval "$library"\n'
            f'timeout -s KILL "$seconds" sh -c "$shared_call" sh "$library" {call} </dev/null'
        )

    def _unreadable(self, host: HostSpec, path: str, why: str) -> ObservationError:
        hint = f"see that {self.mount.source_of(host.name)} has this path, and that {host.name} may mount it; then run again"
        return ObservationError(UNREADABLE, f"{subject(host)} can't read {path}: {why}", hint=hint)


def _reason(code: int, output: Output) -> str:
    if code in TIMED_OUT:
        return f"no answer within {SECONDS} s"
    if code == ABSENT:
        return "there is no such directory"
    return " ".join(output.errors)[-400:] or f"exit code {code}"
