"""What the modules and search indexes of a backup ask of the servers that get it. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from shardwright.backups.restore_target import RestoreTarget, unfit
from shardwright.engines.known_modules import OLD_SEARCH
from shardwright.errors import PlanError
from shardwright.model.backup import BackupSet
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.server_modules import Module, SearchIndexes
from shardwright.server.modules import lacked_indexes, removed_modules


def unlisted_modules(backup: BackupSet, wanted: Sequence[Module]) -> str:
    """Say which modules of the backup `cluster.yml` does not list; empty if it lists all."""
    names = ", ".join(map(str, removed_modules(wanted, backup.modules)))
    return f"{backup.name} was made with the module {names}, which cluster.yml does not list" if names else ""


def module_obstacle(backup: BackupSet, wanted: Sequence[Module], shards: int) -> str:
    """Say why servers of so many shards can't load the snapshots themselves; empty if no module is in the way."""
    if shards != len(backup.shards) and backup.indexes.count:
        return "search indexes do not move to other shards"
    if shards != len(backup.shards) and _has_old_search(backup):
        return "indexes of RediSearch 1 do not move to other shards"
    return unlisted_modules(backup, wanted)


def module_refusals(
    backup: BackupSet, wanted: Sequence[Module], targets: Sequence[RestoreTarget]
) -> Iterator[PlanError]:
    """Yield a refusal for each running server that has not loaded a module of the backup that `cluster.yml` lists."""
    needed = {*backup.modules} - {*removed_modules(wanted, backup.modules)}
    for target in targets:
        if lacking := sorted({module.name for module in needed} - target.modules):
            text = f"{backup.name} was made with the module {', '.join(lacking)}; {target.name} has not loaded it"
            yield unfit(text, "deploy the modules of cluster.yml first")


def index_hazards(backup: BackupSet, targets: Sequence[RestoreTarget]) -> Iterator[Hazard]:
    """Yield a hazard if a copy of the keys breaks search indexes, or leaves them out."""
    target = targets[0]
    if target.sharded and len(backup.shards) == 1 and _has_old_search(backup):
        text = f"{backup.name} was made with RediSearch 1: the keys of each index would be spread over the shards"
        yield Hazard(HazardKind.LOSES_INDEXES, target.name, text)
    yield from uncopied_indexes(backup.name, backup.indexes, targets)


def uncopied_indexes(source: str, indexes: SearchIndexes, targets: Iterable[RestoreTarget]) -> Iterator[Hazard]:
    """Yield a hazard for the first target that lacks one of the `indexes` of a backup, or of an import's source."""
    for target in targets:
        if lacked := lacked_indexes(target.indexes, indexes):
            text = (
                f"{target.name} lacks {lacked} of {source}. Only keys are copied, so queries of such an index fail "
                "until you create it"
            )
            yield Hazard(HazardKind.LOSES_INDEXES, target.name, text)
            return


def _has_old_search(backup: BackupSet) -> bool:
    return any(module.name == OLD_SEARCH for module in backup.modules)
