"""Reads and extends known_hosts files, in the format of sshd(8).

paramiko's reader stops at the first damaged or `@` line, and has no wildcards. Hosts then pass for new ones.
"""

from __future__ import annotations

import base64
import fcntl
import hashlib
import hmac
import os
import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from shardwright.model.input_limits import CONFIGURATION_BYTES

AUTHORITY = "@cert-authority"
REVOKED = "@revoked"
_START_OF_NAMES = re.compile(rb"\s*(@\S+\s+\S*|[^#\s]\S*)")


@dataclass(frozen=True, slots=True)
class Entry:
    """One line. `marker` is empty for a host's own key, and `key` is in the wire format of ssh."""

    file: str
    number: int
    marker: str
    patterns: str
    key: bytes

    def matches(self, name: str) -> bool:
        """Whether the line is about this host, such as ``cache-1`` or ``[cache-1]:2222``."""
        if self.patterns.startswith("|1|"):
            salt, _, digest = self.patterns.removeprefix("|1|").partition("|")
            # ssh hashes a name in lower case, and paramiko looks it up as it is written.
            hashes = [hmac.digest(_decoded(salt), form.encode(), "sha1") for form in {name, name.lower()}]
            return _decoded(digest) in hashes
        found = [one for one in self.patterns.lower().split(",") if fits(one.removeprefix("!"), name.lower())]
        return bool(found) and not any(pattern.startswith("!") for pattern in found)

    def __str__(self) -> str:
        return f"{self.file}:{self.number}"


def read_entries(files: Iterable[str]) -> Iterator[Entry]:
    """The lines of these files. Like ssh, it skips damaged lines, and files that it can't read."""
    for file in files:
        for number, line in enumerate(_lines(file), 1):
            fields = [field.decode(errors="replace") for field in line.split()]
            marker = fields.pop(0) if line.lstrip().startswith(b"@") else ""
            if len(fields) < 3 or fields[0].startswith("#"):
                continue
            key = _decoded(fields[2])
            if type_of(key) == type_for(fields[1]):
                yield Entry(file, number, marker, fields[0], key)


def _lines(file: str) -> Iterator[bytes]:
    """A fleet's file may be of any size. It ends at a line that is too long to be one of such a file."""
    with suppress(OSError), open(file, "rb") as lines:
        while 0 < len(line := lines.readline(CONFIGURATION_BYTES)) < CONFIGURATION_BYTES:
            yield line


def append(file: str, line: str) -> None:
    """Add a line, also if the file is missing or its last line has no end."""
    Path(file).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with open(file, "ab+") as lines:
        lines.seek(max(0, lines.seek(0, os.SEEK_END) - 1))
        line_end = b"" if lines.read() in (b"", b"\n") else b"\n"
        lines.write(line_end + line.encode())


def take_back(file: str, line: str) -> bool:
    """Undo the last appending of `line`, which may have continued a line without an end. Returns whether there was one.

    It works in place: nothing before that text is written, and links, owner and mode stay.
    """
    if _last_appended(b"".join(_lines(file)), line.encode()) < 0:
        return False  # the file may be read-only
    with open(file, "rb+") as lines:
        _wait_for_other_runs(lines.fileno())
        text = lines.read()
        if (start := _last_appended(text, line.encode())) >= 0:
            lines.seek(start)
            lines.write(text[start:].removeprefix(line.encode()))
            lines.truncate()
    return True


def _last_appended(text: bytes, line: bytes) -> int:
    """Where `line` begins, or -1. The end of a line about `prod-cache-1` is no line about `cache-1`."""
    start = text.rfind(line)
    while start > 0 and _START_OF_NAMES.fullmatch(text, text.rfind(b"\n", 0, start) + 1, start):
        start = text.rfind(line, 0, start)
    return start


def _wait_for_other_runs(descriptor: int) -> None:
    """Lock the file until it is closed. Another run holds it only for a moment, so give up after a second."""
    for _ in range(100):
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(0.01)  # flock has no time limit
        except OSError:  # a network file system without locks
            return
        else:
            return


def line_for(name: str, key: bytes) -> str:
    """The line for a host's key, as ssh and pyinfra write it."""
    return f"{name} {type_of(key)} {base64.b64encode(key).decode()}\n"


def type_of(key: bytes) -> str:
    """The name that a key begins with, such as ``ssh-ed25519``."""
    length = int.from_bytes(key[:4])
    return key[4 : 4 + length].decode(errors="replace")


def type_for(algorithm: str) -> str:
    """The type of the keys that sign with this algorithm."""
    return re.sub("^rsa-sha2-(256|512)", "ssh-rsa", algorithm)


def fingerprint(key: bytes) -> str:
    """As `ssh-keygen -l` prints it."""
    return "SHA256:" + base64.b64encode(hashlib.sha256(key).digest()).decode().rstrip("=")


def fits(pattern: str, name: str) -> bool:
    """Whether a pattern with `*` and `?` matches the whole name."""
    if "*" not in pattern and "?" not in pattern:
        return pattern == name
    return re.fullmatch(re.escape(pattern).replace(r"\*", ".*").replace(r"\?", "."), name) is not None


def _decoded(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        return b""
