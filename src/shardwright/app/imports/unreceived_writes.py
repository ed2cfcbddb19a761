"""Narrows the files of a cut-off primary to the keys that it wrote after the cut.

The new primary has received all earlier writes. If it lacks one of their keys, a client has deleted that key since.
The guard notes how many bytes of the replication stream were not received. That stream has the same commands as the
append-only file, and some more. So as many bytes at the end of that file include all lost writes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from shardwright.imports.control.source import Source
from shardwright.server.commands import delete_key

MOST_NAMES = 2_000_000
"""More words would take over 150 MB of memory."""


def names_written_last(directory: Path, length: int) -> set[int] | None:
    """Return the hash of each argument in the last `length` bytes of commands; None if any key may have been written.

    Which arguments are keys depends on the command, so all count. `directory` has files that a server has loaded.
    """
    try:
        parts = sorted(directory.glob("appendonlydir/*.incr.aof"), key=lambda part: int(part.name.split(".")[-3]))
        earlier_bytes = sum(size for size, _ in _commands(parts)) - length
    except ValueError:
        return None
    if earlier_bytes < 0:  # a rewrite has moved some of these writes into the base
        return None
    names: set[int] = set()
    for size, (command, *arguments) in _commands(parts):
        earlier_bytes -= size
        if earlier_bytes >= 0:
            continue
        # Commands of modules may write keys that they don't name.
        if command.upper() == b"SWAPDB" or b"." in command or len(names) > MOST_NAMES:
            return None
        names.update(map(hash, arguments))
    return names


def _commands(parts: Sequence[Path]) -> Iterator[tuple[int, list[bytes]]]:
    """The bytes and the words of each command. It leaves out what replicas may not get: annotations, and SELECT."""
    for part in parts:
        with part.open("rb") as file:
            while header := file.readline():
                if header.startswith(b"#"):
                    continue
                size, words = len(header), []
                for _ in range(int(header[1:])):
                    line = file.readline()
                    word = file.read(int(line[1:]) + 2)
                    size += len(line) + len(word)
                    words.append(word[:-2])
                if words and words[0].upper() != b"SELECT":
                    yield size, words


def drop_other_keys(source: Source, names: set[int]) -> None:
    """Delete the keys without such a name from a throw-away server."""
    for database in source.load().databases:
        for keys in source.scan(database):
            if others := [key for key in keys if hash(key) not in names]:
                source.ask(delete_key(*others), database=database)
