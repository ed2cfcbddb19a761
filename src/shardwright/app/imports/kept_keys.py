"""Imports the files that members keep aside, while clients keep working.

Clients have written since these files were replaced, and a key has no time of its last write. So each key that exists
stays, unless the user allows to overwrite it. The servers get no mark: until an import has ended, runs report its files.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

from shardwright.adapters.scratch import ScratchDirectory
from shardwright.app.backup.local_engine import local_modules
from shardwright.app.executor import execute
from shardwright.app.imports.kept_files import KeptFiles, open_kept_files
from shardwright.app.imports.meter import Meter
from shardwright.app.imports.program import Programs
from shardwright.app.imports.steps import CompareKeys, CopyKeys, ImportStep, LoadFunctions, NoteImport, plan_of
from shardwright.app.imports.target import open_target, own_mark
from shardwright.app.imports.unreceived_writes import drop_other_keys, names_written_last
from shardwright.app.job import Job
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import read_functions
from shardwright.backups.control.snapshot_server import available_memory
from shardwright.backups.control.snapshot_trial import read_engine
from shardwright.backups.restore_hazards import local_hazards
from shardwright.engines.snapshot_formats import format_of
from shardwright.imports.control.checks import Checks, Origin
from shardwright.imports.control.compare import Comparison, compare_all_keys
from shardwright.imports.control.copy_keys import Copier, copy_functions
from shardwright.imports.control.source import Source
from shardwright.imports.control.target import Target
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.kept_set import KeptSet
from shardwright.model.plan import Phase, Plan
from shardwright.model.progress import PhaseProgress, reporting
from shardwright.model.wording import count, size

ADDED, REPLACED = "added", "replaced"
"""How a set was imported. These words are stored beside its files."""
NAMED = 50
"""Keys with other values that a run names, so that the user can look at them."""


def import_kept_sets(session: Session, sets: Sequence[KeptSet]) -> None:
    """Import each set once. If several have a key, the set that was kept last wins.

    Raises:
        ShardwrightError: the files can't be read, something does not fit, or the copy has failed.
    """
    replaces = HazardKind.OVERWRITES_KEYS in session.request.allow
    in_order = sorted(dict.fromkeys(sets), key=lambda kept: kept.time, reverse=not replaces)
    programs = Programs(session)
    with open_target(session) as target:
        own_mark(target, str(in_order[0]))  # refuses beside another import
        engine = read_engine(target.context.transport, target.primaries[0])
        for files in [open_kept_files(session, kept) for kept in in_order]:
            # A second run would undo what clients have done since the first.
            if files.imported == REPLACED or (files.imported and not replaces):
                session.notes.append(f"nothing to import: {files.name} was imported before")
                continue
            with ExitStack() as held:
                source, is_narrowed = _load(session, files, programs, engine, target, held)
                execute(session, _KeptImport(session, target, files, source, engine, replaces, is_narrowed))


def _load(
    session: Session, files: KeptFiles, programs: Programs, engine: Origin, target: Target, held: ExitStack
) -> tuple[Source, bool]:
    """Fetch the files, and keep them loaded until `held` closes. Also return whether only the last writes are left."""
    program, lacking = programs.reader_or_bundled(format_of(*engine), files.name, engine)
    # An append-only file does not say how much memory it needs. It is a copy of one of these shards.
    needed = max(load.memory for load in target.loads().values())
    hazards = tuple(local_hazards(needed, available_memory()))
    if refusal := missing_consent(hazards, session.request.allow, f"loading {files.name}"):
        raise refusal
    directory, total = held.enter_context(ScratchDirectory()), size(sum(files.sizes.values()))
    meter = Meter(session, target.context.clock)
    with meter.planning(f"load {files.name} on this machine"):
        files.fetch(directory, lambda fetched: meter.tell(f"{size(fetched)} of {total}"))
        modules = local_modules(session.environment.spec, program)
        source = held.enter_context(files.loaded(directory, program, modules, lacking))
        names = names_written_last(directory, files.unreceived) if files.unreceived else None
        if names is not None:
            drop_other_keys(source, names)
    return source, names is not None


@dataclass
class _KeptImport(Job[ImportStep]):
    """The import of one set, which `source` has loaded. `_functions` are the libraries to load.

    `is_narrowed`: whether `source` has only the keys that a cut-off primary wrote after the cut.
    """

    session: Session
    target: Target
    files: KeptFiles
    source: Source
    engine: Origin
    replaces: bool
    is_narrowed: bool
    _checks: Checks = field(init=False)
    _functions: dict[str, bytes] = field(init=False)
    subject = "the import"

    def plan(self) -> Plan[ImportStep]:
        name = self.files.name
        self._checks = checks = Checks(self.target, keeps=not self.replaces, named=NAMED)
        with reporting(self.session.progress, f"check {name}"):
            checks.add(self.source, self.engine)
        for warning in checks.warnings:
            self.session.warn(warning)
        # Without that consent, nothing is overwritten.
        found = checks.require_fit({*self.session.request.allow, HazardKind.OVERWRITES_KEYS})
        hazards = [hazard for hazard in found if self.replaces or hazard.code != HazardKind.OVERWRITES_KEYS]

        self._functions = dict(checks.functions)
        if not self.replaces:
            for seat in self.target.primaries:
                for library in read_functions(self.target.context.transport, seat):
                    self._functions.pop(library, None)
        steps: list[ImportStep] = [LoadFunctions(tuple(self._functions))] if self._functions else []
        if keys := self._missing + (checks.different if self.replaces else 0):
            steps += [CopyKeys(name, keys), CompareKeys(name)]
        return plan_of([*steps, NoteImport(name)], hazards)

    def carry_out(self, phase: Phase[ImportStep], progress: PhaseProgress) -> None:
        meter = Meter(self.session, self.target.context.clock)
        meter.turn_to(progress.name)
        match phase.steps[0]:
            case LoadFunctions():
                copy_functions(self._functions, self.target)
            case CopyKeys():
                copier = Copier(
                    self.source, self.target, self.replaces, lambda keys, _: meter.count(keys, self._checks.keys)
                )
                copier.copy_all()
            case CompareKeys():
                self._compare()
            case NoteImport():
                self.target.finish()
                self.files.note_import(REPLACED if self.replaces else ADDED)

    def remarks(self, plan: Plan[ImportStep]) -> Iterator[str]:  # noqa: ARG002 - as in `Job`
        yield from self._other_values("would be")
        yield from self._scope()
        yield f"would add {count(self._missing, 'missing key')} of {self.files.name}"

    def finish(self) -> None:
        self.session.notes += (*self._other_values("were"), *self._scope())
        self.session.notes.append(f"added {count(self._missing, 'missing key')} of {self.files.name}")

    @property
    def _missing(self) -> int:
        return self._checks.keys - self._checks.equal - self._checks.different

    def _compare(self) -> None:
        """Clients write meanwhile, so a difference is no error."""
        with closing(compare_all_keys([Comparison(self.source, self.target)], self.target)) as batches:
            differing = sum(1 for batch in batches for _ in batch.differences)
        kept = 0 if self.replaces else self._checks.different
        if differing > kept:
            text = f"the servers differ from {self.files.name} in {count(differing - kept, 'more key')}"
            self.session.warn(f"{text}; that is right only if clients have changed these meanwhile")

    def _scope(self) -> Iterator[str]:
        """What the import can't know."""
        if self.is_narrowed:
            keys = count(self._checks.keys, "key")
            yield f"only the {keys} of the last writes before the failover count; the new primary has received all others"
        if self._missing:
            yield "a missing key may also be one that a client has deleted since: nothing tells them apart"

    def _other_values(self, verb: str) -> Iterator[str]:
        keys = self._checks.replaced
        if keys and self.replaces:
            yield f"{verb} replaced: {keys}"
        elif keys:
            yield f"{verb} kept, although the files have other values: {keys}"
            yield (
                f"either value may be the later one. Their server keeps {self.files.directory} for 3 days after the import. "
                "To read the values there:  shardwright explain crash#read-the-values-in-a-set"
            )
            yield self.session.worded(
                "to replace them, and lose what clients wrote to them since: --data allow=overwrites-keys"
            )
