"""`ControlMachine`: a real directory, with stand-ins for the programs, threads and clocks that a run uses there."""

from __future__ import annotations

import errno
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime, timedelta
from functools import partial
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.commands import words
from tests.kit.fake_runs.data.commands import MAGIC, DataCommands, entries_in, keys_in
from tests.kit.fake_runs.edits import VALKEY_9
from tests.kit.fake_runs.effects import Effect, Effects, Way

from shardwright.adapters.clock import RealClock
from shardwright.adapters.stoppable_clock import StoppableClock
from shardwright.app.environment import Environment
from shardwright.engines import Version
from shardwright.model.seat import Seat
from shardwright.model.wire import Command

Files = Mapping[Path, bytes | None]
"""The content of each file below a directory; None for a folder."""
DISK = "the disk of the backups"
FIRST_DAY = datetime(2026, 1, 1, tzinfo=UTC)


def crypt(data: bytes) -> bytes:
    """Encrypts, and decrypts."""
    return data[::-1]


class LoadedSnapshot(DataCommands):
    """A throw-away server, and the transport to it."""

    replication = ""

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, list]:
        return {seat: [self.answer(*words(command)) for command in batch] for seat, batch in requests.items()}

    def do_get(self, key: bytes) -> object:
        return self.entries.get(key)

    def do_config(self, *_get: bytes) -> object:
        return []

    def do_info(self, *_sections: bytes) -> object:
        engine = f"server_name:valkey\r\nvalkey_version:{VALKEY_9['version']}\r\n"
        return f"{engine}{self.replication}db0:keys={self.do_dbsize()},expires=0\r\n".encode()


class InlineExecutor(Executor):
    """Virtual time has one thread."""

    def submit(self, work: Callable, /, *given: object) -> Future:
        future: Future = Future()
        future.set_result(work(*given))
        return future


class ControlMachine:
    """Its calendar starts so many `days` after the first backup."""

    def __init__(self, directory: Path, clock: VirtualClock, patch: pytest.MonkeyPatch, days: int) -> None:
        self.directory, self.backups = directory, directory / "backups"
        self.load({Path("tmp"): None, Path("key"): b""})
        patch.setattr(Environment, "content", b"name: cache\n")
        patch.setattr(RealClock, "now", staticmethod(clock.now))
        patch.setattr(RealClock, "sleep", staticmethod(clock.sleep))
        look_for_stop = StoppableClock.sleep
        patch.setattr(StoppableClock, "sleep", lambda own, seconds: (clock.sleep(seconds), look_for_stop(own, 0)))
        scratch = str(directory / "tmp")
        own_parts = {
            "adapters.scratch.FALLBACK": scratch,
            "adapters.scratch.tempfile": SimpleNamespace(
                gettempdir=lambda: scratch,
                TemporaryDirectory=lambda prefix, **_: tempfile.TemporaryDirectory(prefix=prefix, dir=scratch),
            ),
            "adapters.run_metadata.now": lambda: FIRST_DAY + timedelta(days, clock.now()),
        }
        replace_parts(patch, _STAND_INS | own_parts)

    def files(self) -> Files:
        paths = sorted(self.directory.rglob("*"))
        return {path.relative_to(self.directory): path.read_bytes() if path.is_file() else None for path in paths}

    def load(self, files: Files) -> None:
        """Replace all files."""
        shutil.rmtree(self.directory)
        self.directory.mkdir()
        for path, content in files.items():
            if content is None:
                (self.directory / path).mkdir(mode=0o700)
            else:
                (self.directory / path).write_bytes(content)

    def plaintext(self) -> list[str]:
        """The snapshots that are not encrypted, beside those that the user has put at the top."""
        return [str(path) for path, data in self.files().items() if path.parent.name and MAGIC in (data or b"")]

    @contextmanager
    def running(self, effects: Effects) -> Iterator[None]:
        """Count the changes among the backups. A killed run cleans nothing up, so the files of that moment return."""
        at_kill, after_each = [], effects.after_each

        def note_kill() -> None:
            if effects.fatal and effects.way is Way.KILL:
                at_kill.append(self.files())
            after_each()

        try:
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(effects, "after_each", note_kill)
                for name in ("mkdir", "rename", "replace", "unlink", "rmdir", "fsync"):
                    call = id if name == "fsync" else getattr(os, name)
                    patch.setattr(os, name, partial(self._change, effects, name, call))
                yield
        finally:
            if at_kill:
                self.load(at_kill[0])

    def _change(self, effects: Effects, name: str, call: Callable, target: Path | int, *given, **named) -> None:
        descriptor = target if isinstance(target, int) else named.get("dir_fd")
        path = Path(target) if descriptor is None else Path(f"/proc/self/fd/{descriptor}").readlink()
        is_in_vain = path.exists() == (name == "mkdir")
        if is_in_vain or not path.is_relative_to(self.backups):
            call(target, *given, **named)
            return
        if effects.reaches(DISK):
            with effects.counting(Effect(DISK, name)) as is_refused:
                if is_refused:
                    raise OSError(errno.EIO, "Input/output error")
                call(target, *given, **named)
        if not effects.reaches(DISK):  # as a soft mount of NFS does
            raise OSError(errno.ETIMEDOUT, "Connection timed out")


def replace_parts(patch: pytest.MonkeyPatch, parts: Mapping[str, object]) -> None:
    """Replace these names inside the product. All modules are imported first, so that none keeps a stand-in."""
    modules = {path: import_module(f"shardwright.{path.rpartition('.')[0]}") for path in parts}
    for path, stand_in in parts.items():
        patch.setattr(modules[path], path.rpartition(".")[2], stand_in)


def _load(_program: Path, file: Path, *_options: object) -> nullcontext:
    return nullcontext(LoadedSnapshot(entries_in(file.read_bytes())))


def _check(_program: Path, file: Path, _clock: object) -> nullcontext:
    output = f"[info] {len(keys_in(entries_in(file.read_bytes())))} keys read\n[info] 0 expires\n"
    return nullcontext(SimpleNamespace(result=lambda: (0, output)))


def _engine(_program: Path) -> tuple[str, Version]:
    return VALKEY_9["product"], Version.parse(VALKEY_9["version"])


def _age(source: Path, target: Path, *_key: object) -> None:
    target.write_bytes(crypt(source.read_bytes()))


def _in_turn(work: Callable, items: Sequence) -> list:
    return [work(item) for item in items]


_STAND_INS = {
    "modes.cluster.control.converge.FINISH_LIMIT": 3600,  # it is in real time
    "app.restore.keys.loaded_snapshot": _load,
    "app.restore.preflight.loaded_snapshot": _load,
    "app.restore.lost_keys.loaded_snapshot": _load,
    "app.imports.loadable_file.loaded_snapshot": _load,
    "backups.control.snapshot_check.check_process": _check,
    "imports.control.rdb_files.check_process": _check,
    "app.backup.local_engine.engine_of_program": _engine,
    "app.backup_drill.drill.engine_of_program": _engine,
    "app.imports.program.engine_of_program": _engine,
    "app.imports.live.engine_of_program": _engine,
    "backups.control.programs.run": lambda *_: b"",
    "backups.control.programs.encrypt": _age,
    "backups.control.programs.decrypt": _age,
    "backups.control.programs.decrypted": lambda file, _key: [crypt(file.read_bytes())],
    "app.backup.copy_attempt.run_parallel": _in_turn,
    "app.restore.seed_transfer.run_parallel": _in_turn,
    "imports.control.batches._READERS": InlineExecutor(),
    "imports.control.source.ThreadPoolExecutor": lambda *_, **__: InlineExecutor(),
}
