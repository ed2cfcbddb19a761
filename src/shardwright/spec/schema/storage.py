"""The fields under `storage`, `mounts`, `backup` and `restore` in `cluster.yml`."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from pydantic import AfterValidator, Field

from shardwright.spec.model.backup_schedule import Period
from shardwright.spec.model.mounts import StorageUse
from shardwright.spec.schema.section import AnyPath, PathText, Section
from shardwright.spec.values import names, single_values
from shardwright.spec.values.value_limits import Between, word


class NfsVersion(StrEnum):
    """Versions of NFS for `storage`. Older ones may repeat a request after a lost reply, and have weaker locks."""

    V41 = "4.1"
    V42 = "4.2"


Options = list[Annotated[str, AfterValidator(single_values.option)]]


class StorageSection(Section):
    """A directory on every host, for data or backups: a local one, or a mounted export of an NFS server."""

    use: Annotated[str, AfterValidator(word(StorageUse))] = Field(description="data or backup")
    path: PathText = Field(description="an absolute path")
    server: Annotated[str, AfterValidator(names.connect_name)] = Field(
        default="", description="name or address of an NFS server"
    )
    export: AnyPath = Field(default="", description='a directory that it exports, such as "/export/{host}"')
    version: Annotated[str, AfterValidator(word(NfsVersion))] = Field(default="4.1", description="4.1 or 4.2")
    options: Options = Field(default=[], description="mount options, beside the safe defaults")


class MountSection(Section):
    """A file system to mount on every host."""

    source: AnyPath = Field(description='such as "nfs1:/export/{host}"')
    target: PathText = Field(description="an absolute path")
    fstype: Annotated[str, AfterValidator(names.user_name)] = Field(default="nfs4", description="a type of file system")
    options: Options = Field(default=[], description="mount options")


class BackupSection(Section):
    """Scheduled backups, and the drills that test them."""

    to: Annotated[str, AfterValidator(names.backup_place)] = Field(
        description="a directory of the machine that backs up, hosts:/PATH, restic:REPOSITORY or rclone:REMOTE:PATH"
    )
    schedule: Annotated[str, AfterValidator(word(Period))] = Field(
        default="daily", description="hourly, daily or weekly"
    )
    at: Annotated[str, AfterValidator(single_values.time_of_day)] = Field(default="03:00", description="a time in UTC")
    keep: Annotated[int, AfterValidator(Between(2, 100_000, "keep-out-of-range", "backups"))] = Field(
        default=7, description="how many backups stay"
    )
    drill: Annotated[str, AfterValidator(word(Period))] = Field(default="weekly", description="hourly, daily or weekly")
    options: list[str] = Field(default=[], description="more arguments of scheduled backups")
    drill_options: list[str] = Field(default=[], description="more arguments of scheduled drills")


class RestoreSection(Section):
    """The standing order to rebuild hosts that have lost everything."""

    from_: Annotated[str, AfterValidator(names.backup_place)] = Field(
        alias="from", description="where this deployment's backups are, as in backup.to"
    )
