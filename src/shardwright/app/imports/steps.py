"""The steps of imports. Each must end before the next begins, so each has a phase of its own."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from shardwright.app.imports.loadable_file import LoadableFile
from shardwright.app.job import ReadingStep
from shardwright.imports.mark import ImportMark
from shardwright.model.plan import Hazard, Phase, Plan
from shardwright.model.wording import count


@dataclass(frozen=True, slots=True)
class SetMark:
    """Put the mark of an unfinished import on the target's primaries."""

    mark: ImportMark
    primaries: int

    def __str__(self) -> str:
        return f"note on {count(self.primaries, 'primary', 'primaries')} that an import has begun"


@dataclass(frozen=True, slots=True)
class DeleteExtraKeys:
    """Delete the keys that only the target has. `keys` is their number when the plan was made."""

    keys: int

    def __str__(self) -> str:
        return f"delete {count(self.keys, 'key')} that the source does not have"


@dataclass(frozen=True, slots=True)
class LoadFunctions:
    """Load the source's function libraries on the target's primaries."""

    libraries: tuple[str, ...]

    def __str__(self) -> str:
        return f"load the functions {', '.join(sorted(self.libraries))}"


@dataclass(frozen=True, slots=True)
class LoadFile(ReadingStep):
    """Load a file into a throw-away server, in place of the file before."""

    loadable: LoadableFile

    def __str__(self) -> str:
        return f"load {self.loadable.file.path} on this machine"


@dataclass(frozen=True, slots=True)
class CopyKeys:
    """Copy all keys of a file, or of a running source. `keys` is their number when the plan was made."""

    source: str
    keys: int

    def __str__(self) -> str:
        return f"copy {count(self.keys, 'key')} of {self.source}"


@dataclass(frozen=True, slots=True)
class CompareKeys(ReadingStep):
    """Compare all keys of a file, or of a running source, with the target."""

    source: str

    def __str__(self) -> str:
        return f"compare {self.source} with the servers"


@dataclass(frozen=True, slots=True)
class FollowSource:
    """Copy each key that changes, until another command asks for the cut-over."""

    source: str

    def __str__(self) -> str:
        return f"follow {self.source} until the cut-over"


@dataclass(frozen=True, slots=True)
class CatchUp:
    """Note in the mark that the fence may be set, and copy changes until few are left."""

    source: str

    def __str__(self) -> str:
        return f"catch up with {self.source}"


@dataclass(frozen=True, slots=True)
class FenceSource:
    """Make the source refuse writes, and prove that the target is equal to it. If that fails, the fence is lifted."""

    source: str

    def __str__(self) -> str:
        return f"fence {self.source}"


@dataclass(frozen=True, slots=True)
class SaveFence:
    """Have the fenced servers rewrite their configuration files. If one can't, that is only a warning."""

    source: str

    def __str__(self) -> str:
        return f"save the fence in the configuration files of {self.source}"


@dataclass(frozen=True, slots=True)
class FinishImport:
    """Remove the mark, and make the target's data durable. If that fails, the mark stays."""

    def __str__(self) -> str:
        return "remove the note of the import, once the data is safe"


@dataclass(frozen=True, slots=True)
class NoteImport:
    """Make the target's data durable, and note beside the files of a member that they were imported."""

    source: str

    def __str__(self) -> str:
        return f"note that {self.source} is imported, once the data is safe"


ImportStep = (
    SetMark
    | DeleteExtraKeys
    | LoadFunctions
    | LoadFile
    | CopyKeys
    | CompareKeys
    | FollowSource
    | CatchUp
    | FenceSource
    | SaveFence
    | FinishImport
    | NoteImport
)

_PHASE_NAMES: dict[type[ImportStep], str] = {
    SetMark: "mark the target",
    FollowSource: "following",
    CatchUp: "catch up",
    FenceSource: "fence and prove",
    SaveFence: "save the fence",
    FinishImport: "save the target's data",
    NoteImport: "save the target's data",
}
"""Any other phase has the words of its step as its name."""


def plan_of(steps: Iterable[ImportStep], hazards: Iterable[Hazard] = ()) -> Plan[ImportStep]:
    """Return the plan that takes these steps, one after the other."""
    phases = (Phase(_PHASE_NAMES.get(type(step), str(step)), (step,)) for step in steps)
    return Plan(tuple(phases), tuple(hazards))
