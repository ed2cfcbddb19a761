"""Who can log in to a server, and how that server logs in to its primary: read from ACL LIST and CONFIG GET. Pure.

Contains hashes of passwords, never a password. No repr shows a hash.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from shardwright.engines.acl_roles import grants, is_selector, split_rules
from shardwright.model.auth_state import DEFAULT, STRANGER
from shardwright.model.secret import Secret
from shardwright.model.wire import Command, Reply
from shardwright.server.greeting_ban import is_banned, without_ban
from shardwright.server.known_rules import KnownRules
from shardwright.spec.model import UserSpec

EVENTS = "notify-keyspace-events"
ASKED: tuple[Command, ...] = (("ACL", "LIST"), ("CONFIG", "GET", "masteruser", "masterauth", "protected-mode", EVENTS))
LAST_REFUSALS: Command = ("ACL", "LOG", "32")
GUARDED: tuple[Command, ...] = (("ACL", "CAT", "admin"), ("ACL", "CAT", "dangerous"))
SWITCHED_OFF = "0ff0ff00" * 8
"""A user has this hash from the end of its login until its sessions are closed. Nobody knows a password with this hash."""
_RECENT_SECONDS = 3600
_GUARD = "shardwright:guard"
"""The user with which the guard releases a held replica. Only that process knows its password, and deletes it afterwards."""
_REPLICATION = {"psync", "replconf", "ping"}
"""The commands that a replica sends to its primary."""
_FAILOVER = {"info", "multi", "slaveof", "config|rewrite", "client|kill", "exec"}
"""A Sentinel reads roles with INFO, and changes them with the others, in one transaction. It never sends REPLICAOF."""


@dataclass(frozen=True, slots=True)
class User:
    """One line of ACL LIST.

    `open`: the user can log in with any password. `rules`: what the user may do, as the server words it.
    `banned`: the user has a `greeting_ban`. It is left out of `rules`, so that nobody copies it or ends it early.
    `unclosed`: the user has the hash `SWITCHED_OFF`, which is left out of `hashes`.
    """

    name: str
    active: bool
    open: bool
    rules: str
    hashes: frozenset[str] = field(default=frozenset(), repr=False)
    banned: bool = False
    unclosed: bool = False

    @property
    def administers(self) -> bool:
        """Whether the user can log in and run the commands of an administrator, such as CONFIG SET."""
        return self.active and self._may({"config|set"})

    @property
    def replicates(self) -> bool:
        """Whether a replica can log in as this user."""
        return self.active and self._may(_REPLICATION)

    @property
    def promotes(self) -> bool:
        """Whether a Sentinel that logs in as this user can change the role of the server."""
        return self.active and self._may(_FAILOVER)

    @property
    def is_powerless(self) -> bool:
        """Whether the user may run no command."""
        return "+" not in self.rules

    def _may(self, commands: set[str]) -> bool:
        """Return whether the root rules and the selectors (in brackets) allow these commands."""
        selectors = (rule[1:-1] for rule in split_rules(self.rules) if is_selector(rule))
        return commands <= frozenset().union(*(grants(rules)[1] for rules in (self.rules, *selectors)))


@dataclass(frozen=True, slots=True)
class Accounts:
    """The users of one server by name, and how this server logs in to its primary.

    `login_user` and `login_hash` are the user's name and the hash of the password for the primary; empty for none.
    `protected`: while the default user is open, the server rejects clients on other hosts.
    `sends_events`: it publishes keyspace events. `refusals`: see `recent_refusals`.
    `ordinary`: see `ordinary_commands`. `known`: the rules of `cluster.yml` that it can have.
    """

    users: Mapping[str, User]
    login_user: str = ""
    login_hash: str = field(default="", repr=False)
    protected: bool = True
    sends_events: bool = False
    refusals: frozenset[tuple[str, str]] = frozenset()
    ordinary: frozenset[str] = frozenset()
    known: KnownRules = field(default_factory=KnownRules)

    def admits(self, other: Accounts) -> bool:
        """Return whether the server `other` could log in here as a replica."""
        user = self.users.get(other.login_user or DEFAULT)
        if user is None or not user.replicates:
            return False
        if not other.login_hash:
            return self.users[DEFAULT].open if DEFAULT in self.users else False
        if user.open:
            return bool(other.login_user)  # AUTH with only a password fails if the default user has none
        return other.login_hash in user.hashes


def hash_of(password: Secret | None) -> str:
    """Return the SHA-256 in hex, as in ACL rules and `Accounts.login_hash`; empty for no password."""
    return _hash(password.reveal().encode()) if password else ""


def hashes_of(user: UserSpec) -> tuple[str, ...]:
    """Return the hashes of all passwords that servers should accept for a user."""
    adopted = (secret.reveal() for secret in user.hashes if user.enabled)
    return tuple(dict.fromkeys((*map(hash_of, user.valid), *(h for h in adopted if h not in retired_hashes(user)))))


def retired_hashes(user: UserSpec) -> frozenset[str]:
    """Return the hashes of the passwords that servers should reject for a user."""
    return frozenset(map(hash_of, user.all_retired))


def read_accounts(replies: Sequence[Reply]) -> Accounts | None:
    """Parse the replies to `ASKED`; None if the server refuses to answer."""
    if len(replies) != len(ASKED) or not all(isinstance(reply, list) for reply in replies):
        return None
    lines, settings = (
        [item for item in reply if isinstance(item, bytes)] for reply in replies if isinstance(reply, list)
    )
    told = dict(zip(settings[::2], settings[1::2], strict=False))
    return Accounts(
        without_stranger(users_of(lines)),
        told.get(b"masteruser", b"").decode("utf-8", "replace"),
        _hash(told.get(b"masterauth", b"")),
        told.get(b"protected-mode") != b"no",
        sends_events=bool(told.get(EVENTS.encode())),
    )


def recent_refusals(reply: Reply) -> frozenset[tuple[str, str]]:
    """Return each user with a command that it was denied in the last hour, from the reply to `LAST_REFUSALS`."""
    refusals = set()
    for entry in reply if isinstance(reply, list) else ():
        items = entry if isinstance(entry, list) else []
        texts = [item.decode("utf-8", "replace") if isinstance(item, bytes) else "" for item in items]
        fields = dict(zip(texts[::2], texts[1::2], strict=False))
        seconds = fields.get("age-seconds", "").partition(".")[0]
        if fields.get("reason") == "command" and seconds.isdecimal() and int(seconds) < _RECENT_SECONDS:
            refusals.add((fields.get("username", ""), fields.get("object", "").lower()))
    return frozenset(refusals)


def ordinary_commands(commands: Iterable[str], replies: Sequence[Reply]) -> frozenset[str]:
    """Return those of the commands that are neither in @admin nor in @dangerous, by the replies to `GUARDED`."""
    guarded: set[str] = set()
    for reply in replies:
        if not isinstance(reply, list):
            return frozenset()  # any command may be in that category
        guarded |= {name.decode("utf-8", "replace").lower() for name in reply if isinstance(name, bytes)}
    # A module may give the category only to a command, and not to its subcommands, as RediSearch does with FT.CONFIG.
    return frozenset(command for command in commands if guarded.isdisjoint((command, command.partition("|")[0])))


def without_stranger(users: Mapping[str, User]) -> dict[str, User]:
    """Leave out the user `STRANGER`, unless somebody gave it rights. Members get it one by one, as they restart."""
    return {name: user for name, user in users.items() if name != STRANGER or not user.is_powerless}


def users_of(lines: Iterable[bytes]) -> dict[str, User]:
    """Return the users by name, from the lines of ACL LIST. Leaves out the guard's, unless it needs no password."""
    # From Valkey 9.2 on, it lists roles, too. One may have the name of a user.
    users = (_user(line.decode("utf-8", "replace")) for line in lines if not line.startswith(b"role "))
    return {user.name: user for user in users if user.name != _GUARD or user.open}


def _hash(password: bytes) -> str:
    return hashlib.sha256(password).hexdigest() if password else ""


def _user(line: str) -> User:
    """``user NAME on|off [nopass] [sanitize-payload] #HASH ... ~KEYS &CHANNELS +COMMANDS``."""
    _, name, *words = line.split(" ")
    rules = " ".join(w for w in words if w[:1] != "#" and w not in {"on", "off", "nopass", "sanitize-payload"})
    hashes = frozenset(w[1:] for w in words if w[:1] == "#")
    user = User(name, "on" in words, "nopass" in words, without_ban(rules), hashes - {SWITCHED_OFF}, is_banned(rules))
    return replace(user, unclosed=True) if SWITCHED_OFF in hashes else user
