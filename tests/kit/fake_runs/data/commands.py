"""`DataCommands`: what the verbs that carry data ask of any server, for strings that never expire.

A function library is an entry beside the keys, so the fakes replicate and save it as they do keys. No Lua runs: each
script of the product is known by its first argument, or by a command in its text.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from hashlib import sha1

from tests.kit.fake_cluster.replies import OK

from shardwright.model.wire import ReplyError

Entries = Mapping[bytes, bytes]
LIBRARY = b"library:"
MAGIC = b"VALKEY080"
WRITES = (b"set", b"del", b"unlink", b"restore", b"flushall", b"function|load", b"function|delete", b"function|flush")
_WITH_SUBCOMMANDS = (b"function", b"pubsub", b"config", b"script")


def snapshot_of(entries: Entries) -> bytes:
    return MAGIC + json.dumps({name.decode(): value.decode() for name, value in entries.items()}).encode()


def entries_in(snapshot: bytes) -> dict[bytes, bytes]:
    return {name.encode(): value.encode() for name, value in json.loads(snapshot.removeprefix(MAGIC)).items()}


def keys_in(entries: Entries) -> dict[bytes, bytes]:
    return {name: value for name, value in entries.items() if not name.startswith(LIBRARY)}


@dataclass
class Statistics:
    """What ends with the process: the counts of its commands, and its cache of scripts."""

    calls: Counter[bytes] = field(default_factory=Counter)
    scripts: set[bytes] = field(default_factory=set)

    def count(self, name: bytes, subcommand: bytes = b"") -> None:
        name = name.lower()
        self.calls[name + b"|" + subcommand.lower() if name in _WITH_SUBCOMMANDS else name] += 1

    def info(self) -> dict[str, str]:
        return {f"cmdstat_{name.decode()}": f"calls={calls}" for name, calls in self.calls.items()}


@dataclass(eq=False)
class DataCommands:
    """One command on `entries`. `write` sets an entry, or deletes it for None, and returns why it can't."""

    entries: Entries
    statistics: Statistics = field(default_factory=Statistics)
    write: Callable[[bytes, bytes | None], object] = lambda *_: ReplyError("READONLY")

    def answer(self, name: bytes, *words: bytes) -> object:
        return getattr(self, f"do_{name.decode().lower()}")(*words)

    def do_sync(self) -> object:
        return snapshot_of(self.entries)

    def do_replconf(self, *_options: bytes) -> object:
        return OK

    def do_exists(self, *keys: bytes) -> object:
        return sum(key in self.entries for key in keys)

    def do_dbsize(self) -> object:
        return len(keys_in(self.entries))

    def do_type(self, key: bytes) -> object:
        return b"string" if key in self.entries else b"none"

    def do_substr(self, key: bytes, *_range: bytes) -> object:
        return self.entries.get(key, b"")[:1]

    def do_pexpiretime(self, key: bytes) -> object:
        return -1 if key in self.entries else -2

    def do_memory(self, _usage: bytes, key: bytes, *_samples: bytes) -> object:
        return 100 if key in self.entries else None

    def do_restore(self, key: bytes, expires: bytes, dump: bytes, *options: bytes) -> object:
        if key in self.entries and b"REPLACE" not in options:
            return ReplyError("BUSYKEY Target key name already exists.")
        is_expired = expires != b"0"
        return OK if is_expired else self.write(key, dump[1:-10]) or OK

    def do_command(self, _info: bytes, *names: bytes) -> object:
        return [[name.lower(), -1, [b"write"] if name in WRITES else []] for name in names]

    def do_script(self, action: bytes, word: bytes) -> object:
        if action == b"EXISTS":
            return [int(word in self.statistics.scripts)]
        self.statistics.scripts.add(_digest(word))
        return _digest(word)

    def do_function(self, action: bytes, *words: bytes) -> object:
        names = [name.removeprefix(LIBRARY) for name in self.entries if name.startswith(LIBRARY)]
        match action:
            case b"LIST":
                listed = [name for name in names if b"LIBRARYNAME" not in words or name == words[-1]]
                return [[b"library_name", name, b"library_code", self.entries[LIBRARY + name]] for name in listed]
            case b"LOAD":
                name = re.match(rb"#!lua name=(\w+)", words[-1])[1]
                if name in names and b"REPLACE" not in words:
                    return ReplyError(f"ERR Library '{name.decode()}' already exists")
                return self.write(LIBRARY + name, words[-1]) or name
            case b"DELETE" if words[0] not in names:
                return ReplyError("ERR Library not found")
        # Each of these is replicated, even if it changes nothing. Runs restore only an empty dump.
        deleted = {b"DELETE": words, b"FLUSH": names or [b""], b"RESTORE": [b""]}[action]
        for name in deleted:
            if refusal := self.write(LIBRARY + name, None):
                return refusal
        return OK

    def do_eval_ro(self, script: bytes, _keys: bytes, *words: bytes) -> object:
        keys = keys_in(self.entries)
        match words:
            case ():
                reply = 1
            case (b"scan", separator, *_):
                reply = [b"0", None, separator.join(keys) or None, 0]
            case (b"summary", *names):
                reply = b"\n".join(map(self._summary, names))
            case (b"digests", separator, text, *_):
                names = text.split(separator)
                reply = b"%d %b 0" % (len(names), _digest(b"".join(map(self._summary, names))))
            case (b"absent", separator, text):
                reply = b" ".join(b"%d" % n for n, name in enumerate(text.split(separator)) if name not in keys)
            case (b"count", separator, text):
                reply = self.do_exists(*text.split(separator))
            case (b"survey", _, _, _, separator, *_):
                reply = [b"0", separator.join(keys) or None, b"", []]
            case (b"rows", _, _, _, separator, _, _, *names):
                rows = [(key, b"0", b"d" if key in keys else b"x", self._dump(key)) for key in names or keys]
                reply = [b"0", [], [separator.join(row) for row in rows]]
            case (_, separator, _, most, pattern) if b"'DUMP'" in script:
                names = [key for key in keys if fnmatchcase(key, pattern)]
                rows = [(key, b"0", b"100" if most == b"0" else self._dump(key)) for key in names]
                reply = [b"0", [], [separator.join(row) for row in rows]]
            case _:
                assert b"'MEMORY'" in script, f"the fake lacks the script that gets {words}"
                reply = 100 * len(words)
        return reply

    def _summary(self, key: bytes) -> bytes:
        value = self.entries.get(key)
        return b"none" if value is None else b"string -1 %d %b" % (len(value), _digest(value))

    def _dump(self, key: bytes) -> bytes:
        return b"\0" + self.entries.get(key, b"") + bytes(10)


NAMES = frozenset(name.removeprefix("do_") for name in vars(DataCommands) if name.startswith("do_"))


def _digest(text: bytes) -> bytes:
    return sha1(text).hexdigest().encode()
