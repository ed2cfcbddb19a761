"""`FakeUserRecord`: the `ports.UserRecord` of fake hosts."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from tests.kit.fake_runs.hosts import Hosts, users_in_file


@dataclass
class FakeUserRecord:
    hosts: Hosts

    def read(self) -> set[str]:
        return self.hosts.written_users.union(*map(users_in_file, self.hosts.files.values()))

    def note(self, declared: Collection[str]) -> None:
        self.hosts.written_users.update(declared)

    def forget(self, declared: Collection[str]) -> None:
        self.hosts.written_users.intersection_update(declared)
