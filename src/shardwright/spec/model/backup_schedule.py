"""The section `backup` as a value. Periods are keywords, because systemd and cron write times differently."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from shardwright.model.backup_place import Place, read_place


class Period(StrEnum):
    """How often a job runs. Weekly jobs run on Sunday."""

    HOURLY = "hourly"
    DAILY = "daily"
    WEEKLY = "weekly"

    @property
    def seconds(self) -> int:
        """The time from one run to the next."""
        return {"hourly": 1, "daily": 24, "weekly": 168}[self.value] * 3_600

    @property
    def max_age(self) -> int:
        """Seconds after which a result is too old: one period, and half of one for the next run to finish."""
        return self.seconds * 3 // 2


@dataclass(frozen=True, slots=True)
class BackupSchedule:
    """When backups are made and tested.

    Attributes:
        directory: absolute path of the backups, on the machine that makes them; or a remote of restic or rclone.
        period: how often a backup is made.
        drill: how often the newest backup is restored as a test.
        at: start of a backup, in minutes after midnight UTC.
        keep: how many backups stay.
        options: more arguments of ``shardwright backup``.
        drill_options: more arguments of ``shardwright backup drill``.
    """

    directory: str
    period: Period
    drill: Period
    at: int
    keep: int
    options: tuple[str, ...] = ()
    drill_options: tuple[str, ...] = ()

    @property
    def place(self) -> Place:
        """Where the backups are."""
        return read_place(self.directory)
