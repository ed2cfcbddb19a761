"""Answers the commands of a fake server.

Like real servers, it checks the login first, then the slot, then runs the command.

CLUSTER commands are in `cluster_commands`, MIGRATE and slot migrations in `migration`, and passwords and settings in
`admin`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from hashlib import sha1
from typing import TYPE_CHECKING, Final, cast

from shardwright.model.secret import Secret
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command, Reply, ReplyError

from . import admin, cluster_commands, migration, replication, reports
from .replies import NO_REPLICAS, NOT_INTEGER, OK, PENDING, SYNTAX, Answered, arity
from .session import Session
from .users import EVERYTHING, is_open

if TYPE_CHECKING:
    from .server import FakeServer


@dataclass(frozen=True)
class Spec:
    """A command: smallest and largest number of words, whether it writes, and where its keys are."""

    run: Callable[[FakeServer, Session, list[bytes]], Answered]
    least: int = 1
    most: int = 10**9
    writes: bool = False
    keys: Callable[[list[bytes]], list[bytes]] | None = None


@lru_cache(maxsize=4_096)
def words(command: Command) -> tuple[bytes, ...]:
    """The words of a command, as sent to a server."""
    plain = (w.reveal() if isinstance(w, Secret) else w for w in command)
    return tuple(w if isinstance(w, bytes) else str(w).encode() for w in plain)


def execute(s: FakeServer, session: Session, argv: list[bytes]) -> Answered:
    """Answer one command."""
    name = argv[0].decode("latin-1").lower()
    spec = COMMANDS.get(name)
    if spec is None:
        rest = "".join(f"'{a.decode('latin-1')}' " for a in argv[1:])
        return ReplyError(f"ERR unknown command '{argv[0].decode('latin-1')}', with args beginning with: {rest}")
    if not spec.least <= len(argv) <= spec.most:
        return arity(name)
    if name != "auth" and (denial := _denied(s, session, argv)):
        return denial
    if session.queued is not None and name != "exec":
        session.queued.append(argv)
        return b"QUEUED"
    asking, session.asking = session.asking, False
    if spec.keys is not None:
        elsewhere = redirect(s, session, spec, argv, asking)
        if elsewhere is not None:
            s.errors[elsewhere.message.partition(" ")[0]] += 1
            return elsewhere
    if spec.writes:
        if s.is_paused and not s.myself.replica:
            session.asking = asking
            return PENDING
        refused = _unwritable(s)
        if refused is not None:
            return refused
    return spec.run(s, session, argv)


def _denied(s: FakeServer, session: Session, argv: list[bytes]) -> ReplyError | None:
    if not session.logged_in and not is_open(s.users):
        return ReplyError("NOAUTH Authentication required.")
    user = s.users[session.user]
    if user.rules != EVERYTHING and not user.may(tuple(word.decode("latin-1") for word in argv[:2])):
        return ReplyError(f"NOPERM User {user.name} has no permissions to run the '{argv[0].decode().lower()}' command")
    return None


def _unwritable(s: FakeServer) -> ReplyError | None:
    needed = int(s.settings["min-replicas-to-write"])
    if s.myself.replica:
        return ReplyError("READONLY You can't write against a read only replica.")
    if needed and reports.good_replicas(s) < needed:
        return NO_REPLICAS
    return None


def redirect(s: FakeServer, session: Session, spec: Spec, argv: list[bytes], asking: bool) -> ReplyError | None:
    """The redirection or error for keys that are not on this server; None if they are."""
    keys = spec.keys(argv) if spec.keys else []
    slots = list(dict.fromkeys(slot_of(key) for key in keys))
    if not slots:
        return None
    crossing = ReplyError("CROSSSLOT Keys in request don't hash to the same slot")
    if len(slots) > 1 and s.number >= (8, 8):  # Redis 8.8 and Valkey 9
        return crossing
    slot = slots[0]
    owner = s.owner_of(slot)
    if owner is None:
        return ReplyError("CLUSTERDOWN Hash slot not served")
    if len(slots) > 1:
        return crossing
    if not s.ok:
        return ReplyError("CLUSTERDOWN The cluster is down")
    return _by_owner(s, session, spec, keys, slot, asking)


def _by_owner(
    s: FakeServer, session: Session, spec: Spec, keys: list[bytes], slot: int, asking: bool
) -> ReplyError | None:
    owner = s.owner_of(slot)
    assert owner is not None
    missing = [key for key in keys if s.store.get(key, s.clock.now()) is None]
    moving = slot in s.migrating or slot in s.importing
    if moving and spec.run is migration.migrate:
        return None
    if owner is s.myself and slot in s.migrating and missing:
        if len(missing) < len(set(keys)):
            return ReplyError("TRYAGAIN Multiple keys request during rehashing of slot")
        target = s.peers.get(s.migrating[slot])
        return _to("ASK", slot, target.at) if target is not None else None
    if owner is s.myself:
        return None
    if slot in s.importing and asking:
        if len(keys) > 1 and missing:
            return ReplyError("TRYAGAIN Multiple keys request during rehashing of slot")
        return None
    if s.myself.replica and session.readonly and not spec.writes and owner.id == s.myself.primary_id:
        return None
    return _to("MOVED", slot, owner.at)


def _to(word: str, slot: int, at: tuple[str, int, int]) -> ReplyError:
    return ReplyError(f"{word} {slot} {at[0]}:{at[1]}")


def _shutdown(s: FakeServer, _session: Session, _argv: list[bytes]) -> Answered:
    s.cluster.kill(s)
    return PENDING  # the client then finds its connection closed


def _ping(_s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    return argv[1] if len(argv) > 1 else b"PONG"


def _get(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    return s.store.get(argv[1], s.clock.now())


def _mget(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    return [s.store.get(key, s.clock.now()) for key in argv[1:]]


def _exists(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    return sum(s.store.get(key, s.clock.now()) is not None for key in argv[1:])


def _set(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    ends, rest, present = None, [w.upper() for w in argv[3:]], s.store.get(argv[1], s.clock.now()) is not None
    only: bytes | None = None
    while rest:
        word = rest.pop(0)
        if word in (b"NX", b"XX") and only in (None, word):
            only = word
        elif word in (b"EX", b"PX") and rest and ends is None:
            amount = rest.pop(0)
            if not amount.lstrip(b"-").isdigit():
                return NOT_INTEGER
            if int(amount) <= 0:
                return ReplyError("ERR invalid expire time in 'set' command")
            ends = s.clock.now() + int(amount) / (1 if word == b"EX" else 1000)
        else:
            return SYNTAX
    if (only == b"NX" and present) or (only == b"XX" and not present):
        return None
    replication.write(s, (argv[1], argv[2], ends))
    return OK


def _del(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    found = [key for key in dict.fromkeys(argv[1:]) if s.store.get(key, s.clock.now()) is not None]
    for key in found:
        replication.write(s, (key, None, None))
    return len(found)


def _incr(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    value = s.store.get(argv[1], s.clock.now()) or b"0"
    if not value.lstrip(b"-").isdigit():
        return NOT_INTEGER
    replication.write(s, (argv[1], str(int(value) + 1).encode(), None))
    return int(value) + 1


def _flush(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    if len(argv) > 1 and argv[1].upper() not in (b"SYNC", b"ASYNC"):
        return SYNTAX
    replication.write(s, replication.FLUSH)
    return OK


def _function(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    """FUNCTION LIST and FLUSH. There are never any functions, but a flush is still replicated."""
    if argv[1].upper() == b"LIST":
        return []
    if [w.upper() for w in argv[1:]] not in ([b"FLUSH"], [b"FLUSH", b"SYNC"], [b"FLUSH", b"ASYNC"]):
        return SYNTAX
    replication.write(s, replication.NO_KEY)
    return OK


def _mode(name: str, value: bool) -> Callable[[FakeServer, Session, list[bytes]], Reply]:
    def change(_s: FakeServer, session: Session, _argv: list[bytes]) -> Reply:
        setattr(session, name, value)
        return OK

    return change


def _multi(_s: FakeServer, session: Session, _argv: list[bytes]) -> Reply:
    session.queued = []
    return OK


def _exec(s: FakeServer, session: Session, _argv: list[bytes]) -> Reply:
    """EXEC, for commands that do not block."""
    queued, session.queued = session.queued, None
    if queued is None:
        return ReplyError("ERR EXEC without MULTI")
    return [cast("Reply", execute(s, session, argv)) for argv in queued]


def _publish(s: FakeServer, _session: Session, _argv: list[bytes]) -> Reply:
    """Nobody subscribes here, but the message tells all peers the epoch of its sender."""
    s.cluster.changed(s)
    return 0


def _select(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    refused = "DB index is out of range" if s.valkey_9 else "SELECT is not allowed in cluster mode"
    return OK if argv[1] == b"0" else ReplyError(f"ERR {refused}")


def _wait(s: FakeServer, session: Session, argv: list[bytes]) -> Answered:
    if not (argv[1].isdigit() and argv[2].isdigit()):
        return NOT_INTEGER
    wanted, limit = int(argv[1]), int(argv[2]) / 1000
    session.waiting_since = session.waiting_since if session.waiting_since is not None else s.clock.now()
    reached = sum(feed.online and feed.acked >= s.copying.offset for feed in s.copying.feeds)
    if reached < wanted and (not limit or s.clock.now() - session.waiting_since < limit):
        return PENDING
    session.waiting_since = None
    return reached


def _info(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    return reports.info(s, {w.decode("latin-1").lower() for w in argv[1:]}).encode()


def _client(s: FakeServer, session: Session, argv: list[bytes]) -> Reply:
    """CLIENT PAUSE of writes, UNPAUSE, KILL USER, LIST, and LIST TYPE MASTER: the link to the primary, if it is up."""
    if argv[1].upper() == b"PAUSE":
        s.paused_until = max(s.paused_until, s.clock.now() + int(argv[2]) / 1000)
        return OK
    if argv[1].upper() == b"UNPAUSE":
        s.paused_until = 0.0
        return OK
    if [w.upper() for w in argv[1:3]] == [b"KILL", b"USER"]:
        return _kill_user(s, session, argv[3].decode(), spares_links=len(argv) > 4)
    if [w.upper() for w in argv[1:]] == [b"LIST"]:
        clients = [*(("S", _user_of(feed)) for feed in s.copying.feeds), *(("N", user) for user in s.open_sessions)]
        return "".join(f"id=3 name= flags={flags} user={user}\n" for flags, user in clients).encode()
    if [w.upper() for w in argv[1:]] != [b"LIST", b"TYPE", b"MASTER"]:
        return SYNTAX
    link = s.copying.link
    if link is None or not link.online:
        return b""
    age = int(s.clock.now() - link.began)
    return f"id=3 addr={s.peers[s.myself.primary_id or ''].at[0]} age={age} idle=0 flags=M db=0\n".encode()


def _kill_user(s: FakeServer, session: Session, user: str, *, spares_links: bool) -> Reply:
    """Close the connections of a user, but not this one. The reply counts only those of replicas."""
    s.kills[user] = s.kills.get(user, 0) + 1
    session.kills_seen = s.kills.get(session.user, 0)
    feeds = [feed for feed in s.copying.feeds if _user_of(feed) == user and not spares_links]
    s.open_sessions = [other for other in s.open_sessions if other != user]
    for feed in feeds:
        replication.close(feed)
    return len(feeds)


def _user_of(feed) -> str:
    return feed.replica.settings["masteruser"] or "default"


def _time(s: FakeServer, _session: Session, _argv: list[bytes]) -> Reply:
    now = s.clock.now()
    return [str(int(now)).encode(), str(int(now % 1 * 1e6)).encode()]


def _dbsize(s: FakeServer, _session: Session, _argv: list[bytes]) -> Reply:
    return len(s.store)


def _memory(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    """MEMORY USAGE, with about the same result as a real server for a short string."""
    if argv[1].upper() != b"USAGE":
        return SYNTAX
    value = s.store.get(argv[2], s.clock.now())
    return None if value is None else 56 + len(argv[2]) + len(value)


def _dump(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    """DUMP, in a format of its own: the value, and ten bytes that stand for version and checksum."""
    value = s.store.get(argv[1], s.clock.now())
    return None if value is None else b"\0" + value + bytes(10)


def _scan(s: FakeServer, _session: Session, argv: list[bytes]) -> Reply:
    """SCAN CURSOR COUNT N. The cursor is the number of keys that earlier pages had."""
    first, end, keys = int(argv[1]), int(argv[1]) + int(argv[3]), [*s.store.values()]
    return [str(end if end < len(keys) else 0).encode(), [*keys[first:end]]]


def _summaries(s: FakeServer, session: Session, argv: list[bytes]) -> Reply:
    """EVAL_RO of `key_digests.lua`, for the summaries of short strings. It does not show TTLs.

    Of `batch_digests.lua`, it knows the scan, without types and long names.
    """
    if argv[3] == b"scan":
        cursor, keys = _scan(s, session, [b"SCAN", argv[5], b"COUNT", argv[6]])
        return [cursor, None, argv[4].join(keys) if keys else None, 0]
    lines = []
    for key in argv[4:]:
        value = s.store.get(key, s.clock.now())
        if redirect(s, session, COMMANDS["get"], [b"GET", key], asking=False):
            lines.append("?")
        else:
            lines.append("none" if value is None else f"string -1 {len(value)} {sha1(value).hexdigest()}")
    return "\n".join(lines).encode()


def _modules(_: FakeServer, __: Session, ___: list[bytes]) -> Answered:
    """MODULE LIST, without the modules that some engines have built in."""
    return []


def _command(_: FakeServer, __: Session, argv: list[bytes]) -> Answered:
    """COMMAND INFO, with only the names. No command is renamed."""
    return [[name.lower()] for name in argv[2:]]


def _role(s: FakeServer, _session: Session, _argv: list[bytes]) -> Reply:
    c = s.copying
    if s.myself.replica:
        at = s.peers[s.myself.primary_id or ""].at
        return [b"slave", at[0].encode(), at[1], b"connected" if c.up else b"connect", c.offset]
    feeds: list[Reply] = [
        [f.replica.at[0].encode(), str(f.replica.at[1]).encode(), str(f.acked).encode()] for f in c.feeds
    ]
    return [b"master", c.offset, feeds]


def _one(argv: list[bytes]) -> list[bytes]:
    return argv[1:2]


def _second(argv: list[bytes]) -> list[bytes]:
    return argv[2:3]


def _all(argv: list[bytes]) -> list[bytes]:
    return argv[1:]


COMMANDS: dict[str, Spec] = {
    "ping": Spec(_ping, 1, 2),
    "get": Spec(_get, 2, 2, keys=_one),
    "mget": Spec(_mget, 2, keys=_all),
    "exists": Spec(_exists, 2, keys=_all),
    "set": Spec(_set, 3, writes=True, keys=_one),
    "del": Spec(_del, 2, writes=True, keys=_all),
    "unlink": Spec(_del, 2, writes=True, keys=_all),
    "incr": Spec(_incr, 2, 2, writes=True, keys=_one),
    "flushall": Spec(_flush, 1, writes=True),
    "function": Spec(_function, 2, writes=True),
    "shutdown": Spec(_shutdown, 1, 2),
    "dbsize": Spec(_dbsize, 1, 1),
    "time": Spec(_time, 1, 1),
    "readonly": Spec(_mode("readonly", True), 1, 1),
    "readwrite": Spec(_mode("readonly", False), 1, 1),
    "asking": Spec(_mode("asking", True), 1, 1),
    "select": Spec(_select, 2, 2),
    "publish": Spec(_publish, 3, 3),
    "multi": Spec(_multi, 1, 1),
    "exec": Spec(_exec, 1, 1),
    "wait": Spec(_wait, 3, 3),
    "auth": Spec(admin.auth, 2, 3),
    "acl": Spec(admin.acl, 2),
    "config": Spec(admin.config, 2),
    "info": Spec(_info, 1),
    "client": Spec(_client, 2),
    "bgsave": Spec(lambda s, *_: s.save().encode(), 1, 2),
    "bgrewriteaof": Spec(lambda s, *_: s.rewrite().encode(), 1, 1),
    "module": Spec(_modules, 2, 2),
    "command": Spec(_command, 3),
    "role": Spec(_role, 1, 1),
    "memory": Spec(_memory, 3, 3, keys=_second),
    "dump": Spec(_dump, 2, 2, keys=_one),
    "scan": Spec(_scan, 4, 4),
    "eval_ro": Spec(_summaries, 5),
    "cluster": Spec(cluster_commands.run, 2),
    "migrate": Spec(migration.migrate, 6, writes=True, keys=migration.keys_of),
}
READS: Final = frozenset(
    {
        "ping",
        "get",
        "mget",
        "exists",
        "dbsize",
        "readonly",
        "readwrite",
        "asking",
        "select",
        "multi",
        "exec",
        "wait",
        "auth",
        "info",
        "module",
        "command",
        "role",
        "memory",
        "dump",
        "scan",
        "eval_ro",
        "watch",
        "unwatch",
        "time",
    }
)
CLUSTER_READS: Final = frozenset(
    {
        "myid",
        "myshardid",
        "info",
        "links",
        "nodes",
        "replicas",
        "slaves",
        "countkeysinslot",
        "getkeysinslot",
        "getslotmigrations",
    }
)


def is_effect(commands: Sequence[Command]) -> bool:
    """Whether a pipeline changes anything on the server."""
    return any(_changes(words(start)) for start in {_start(command) for command in commands})


def _start(command: Command) -> Command:
    return command[:3] if command[:2] == ("CLUSTER", "MIGRATION") else command[:2]


@lru_cache(maxsize=1_024)
def _changes(argv: Sequence[bytes]) -> bool:
    name = argv[0].decode("latin-1").lower()
    sub = argv[1].decode("latin-1").lower() if len(argv) > 1 else ""
    if name == "cluster":
        return sub not in CLUSTER_READS and tuple(argv[1:]) != (b"MIGRATION", b"STATUS")
    if name == "client":
        return sub in ("pause", "unpause", "kill")
    if name in ("config", "acl", "function"):
        return sub not in ("get", "list", "log", "whoami", "dryrun")
    return name not in READS
