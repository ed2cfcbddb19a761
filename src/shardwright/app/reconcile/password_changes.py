"""`PasswordChanges`: takes a password that has changed in its Secret through the stages of `password_history`.

It only keeps the record. Ordinary deploys read that, and do the work.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterator
from datetime import UTC, datetime

from shardwright.adapters import run_metadata
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.records.password_record import (
    PasswordRecord,
    read_password_record,
    write_password_record,
)
from shardwright.platforms.kubernetes.control.records.secrets import deployed_users
from shardwright.platforms.kubernetes.password_history import PasswordHistory
from shardwright.spec.model import Security

KEEP = 86_400
"""Seconds for which an old password stays valid, by default."""


class PasswordChanges:
    """Call `note` before each deploy, and `advance` after its proof. Both raise the errors of the record's functions.

    Attributes:
        stage_as_noted: stands for the passwords that the last deploy had. If `stage_now` differs, another one is due.
    """

    def __init__(self, api: Api, cluster: str, keep: int) -> None:
        self._api, self._cluster, self._keep = api, cluster, keep
        self.forget()

    def forget(self) -> None:
        """Until the next `note`, no deploy is due for a password."""
        self._record, self._cutoff = PasswordRecord({}, self._keep), 0.0
        self.stage_as_noted = self.stage_now()

    def note(self, security: Security, users: Collection[str]) -> None:
        """Record the present passwords of these users, before any server gets them."""
        stored = read_password_record(self._api, self._cluster) or PasswordRecord({}, self._keep)
        histories = {}
        for user in (security.default, *security.others):
            if user.name in users and user.enabled and user.password is not None:
                history = stored.histories.get(user.name, PasswordHistory(user.password, user.password))
                history = history.changed_to(user.password)
                if not history.at_rest:
                    history = history.checked(user, deployed_users(self._api, self._cluster))
                histories[user.name] = history
        self._store(PasswordRecord(histories, self._keep), stored)
        self._cutoff = _now() - self._keep
        self.stage_as_noted = self._stage(self._cutoff)

    def advance(self) -> str:
        """Move each rotation to its next stage. Returns a line for each password that is valid beside a new one."""
        now = _now()
        histories = {user: one.proved(self._cutoff, now) for user, one in self._record.histories.items()}
        self._store(PasswordRecord(histories, self._keep), self._record)
        return "\n".join(self._lines())

    def stage_now(self) -> str:
        """A checksum of the passwords that a deploy would give to the servers now."""
        return self._stage(_now() - self._keep)

    def _stage(self, cutoff: float) -> str:
        histories = sorted(self._record.histories.items())
        valid = [(user, [one.reveal() for one in (its.used, *its.also_valid(cutoff))]) for user, its in histories]
        return hashlib.sha256(repr(valid).encode()).hexdigest()

    def _store(self, record: PasswordRecord, stored: PasswordRecord) -> None:
        if record != stored:
            write_password_record(self._api, self._cluster, record)
        self._record = record

    def _lines(self) -> Iterator[str]:
        for user, history in sorted(self._record.histories.items()):
            for old in history.old:
                if old.since is None:
                    yield f"user {user}: servers accept the new password, and still log in with the old one"
                else:
                    end = run_metadata.started(datetime.fromtimestamp(old.since + self._keep, UTC))
                    yield f"user {user}: an old password is valid until {end}"


def _now() -> int:
    return int(run_metadata.now().timestamp())
