"""`KeptFiles`: fetches the files that a member keeps aside, from its host or pod, and loads them on this machine.

They come in pieces, as the output of short scripts. That needs no other way to the member than a deploy has.
"""

from __future__ import annotations

import binascii
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from shardwright.app.imports.program import tried_in_vain
from shardwright.app.session import Session
from shardwright.app.site import MOST_OUTPUT, DataShell
from shardwright.backups.control.snapshot_server import OTHER_SERVER, SEAT, UnloadableSnapshot, loaded_snapshot
from shardwright.engines.listpack_fault import loading_hint
from shardwright.errors import PlanError
from shardwright.imports.control.rdb_files import unreadable
from shardwright.imports.control.source import Source
from shardwright.model.kept_set import KeptSet
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.server_modules import Module
from shardwright.model.wording import listed
from shardwright.rendering import render
from shardwright.server.commands import BEYOND_KEYS
from shardwright.server.replies import printable

PIECE_BYTES = MOST_OUTPUT // 2
_SNAPSHOT = "dump.rdb"
_UNRECEIVED = re.compile(r"unreceived (\d{1,18})")
_FILE = re.compile(r"file (\d+) (dump\.rdb|appendonly\.aof|appendonlydir/appendonly\.aof[\w.]*)")


class KeptFiles:
    """One set of files aside. Its methods raise ``import-file-unreadable``, or the errors of a login.

    Attributes:
        name: as the user wrote it.
        sizes: the bytes of each file that a server would load.
        directory: where they are on their server.
        imported: what `note_import` has noted; empty if no import has ended.
        unreceived: at most so many bytes of writes at their end have not reached the new primary; 0 if unknown.
    """

    def __init__(self, kept: KeptSet, shell: DataShell) -> None:
        self.name, self._shell, self.directory = str(kept), shell, f"{shell.data}/aside/{kept.time}"
        self.sizes: dict[str, int] = {}
        self.imported, self.unreceived = "", 0
        for line in self._run("list"):
            if file := _FILE.fullmatch(line):
                self.sizes[file[2]] = int(file[1])
            elif line.startswith("imported "):
                self.imported = line.removeprefix("imported ")
            elif note := _UNRECEIVED.fullmatch(line):
                self.unreceived = int(note[1])
        if not self.sizes:
            raise self._unreadable("it has no data files")

    def fetch(self, directory: Path, on_progress: Callable[[int], object]) -> None:
        """Copy the files into an empty directory. `on_progress` gets the bytes so far."""
        fetched = 0
        for name, size in self.sizes.items():
            try:
                (directory / name).parent.mkdir(exist_ok=True)
                with (directory / name).open("wb") as copy:
                    content_end = 0
                    for start in range(0, size, PIECE_BYTES):
                        piece = self._piece(name, start)
                        fetched += copy.write(piece)
                        on_progress(fetched)
                        if content := piece.rstrip(b"\0"):
                            content_end = start + len(content)
                    if name.endswith(".incr.aof"):  # a power cut leaves zeros behind the last write
                        copy.truncate(content_end)
            except OSError as error:
                text = f"{self.name} can't be copied to {directory}: {error.strerror}"
                raise unreadable(text, "name a directory with more room in $TMPDIR") from error

    @contextmanager
    def loaded(
        self, directory: Path, program: Path, modules: Sequence[Module], lacking: PlanError | None = None
    ) -> Iterator[Source]:
        """Provide a throw-away server with the files that `fetch` has copied. For `lacking`, see `LoadableFile`."""
        settings = {
            "dir": str(directory),
            "dbfilename": _SNAPSHOT,
            "appendonly": "no" if _SNAPSHOT in self.sizes else "yes",
            "auto-aof-rewrite-percentage": "0",
            "sanitize-dump-payload": "yes",
            "replica-read-only": "no",  # see `drop_other_keys`
            # A server runs any command of an append-only file, and the servers' user can write that file.
            **{f"rename-command {name}": "" for name in BEYOND_KEYS},
        }
        if lacking is not None:  # a server would otherwise skip a command whose options it does not know
            settings |= {"rdb-version-check": "relaxed", "propagation-error-behavior": "panic"}
        largest = max(self.sizes, key=self.sizes.__getitem__)  # it sets the time limit
        try:
            with loaded_snapshot(program, directory / largest, modules, settings) as reader:
                yield Source(self.name, reader, SEAT)
        except UnloadableSnapshot as error:
            if lacking is not None:
                raise tried_in_vain(lacking, error.reason) from error
            text = f"{self.name} can't be loaded; the engine on this machine says: {error.reason}"
            hint = f"if it is damaged, repair a copy of {self.directory}. Or name its engine: --data server=FILE"
            raise unreadable(text, loading_hint(error.reason, hint, OTHER_SERVER)) from error

    def note_import(self, how: str) -> None:
        """Note beside the files that their import has ended."""
        self._run("imported", how, changes=True)

    def _piece(self, name: str, start: int) -> bytes:
        wanted = min(PIECE_BYTES, self.sizes[name] - start)
        lines = self._run("read", name, str(PIECE_BYTES), str(start // PIECE_BYTES))
        try:
            piece = binascii.a2b_base64("".join(lines), strict_mode=True)
        except ValueError:
            piece = b""
        if len(piece) < wanted:
            raise self._unreadable(f"{len(piece):,} bytes of {name} have arrived at {start:,}, wanted {wanted:,}")
        return piece[:wanted]  # its server may still append to it

    def _run(self, *words: str, changes: bool = False) -> Sequence[str]:
        command = ("sh", "-c", render("sh/kept_files.sh", {}), "sh", self.directory, *words)
        lines = self._shell.run(command, changes=changes)
        if lines and lines[-1] == "done":
            return lines[:-1]
        # The last line of a piece is users' data.
        is_data = len(lines) > 2 and words[0] == "read"
        raise self._unreadable(printable(lines[-1], 200) if lines and not is_data else "the answer is incomplete")

    def _unreadable(self, why: str) -> PlanError:
        hint = f"run it again if the files are still there:  shardwright verify {ENVIRONMENT}  names those to import"
        return unreadable(f"{self.name} can't be used: {why}", hint)


def open_kept_files(session: Session, kept: KeptSet) -> KeptFiles:
    """Log in where the set is, until the run ends.

    Raises:
        ShardwrightError: ``import-file-unreadable``, or the host can't be reached.
    """
    servers = session.environment.servers
    seats = {seat.name: seat for seat in (*servers.nodes, *servers.spares)}
    if kept.server not in seats:
        text = f"{kept} is not on this machine, and cluster.yml has no server {kept.server}"
        raise unreadable(text, f"name one of {listed(seats)}")
    if session.installed is not None:
        return KeptFiles(kept, session.site.data_shell(seats[kept.server]))
    from shardwright.app.hosts.disks import HostDataShell  # pods don't need their imports
    from shardwright.app.hosts.hosts_over_ssh import host_access

    access = session.resources.enter_context(host_access(session.environment))
    return KeptFiles(kept, HostDataShell(access, seats[kept.server]))
