"""Imports RDB files: a throw-away server on this machine loads one at a time, and its keys are copied from there.

All files are checked before the first write, so each is loaded twice. Only the last one stays loaded in between.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing

from shardwright.app.backup.local_engine import local_modules
from shardwright.app.executor import execute
from shardwright.app.imports.loadable_file import LoadableFile, loadable_file
from shardwright.app.imports.meter import Meter
from shardwright.app.imports.program import Programs
from shardwright.app.imports.steps import (
    CompareKeys,
    CopyKeys,
    FinishImport,
    ImportStep,
    LoadFile,
    LoadFunctions,
    SetMark,
    plan_of,
)
from shardwright.app.imports.target import open_target, own_mark
from shardwright.app.imports.writer_warnings import warn_of_other_writers
from shardwright.app.job import Job
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import read_functions
from shardwright.errors import ApplyError
from shardwright.imports.control.checks import Checks
from shardwright.imports.control.compare import Comparison, coverage_notes, differing_functions, first_differences
from shardwright.imports.control.copy_keys import Copier, copy_functions
from shardwright.imports.control.data_directory import rdb_paths
from shardwright.imports.control.duplicates import KeyNames
from shardwright.imports.control.follower import described
from shardwright.imports.control.other_writers import OtherWriters
from shardwright.imports.control.rdb_files import identity_of
from shardwright.imports.control.source import Source
from shardwright.imports.control.target import Target
from shardwright.imports.mark import LIBRARY, TALLIED, ImportMark
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Plan
from shardwright.model.progress import PhaseProgress
from shardwright.model.wording import count, duration

NAMED = 5
"""Differences that an error names."""


def import_files(session: Session) -> None:
    """Check the files of the request, copy their keys and functions, and compare them.

    Raises:
        ShardwrightError: a file can't be read, something does not fit, or the copy has failed.
    """
    began, programs = time.monotonic(), Programs(session)
    paths = rdb_paths(session.request.sources, session.warn)
    files = [loadable_file(session, programs, path) for path in paths]
    mark = ImportMark(identity_of(loadable.file for loadable in files), _name_of(files), details=TALLIED)
    with open_target(session) as target, closing(_FileImport(session, target, files, mark, began)) as job:
        execute(session, job)


def _name_of(files: Sequence[LoadableFile]) -> str:
    first, others = files[0].file.path.name, len(files) - 1
    return f"{first} and {count(others, 'other file')}" if others else first


class _FileImport(Job[ImportStep]):
    """`_source` is the file that is loaded now. `_keys` has the number of keys in each file, by its path."""

    subject = "the import"
    _checks: Checks
    _source: Source

    def __init__(
        self, session: Session, target: Target, files: Sequence[LoadableFile], mark: ImportMark, began: float
    ) -> None:
        self._session, self._target, self._files, self._mark, self._began = session, target, files, mark, began
        self._meter = Meter(session, target.context.clock)
        self._server = ExitStack()
        self._other_writers = OtherWriters(target, mark.source)
        self._keys: dict[str, int] = {}
        self._comparisons: list[Comparison] = []
        self._is_there = False

    def close(self) -> None:
        """Stop the throw-away server."""
        self._server.close()

    def plan(self) -> Plan[ImportStep]:
        hazards = self._check()
        self._is_there = (
            self._checks.equal == self._checks.keys
            and not any(differing_functions(self._checks.functions, self._target))
            and self._target.read_mark() is None
        )
        return plan_of(() if self._is_there else self._steps(), hazards)

    def carry_out(self, phase: Phase[ImportStep], progress: PhaseProgress) -> None:
        self._meter.turn_to(progress.name)
        match phase.steps[0]:
            case SetMark(mark):
                self._target.mark(mark)
                self._other_writers.note()
            case LoadFunctions():
                copy_functions(self._checks.functions, self._target)
            case LoadFile(loadable):
                self._load(loadable)
            case CopyKeys():
                self._copy()
            case CompareKeys():
                self._compare()
            case FinishImport():
                self._require_none([*differing_functions(self._checks.functions, self._target)])
                self._target.finish()

    def remarks(self, plan: Plan[ImportStep]) -> Iterator[str]:
        yield from self._exceptions("would be")
        yield f"would import {self._amount()}" if plan.steps else self._nothing_to_import()

    def finish(self) -> None:
        notes = self._session.notes
        notes += self._exceptions("were")
        if self._is_there:
            notes.append(self._nothing_to_import())
            return
        notes.extend(coverage_notes(self._comparisons))
        notes.append(f"imported and compared {self._amount()} ({duration(time.monotonic() - self._began)})")

    def _check(self) -> tuple[Hazard, ...]:
        """Load and check each file. Return the hazards."""
        session = self._session
        resumed = own_mark(self._target, self._mark.source) is not None
        self._other_writers.begin()
        is_alone = self._is_alone()
        with closing(KeyNames()) as names:
            several = names if len(self._files) > 1 else None
            keeps = HazardKind.OVERWRITES_KEYS not in session.request.allow
            self._checks = checks = Checks(self._target, resumed=resumed and is_alone, keeps=keeps, names=several)
            for loadable in self._files:
                with self._meter.planning(str(LoadFile(loadable))):
                    self._load(loadable)
                source, earlier_keys = self._source, checks.keys
                with self._meter.planning(f"check {source.name}"):
                    checks.add(source, loadable.origin, saved_at=loadable.saved_at)
                self._keys[source.name] = checks.keys - earlier_keys
                if LIBRARY in read_functions(source.transport, source.seat):
                    session.warn(f"{source.name} was saved during an import that had not finished, so it may lack keys")
            for warning in checks.warnings:
                session.warn(warning)
            is_alone = is_alone and self._is_alone()  # the checks take time
            hazards = checks.require_fit(session.request.allow, () if is_alone else checks.revivals())
        if resumed and not is_alone:
            warn_of_other_writers(session, hazards)
        return hazards

    def _is_alone(self) -> bool:
        """Whether no client can have deleted a key since the last import began. A mark of 0.3.0 can't tell, and passes."""
        mark = self._target.read_mark()
        if mark is None:
            return self._other_writers.are_ruled_out()
        return not TALLIED.items() <= mark.details.items() or self._other_writers.are_ruled_out(mark.source)

    def _steps(self) -> Iterator[ImportStep]:
        yield SetMark(self._mark, len(self._target.shards))
        if self._checks.functions:
            yield LoadFunctions(tuple(self._checks.functions))
        *others, still_loaded = self._files
        for loadable in (still_loaded, *others):
            name = str(loadable.file.path)
            if loadable is not still_loaded:
                yield LoadFile(loadable)
            yield CopyKeys(name, self._keys[name])
            yield CompareKeys(name)
        yield FinishImport()

    def _load(self, loadable: LoadableFile) -> None:
        self._server.close()
        modules = local_modules(self._session.environment.spec, loadable.program)
        self._source = self._server.enter_context(loadable.loaded(modules))

    def _copy(self) -> None:
        replaces = HazardKind.OVERWRITES_KEYS in self._session.request.allow
        Copier(self._source, self._target, replaces, lambda keys, _size: self._count(keys)).copy_all()

    def _compare(self) -> None:
        comparison = Comparison(self._source, self._target)
        self._require_none([*map(described, first_differences([comparison], self._target, NAMED, self._count))])
        self._comparisons.append(comparison)

    def _count(self, done: int) -> None:
        self._meter.count(done, self._keys[self._source.name])

    def _require_none(self, differences: Sequence[str]) -> None:
        if differences:
            self._target.require_steady()
            text = f"the servers differ from the files: {'; '.join(differences)}"
            hint = "keep clients from writing these keys. Then run the same command with --data allow=overwrites-keys"
            raise ApplyError("import-differs", text, hint=hint)

    def _amount(self) -> str:
        amount = count(self._checks.keys, "key")
        if libraries := len(self._checks.functions):
            amount += f" and {count(libraries, 'function library', 'function libraries')}"
        return f"{amount} of {self._mark.name}, into {count(len(self._target.shards), 'shard')}"

    def _nothing_to_import(self) -> str:
        if not self._checks.keys:
            return f"nothing to import: there is no key in {self._mark.name}"
        return f"nothing to import: the servers have all {count(self._checks.keys, 'key')} of {self._mark.name}"

    def _exceptions(self, verb: str) -> Iterator[str]:
        """Lines about the keys that are not simply added."""
        checks = self._checks
        if checks.expired:
            yield f"expired, and left out: {count(checks.expired, 'key')}"
        if 0 < checks.equal < checks.keys:
            yield f"there already, with the same value: {count(checks.equal, 'key')}"
        if checks.replaced:
            yield f"{verb} replaced: {checks.replaced}"
