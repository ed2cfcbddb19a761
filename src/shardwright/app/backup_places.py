"""Where the backups of an environment are: in the place that its spec names, and where this project last put one.

A backup notes its place beside the reports. The hosts can't keep that note, because a reinstall deletes it. Two
environments may have clusters of the same name, so the note names the environment, too.

A removal that deletes the data leaves nothing on the hosts. So it notes its time here, until the next deploy is proved.
"""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from shardwright.app.environment import Environment
from shardwright.app.options.declared_backup import with_declared_backup
from shardwright.errors import OptionError, PlanError
from shardwright.model.backup_place import Place, Remote, read_place, read_remote
from shardwright.model.option_words import UNSAVED
from shardwright.model.run import Command
from shardwright.model.stored_json import Stored
from shardwright.report.ledger import make_reports_directory
from shardwright.spec.local_files.regular_files import read_stored
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.mounts import mount_of
from shardwright.whole_files import PUBLIC, write_whole

FORMAT = 1


def note_place(environment: Environment, reports: Path, place: Place) -> None:
    """Note that a backup is in `place`, unless its address has a password.

    Raises:
        OSError: the note can't be written.
    """
    if isinstance(place, Remote) and place.masked != place.address:
        return
    _write(environment, reports, "places", str(place.absolute() if isinstance(place, Path) else place))


def note_deletion(environment: Environment, reports: Path, time: str) -> None:
    """Note when the user has deleted the data on purpose, as ISO 8601 in UTC. An empty `time` ends that note."""
    with suppress(OSError):  # the run's report can't be written either, and says so
        _write(environment, reports, "deleted", time)


def was_deleted(environment: Environment, reports: Path, made: str) -> bool:
    """Whether the user has deleted the data on purpose since a backup was `made`."""
    return made <= _read(_note(environment, reports), "deleted").get(_key(environment), "")


def declared_places(spec: ClusterSpec) -> list[Place]:
    """The place of `backup.to`, and that of the second copies. A host that makes those keeps their login to itself."""
    if spec.backup is None:
        return []
    places = [spec.backup.place]
    with suppress(OptionError, PlanError):  # the backup reports its wrong options
        options = with_declared_backup(Command.BACKUP, {}, spec)
        if options.get("copy_to") and not options.get("via"):
            places.append(read_remote(str(options["copy_to"])))
    return places


def known_places(environment: Environment, reports: Path) -> tuple[Place, ...]:
    """The places that may have backups of this environment."""
    found = declared_places(environment.spec)
    noted = _read(_note(environment, reports), "places")
    texts = [noted[_key(environment)]] if _key(environment) in noted else []
    if not texts and environment.place == UNSAVED and len(noted) == 1:  # the command line had this spec as a file
        texts = [*noted.values()]
    try:
        found += map(read_place, texts)
    except PlanError, RuntimeError:  # somebody has edited the note
        return tuple(found)
    return tuple(dict.fromkeys(found))


def places_for_rebuild(spec: ClusterSpec) -> tuple[Place, ...]:
    """Further places that a fresh clone knows: that of `restore.from`, and storage for backups that the hosts mount."""
    ordered = [spec.restore_from] if spec.restore_from is not None else []
    mounted = [read_place(f"hosts:{path}") for path in spec.backups if mount_of(path, spec.mounts) is not None]
    return (*ordered, *mounted)


def _key(environment: Environment) -> str:
    """One spec may serve the inventories of staging and production, which must not get each other's backups."""
    return " ".join(filter(None, (environment.place, environment.unnamed_inventory)))


def _note(environment: Environment, reports: Path) -> Path:
    return reports / f".{environment.spec.name}.backups.json"


def _write(environment: Environment, reports: Path, field: str, text: str) -> None:
    path, key = _note(environment, reports), _key(environment)
    fields = {name: _read(path, name) for name in ("places", "deleted")}
    if fields[field].pop(key, "") == text:
        return
    if text:
        fields[field][key] = text
    make_reports_directory(reports)
    if not fields["deleted"]:
        del fields["deleted"]
    write_whole(path, json.dumps({"format": FORMAT, **fields}) + "\n", PUBLIC)


def _read(path: Path, field: str) -> dict[str, str]:
    """The texts of one field by environment; empty if the note is missing, damaged, or has another format."""
    try:
        return Stored.parse(read_stored(path), FORMAT)[field].texts_by_name
    except OSError, ValueError:
        return {}
