"""Where backups are: in a directory, or in a `Remote` of restic or rclone. And how a set is named there.

A remote is not a `Path`, which would turn the two slashes of a URL into one.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

from shardwright.errors import PlanError

PROGRAMS = ("restic", "rclone")
PARTIAL = "-partial"
"""Ends the name of a set that lacks shards, so that no pattern for whole sets matches it."""
_SET_NAME = re.compile(rf"(?P<cluster>.+)-(?P<time>\d{{8}}T\d{{6}}Z)-[0-9a-f]{{4}}({PARTIAL})?")
_PASSWORD = re.compile(r"(://[^/:]*:)[^/]*(?=@)")
_PARAMETERS = re.compile(r"""^(:?[^:,/]*,)(?:"[^"]*"|'[^']*'|[^:])*""")
"""Those of a connection string of rclone, such as ``:s3,secret_access_key=...:bucket``."""


@dataclass(frozen=True, slots=True, repr=False)
class Remote:
    """A repository of restic, a directory of rclone, or one set in them. Its text hides passwords.

    Attributes:
        program: one of `PROGRAMS`.
        address: as the program reads it. Empty for restic: the repository that its variables name.
    """

    program: str
    address: str

    @property
    def name(self) -> str:
        """The last part of the address."""
        return re.split("[/:]", self.address.rstrip("/"))[-1]

    @property
    def parent(self) -> Remote:
        """The address without its last part."""
        rest = self.address.rstrip("/").removesuffix(self.name)
        return Remote(self.program, rest if rest == "/" or rest.endswith(":/") else rest.removesuffix("/"))

    @property
    def masked(self) -> str:
        """The address without passwords."""
        address = _PARAMETERS.sub(r"\1***", self.address) if self.program == "rclone" else self.address
        return _PASSWORD.sub(r"\1***", address)

    def __truediv__(self, name: str) -> Remote:
        joined = not name or not self.address or self.address.endswith((":", "/"))
        return Remote(self.program, self.address + name if joined else f"{self.address}/{name}")

    def __repr__(self) -> str:
        return f"{self.program}:{self.masked}"


Place = Path | Remote


def is_remote(text: str) -> bool:
    """Return whether a text names a `Remote`, not a directory."""
    return text.startswith(tuple(f"{program}:" for program in PROGRAMS))


def read_place(text: str) -> Place:
    """Return the remote or the directory that a text names. For errors, see `read_remote`."""
    return read_remote(text) if is_remote(text) else Path(text).expanduser()


def read_remote(text: str) -> Remote:
    """Read ``restic:REPOSITORY`` or ``rclone:REMOTE:PATH``.

    Raises:
        PlanError: ``backup-remote-unknown``.
    """
    program, _, address = text.partition(":")
    if program not in PROGRAMS or (program == "rclone" and not address):
        found = "rclone: names no remote" if program == "rclone" else f"the copy destination begins with {program!r}"
        hint = (
            "for example: --copy-to rclone:vault:redis  or, for a directory of a host: --copy-to /srv/backup --via HOST"
        )
        raise PlanError("backup-remote-unknown", f"{found}, wanted restic:REPOSITORY or rclone:REMOTE:PATH", hint=hint)
    return Remote(program, address)


def cluster_of(name: str) -> str:
    """Return the cluster in the name of a set; empty if shardwright has not given that name."""
    found = _SET_NAME.fullmatch(name)
    return found["cluster"] if found else ""


def time_of(name: str) -> str:
    """Return the time in the name of a set, such as ``20260131T174205Z``; empty if it has none."""
    found = _SET_NAME.fullmatch(name)
    return found["time"] if found else ""
