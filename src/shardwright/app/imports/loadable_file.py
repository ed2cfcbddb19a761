"""`LoadableFile`: an RDB file, and the program on this machine that loads it into a throw-away server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from shardwright.app.imports.program import Programs, tried_in_vain
from shardwright.app.session import Session
from shardwright.backups.control.snapshot_server import (
    OTHER_SERVER,
    SEAT,
    UnloadableSnapshot,
    available_memory,
    loaded_snapshot,
)
from shardwright.backups.restore_hazards import local_hazards
from shardwright.engines.listpack_fault import loading_hint
from shardwright.engines.version import Version
from shardwright.errors import PlanError, SpecError
from shardwright.imports.control.checks import Origin
from shardwright.imports.control.data_directory import newer_aof
from shardwright.imports.control.rdb_files import AOF_HINT, RdbFile, unreadable
from shardwright.imports.control.source import Source
from shardwright.model.consent import missing_consent
from shardwright.model.server_modules import Module
from shardwright.server.replies import number


@dataclass(frozen=True, slots=True)
class LoadableFile:
    """A file, and the program that loads it. If that is `lacking`, Valkey tries to read a later format of Redis.

    `origin` is the server that has written the file, if the file names it. `saved_at` is that server's time then,
    in seconds since 1970; 0 if unknown.
    """

    file: RdbFile
    program: Path
    lacking: PlanError | None = None
    origin: Origin | None = None
    saved_at: int = 0

    @contextmanager
    def loaded(self, modules: Sequence[Module]) -> Iterator[Source]:
        """Provide a throw-away server with the data of the file.

        Raises:
            ShardwrightError: the file can't be loaded, or has changed.
        """
        path, settings = self.file.content, {"sanitize-dump-payload": "yes"}
        if self.lacking is not None:
            settings["rdb-version-check"] = "relaxed"
        with ExitStack() as running:
            try:
                reader = running.enter_context(loaded_snapshot(self.program, path, modules, settings))
            except UnloadableSnapshot as error:
                raise self._refusal(error.reason) from error
            self.file.require_same()
            yield Source(str(self.file.path), reader, SEAT)

    def _refusal(self, reason: str) -> PlanError:
        if self.lacking is not None:
            return tried_in_vain(self.lacking, reason)
        text = f"{self.file.path} can't be loaded; the engine on this machine says: {reason}"
        hint = "if it is damaged or cut off, copy it again. Or name the engine that wrote it: --data server=FILE"
        return unreadable(text, loading_hint(reason, hint, OTHER_SERVER))


def loadable_file(session: Session, programs: Programs, path: Path) -> LoadableFile:
    """Choose the program for a file, and check what can be known without loading it.

    Raises:
        PlanError: no program reads the file, it is no whole snapshot, or this machine lacks the memory for it.
    """
    file = RdbFile.of(path, session.resources)
    loadable = LoadableFile(file, *programs.reader_or_bundled(file.format, str(file.path)))

    notes, end = file.check(loadable.program)
    is_base = notes.get("aof-base") == "1"
    if notes.get("aof-preamble") == "1" or (is_base and file.has_increments()):
        text = f"{file.path} is a part of an append-only file, whose later writes would be left out"
        raise unreadable(text, AOF_HINT)
    if is_base:
        session.warn(f"{file.path} is the base of an append-only file: the writes since are not in it")
    elif aof := newer_aof(path.parent, notes.get("ctime", "")):
        if not _is_named(path, session.request.sources):
            text = f"{aof} was written after {path}, whose import would leave out the later writes"
            raise unreadable(text, f"{AOF_HINT}. To import the older snapshot, name that file, and not its directory")
        session.warn(f"{aof} was written after {path}: the later writes are not imported")
    if end is None:
        session.warn(f"the engine's check has not reached the end of {path}, so anything behind its snapshot is missed")
    else:
        file.require_end(end)

    used_memory = notes.get("used-mem", "")
    needed = max(file.size, int(used_memory) if used_memory.isdecimal() else 0)
    hazards = tuple(local_hazards(needed, available_memory()))
    if refusal := missing_consent(hazards, session.request.allow, f"loading {file.path}"):
        raise refusal
    return replace(loadable, origin=_origin(notes), saved_at=number(notes, "ctime"))


def _is_named(path: Path, sources: Sequence[str]) -> bool:
    return any(Path(source).expanduser() == path for source in sources)


def _origin(notes: Mapping[str, str]) -> Origin | None:
    product = "valkey" if "valkey-ver" in notes else "redis"
    try:
        return product, Version.parse(notes.get(f"{product}-ver", ""))
    except SpecError:
        return None
