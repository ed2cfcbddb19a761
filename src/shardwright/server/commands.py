"""Builds the commands that change one server: its settings, users and data. Pure.

Only this module, `modes.cluster.commands` and `modes.cluster.migration_commands` build commands that change servers; a
test checks that. They do not know who sends these commands, or why.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Literal

from shardwright.model.secret import Secret
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Command, Reply

FLUSH_ALL: Command = ("FLUSHALL",)
RESET_STATISTICS: Command = ("CONFIG", "RESETSTAT")
"""For a server whose data is replaced. Nothing else clears its count of replicated commands that failed."""
BEYOND_KEYS = ("ACL", "CONFIG", "DEBUG", "MIGRATE", "MODULE", "REPLICAOF", "SLAVEOF")
"""The names of commands that reach files, programs or other servers."""
SAVE_SNAPSHOT: Command = ("BGSAVE",)
"""Starts a snapshot. The server refuses while it writes another one, or rewrites its append-only file."""
REWRITE_AOF: Command = ("BGREWRITEAOF",)
"""Starts a new append-only file from the data in memory. If the server is saving a snapshot, it does so afterwards."""
FLUSH_FUNCTIONS: Command = ("FUNCTION", "FLUSH", "SYNC")
"""Deletes all functions, which also writes to the replication stream."""
EMPTY_WRITE: Command = ("FUNCTION", "RESTORE", bytes.fromhex("0a005d9b5c400f7fa2da"), "APPEND")
"""A write that is replicated, needs no key, and changes nothing. It adds Redis 7.0's FUNCTION DUMP of no functions."""
EMPTY_SCRIPT: Command = ("EVAL", "return 0", 0)
"""Changes nothing. But the server can't know that, so it waits while writes are paused."""
GREET_PEERS: Command = ("PUBLISH", "shardwright:links", "")
"""Makes a node of a cluster send a packet over each of its bus links."""
LIST_FUNCTIONS: Command = ("FUNCTION", "LIST", "WITHCODE")
"""Changes nothing. `server.function_libraries` parses the reply."""

RELEASE_WRITES: Command = ("CLIENT", "UNPAUSE")
REWRITE_CONFIGURATION: Command = ("CONFIG", "REWRITE")
SAVE_USERS: Command = ("ACL", "SAVE")
"""Fails without an `aclfile`. With one, `REWRITE_CONFIGURATION` saves no users."""
START_REPLICATION = "PSYNC"
SEND_SNAPSHOT: Command = ("SYNC",)
SEND_REPLIES: Command = ("CLIENT", "REPLY", "ON")
"""Changes nothing on a new connection. It shows whether the user may skip replies."""
WHOLE_DATABASES = ("FLUSHALL", "FLUSHDB", "SWAPDB")
"""The commands that change all keys of a database without naming them."""

DETACH_SETTINGS: Mapping[str, str] = MappingProxyType(
    {"min-replicas-to-write": "1", "min-replicas-max-lag": "5", "replica-priority": "0"}
)
"""A server gets these when a run releases it from its primary. Then it refuses writes, and no Sentinel promotes it."""

CERTIFICATE_FILES: Command = ("CONFIG", "GET", "tls-cert-file", "tls-key-file")
"""Changes nothing. Pass the reply to `load_certificate`."""


def hold_writes(milliseconds: int) -> Command:
    """Pause the writes of all clients for this time. They wait, and get no error."""
    return ("CLIENT", "PAUSE", milliseconds, "WRITE")


def load_certificate(files: Reply) -> Command:
    """Reload certificate and key from `files`, the reply to `CERTIFICATE_FILES`. Both at once, as they must match."""
    assert isinstance(files, Sequence)
    return ("CONFIG", "SET", *(word for word in files if isinstance(word, bytes)))


def snapshot_options(product: str, version: str, *, from_disk: bool) -> tuple[Command, ...]:
    """Make `SEND_SNAPSHOT` send a snapshot over this connection, and nothing after it. Await each answer before that.

    Args:
        product: that of the server.
        version: that of the server. Unless it is told, Valkey 9 writes an old format, and fails if a field
            of a hash has a time to live.
        from_disk: make it save the snapshot first, as BGSAVE does. Its fork then ends early, however slow the copy is.
    """
    options = [("rdb-only", "1")]
    if not from_disk:
        options.append(("capa", "eof"))
    if product == "valkey" and not version.startswith("7."):
        options.append(("version", version))
    return tuple(("REPLCONF", *option) for option in options)


def send_snapshot_with(change: Command, undo: Command) -> tuple[Command, ...]:
    """`SEND_SNAPSHOT`, between a change of a setting and its undoing. Only the snapshot is answered.

    Send these commands in one write. The server then runs them in a row, so it restores the setting even if the sender
    is killed. A transaction can't contain SYNC. The other replies are skipped, because a server refuses SYNC while a
    reply is pending, and afterwards drops a replica that causes one.
    """
    skip_reply: Command = ("CLIENT", "REPLY", "SKIP")
    return skip_reply, change, SEND_SNAPSHOT, skip_reply, undo


def load_function(code: bytes, *, replace: bool = False) -> Command:
    """Load a library; its name is in its code. If it exists, the server refuses, or replaces it with `replace`."""
    return ("FUNCTION", "LOAD", *(("REPLACE",) if replace else ()), code)


def list_library(name: str) -> Command:
    """Like `LIST_FUNCTIONS`, for one library."""
    return (*LIST_FUNCTIONS, "LIBRARYNAME", name)


def delete_library(name: str) -> Command:
    """Delete a library. The server refuses if it has none of this name."""
    return ("FUNCTION", "DELETE", name)


def remove_canary(key: str) -> tuple[Command, ...]:
    """Delete the test key of a proof.

    SUBSTR is an old name of GETRANGE that clients do not use. So its count in the server's statistics says how many of
    the SETs and DELs there were ours: see `write_counts`.
    """
    return ("DEL", key), ("SUBSTR", key, 0, 0)


RESTORING = "shardwright:restoring"
"""This key exists while a backup is restored into a cluster. Its value is the name of the set."""
END_RESTORE: Command = ("DEL", RESTORING)


def begin_restore(backup: str) -> Command:
    """Note in the cluster that this set is being restored."""
    return ("SET", RESTORING, backup)


def packed_restores(rows: Iterable[tuple[bytes, bytes, bytes]], *, replace: bool) -> list[bytes]:
    """Create keys. There may be millions, so these commands are already encoded in the Redis protocol.

    Args:
        rows: each key; when it expires, as digits of Unix milliseconds (0: never); and its value as DUMP returns it.
        replace: replace a key if it exists. Otherwise, the server refuses.
    """
    form = b"$7\r\nRESTORE\r\n" + b"$%d\r\n%b\r\n" * 3 + b"$6\r\nABSTTL\r\n"
    form = b"*6\r\n" + form + b"$7\r\nREPLACE\r\n" if replace else b"*5\r\n" + form
    return [form % (len(key), key, len(expires), expires, len(value), value) for key, expires, value in rows]


def restore_in_pieces(
    key: bytes, expires: bytes, length: int, pieces: Iterable[bytes], *, replace: bool
) -> Iterator[bytes]:
    """Like `packed_restores`, for one key whose value of `length` bytes comes in pieces."""
    (command,) = packed_restores([(key, expires, b"")], replace=replace)
    before, _, after = command.rpartition(b"$0\r\n")
    yield b"%b$%d\r\n" % (before, length)
    yield from pieces
    yield after


def restore_key(key: bytes, expires: bytes, value: bytes) -> Command:
    """Create one key; see `packed_restores`."""
    return ("RESTORE", key, expires, value, "ABSTTL")


def packed_set(key: bytes, expires: bytes, value: bytes, *, replace: bool) -> bytes:
    """Create a string; see `packed_restores`. If it exists and stays, the reply is nil."""
    words, options = (3, b"") if replace else (4, b"$2\r\nNX\r\n")
    if expires != b"0":
        words, options = words + 2, b"%b$4\r\nPXAT\r\n$%d\r\n%b\r\n" % (options, len(expires), expires)
    return b"*%d\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n%b" % (words, len(key), key, len(value), value, options)


def delete_key(key: bytes, *more: bytes) -> Command:
    """Delete keys. The server frees large ones in the background."""
    return ("UNLINK", key, *more)


TALLY: Command = ("PUBSUB", "SHARDNUMSUB")
"""Changes nothing, is cheap, and answers in one line. An import counts its own writes with it."""
_TALLIED = """#!lua
local function write(...)
    local reply = redis.pcall(...)
    redis.pcall('PUBSUB', 'SHARDNUMSUB')
    return reply
end
"""
"""Begins a script whose `write` sends `TALLY` after the command, and returns an error as a value."""


def load_script(code: bytes) -> Command:
    """Put a script into the server's cache, which is neither saved nor replicated."""
    return ("SCRIPT", "LOAD", code)


def find_script(sha1: str) -> Command:
    """Changes nothing. The reply is ``[1]`` if the cache has the script with this digest."""
    return ("SCRIPT", "EXISTS", sha1)


_BUILD = (
    _TALLIED.encode()
    + b"""
local key, expires, old = KEYS[1], ARGV[1], ARGV[3]
if old == 'keep' and redis.call('EXISTS', key) == 1 then return {ok = 'OK'} end
if old == 'replace' then write('UNLINK', key) end
for _, words in ipairs(cmsgpack.unpack(ARGV[2])) do
    table.insert(words, words[1] == 'XGROUP' and 3 or 2, key)
    local reply = write(unpack(words))
    if type(reply) == 'table' and reply.err then
        write('UNLINK', key)
        return {err = 'ERR ' .. words[1] .. ': ' .. reply.err}
    end
end
local reply
if expires:sub(1, 1) == '+' then
    reply = write('PEXPIRE', key, expires:sub(2))
elseif expires ~= '0' then
    reply = write('PEXPIREAT', key, expires)
end
return type(reply) == 'table' and reply or {ok = 'OK'}
"""
)
_BUILD_SHA = hashlib.sha1(_BUILD, usedforsecurity=False).hexdigest().encode()
PREPARE_BUILDS: Command = load_script(_BUILD)
"""A server needs this once before `build_key`."""
HAS_BUILDS: Command = ("SCRIPT", "EXISTS", _BUILD_SHA)
"""Whether a server has got `PREPARE_BUILDS` since its start."""


def build_key(key: bytes, expires: bytes, commands: bytes, old: Literal[b"keep", b"replace", b"extend"]) -> Command:
    """Create a key by commands, all at once. If one fails, the key is deleted, and the error begins with its name.

    Args:
        key: its name.
        expires: as for `packed_restores`; or a plus sign, and the milliseconds that it lives.
        commands: a list of commands without the key, in MessagePack.
        old: what happens if the key exists.
    """
    return ("EVALSHA", _BUILD_SHA, b"1", key, expires, commands, old)


_PUBLISH = (
    _TALLIED
    + """
local built, key = KEYS[1], KEYS[2]
if ARGV[2] == 'keep' and redis.call('EXISTS', key) == 1 then return write('UNLINK', built) end
write('UNLINK', key)
if redis.call('EXISTS', built) == 0 then return 0 end
local renamed = write('RENAME', built, key)
if renamed.err then return renamed end
return ARGV[1] == '0' and write('PERSIST', key) or write('PEXPIREAT', key, ARGV[1])
"""
)


def publish_key(built: bytes, key: bytes, expires: bytes, *, replace: bool) -> Command:
    """Give a key that was built under another name of the same slot its real name, and its time to live."""
    return ("EVAL", _PUBLISH, 2, built, key, expires, "replace" if replace else "keep")


_CALL_EACH = """
local replies, at = {}, 1
while at <= #ARGV do
    local words = {}
    for n = 1, tonumber(ARGV[at]) do words[n] = ARGV[at + n] end
    replies[#replies + 1], at = redis.call(unpack(words)), at + #words + 1
end
return replies
"""


def as_owner_of(slots: SlotSet, commands: Iterable[Command]) -> tuple[Command, ...]:
    """Run commands on keys of unowned slots, in a transaction that takes the slots and drops them again.

    No client or peer sees the server own them. A script runs the commands, because a server checks the slots of other
    commands when it queues them. The second part of the last reply lists their replies.
    """
    bounds = [bound for r in slots.ranges() for bound in (r.first, r.last)]
    script: Command = ("EVAL", _CALL_EACH, 0, *(word for command in commands for word in (len(command), *command)))
    return ("MULTI",), ("CLUSTER", "ADDSLOTSRANGE", *bounds), script, ("CLUSTER", "DELSLOTSRANGE", *bounds), ("EXEC",)


def config_set(name: str, value: str | Secret) -> Command:
    """Change a setting of a running server."""
    return ("CONFIG", "SET", name, value)


def config_set_all(settings: Iterable[tuple[str, str]]) -> Command:
    """Change several settings of a running server at once. If the server refuses one, it changes none."""
    return ("CONFIG", "SET", *(word for pair in settings for word in pair))


def acl_set_user(user: str, *rules: str | Secret) -> Command:
    """Change the rules of a user."""
    return ("ACL", "SETUSER", user, *rules)


def delete_user(user: str) -> Command:
    """Delete a user. This closes all its connections, also the links of replicas."""
    return ("ACL", "DELUSER", user)


def close_sessions(user: str) -> Command:
    """Close all connections of a user, except the one that sends this."""
    return ("CLIENT", "KILL", "USER", user)
