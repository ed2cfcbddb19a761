"""`User`: one ACL user, with passwords, commands, channels and selectors. Patterns of keys have no effect."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cache

from shardwright.engines.acl_roles import allowed, split_rules

from .settings import lines_of

EVERYTHING = ("~*", "&*", "+@all")
_CLEARED = {"resetkeys": "~%", "resetchannels": "&", "clearselectors": "(", "+@all": "+-", "-@all": "+-"}
"""How the rules begin that each of these words replaces."""


@dataclass
class User:
    name: str
    active: bool = False
    open: bool = False
    hashes: dict[str, None] = field(default_factory=dict)
    rules: tuple[str, ...] = ("-@all",)
    roles: tuple[str, ...] = ()

    def change(self, words: Iterable[str]) -> None:
        """ACL SETUSER. Raises `KeyError` for the removal of a password that the user lacks."""
        for word in words:
            if word in ("on", "off"):
                self.active = word == "on"
            elif word in ("nopass", "resetpass"):
                self.open, self.hashes = word == "nopass", {}
            elif word == "reset":
                self.change(("off", "resetpass", *_CLEARED))
            elif word == "resetroles" or word.startswith("role="):
                self.roles = (word,) if "=" in word else ()
            elif word[0] in ">#":
                self.open = False
                self.hashes.setdefault(digest(word[1:]) if word[0] == ">" else word[1:])
            elif word[0] in "<!":
                del self.hashes[digest(word[1:]) if word[0] == "<" else word[1:]]
            else:
                kept = [rule for rule in self.rules if rule != word and rule[0] not in _CLEARED.get(word, "")]
                self.rules = tuple(kept) if word.isalpha() else (*kept, word)

    def require(self, password: str) -> None:
        """The setting `requirepass`."""
        self.change(("resetpass", f">{password}" if password else "nopass"))

    def accepts(self, password: str) -> bool:
        return self.active and (self.open or digest(password) in self.hashes)

    def may(self, command: tuple[str, ...]) -> bool:
        return self.rules == EVERYTHING or _allow(self.rules, command[:2])

    def line(self, *flags: str) -> str:
        """Its line in ACL LIST."""
        passwords = ["nopass", *flags] if self.open else [*flags, *(f"#{one}" for one in self.hashes)]
        rules = sorted(self.rules, key=lambda rule: "~%&+(".index(rule[0].replace("-", "+")))
        return " ".join(("user", self.name, "on" if self.active else "off", *passwords, *rules, *self.roles))


def digest(password: str) -> str:
    """The hash of a password, as in ACL rules."""
    return hashlib.sha256(password.encode("utf-8", "surrogateescape")).hexdigest()


def only_default(password: str) -> dict[str, User]:
    """The users of a process with nothing but this `requirepass`."""
    user = User("default", active=True, rules=EVERYTHING)
    user.require(password)
    return {"default": user}


def users_in(text: str) -> dict[str, User]:
    """The users of a process that starts from this file."""
    lines = lines_of(text)
    users = only_default(lines.get("requirepass", ""))
    for directive, rules in lines.items():
        if directive.startswith("user "):
            user = User(directive.removeprefix("user "))
            user.change(split_rules(rules))
            users[user.name] = user
    return users


def is_open(users: Mapping[str, User]) -> bool:
    """Whether clients need no login."""
    return users["default"].open and users["default"].active


def login_error(users: Mapping[str, User], name: str, password: str) -> str:
    """Empty if the login succeeds. `name` is empty for an AUTH with only a password."""
    if not name and users["default"].open:
        return (
            "ERR AUTH <password> called without any password configured for the default user. "
            "Are you sure your configuration is correct?"
        )
    user = users.get(name or "default")
    if user is None or not user.accepts(password):
        return "WRONGPASS invalid username-password pair or user is disabled."
    return ""


@cache
def _allow(rules: tuple[str, ...], command: tuple[str, ...]) -> bool:
    if any(_allow(tuple(rule[1:-1].split()), command) for rule in rules if rule[0] == "("):
        return True
    name, whole = command[0].lower(), "|".join(command).lower()
    if name == "sentinel":  # the table of commands has only those of servers
        return not {"+@all", "+sentinel", f"+{whole}"}.isdisjoint(rules)
    if name in ("publish", "subscribe"):
        patterns = [rule[1:].replace("[^", "[!") for rule in rules if rule[0] == "&"]
        if not any(fnmatchcase(command[1], pattern) for pattern in patterns):
            return False
    return not allowed(rules).isdisjoint((name, whole))
