"""`User`: one ACL user, with passwords, commands, channels and selectors. Patterns of keys have no effect."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cache

from tests.kit.fake_cluster.admin import digest

from shardwright.engines.acl_roles import allowed

_CLEARED = {"resetkeys": "~%", "resetchannels": "&", "clearselectors": "(", "+@all": "+-", "-@all": "+-"}
"""How the rules begin that each of these words replaces."""


@dataclass
class User:
    name: str
    active: bool = False
    open: bool = False
    hashes: set[str] = field(default_factory=set)
    rules: tuple[str, ...] = ("-@all",)

    def change(self, words: Iterable[str]) -> None:
        """ACL SETUSER. Raises `KeyError` for the removal of a password that the user lacks."""
        for word in words:
            if word in ("on", "off"):
                self.active = word == "on"
            elif word in ("nopass", "resetpass"):
                self.open, self.hashes = word == "nopass", set()
            elif word == "reset":
                self.change(("off", "resetpass", *_CLEARED))
            elif word[0] in ">#":
                self.open = False
                self.hashes.add(digest(word[1:]) if word[0] == ">" else word[1:])
            elif word[0] == "!":
                self.hashes.remove(word[1:])
            else:
                kept = [rule for rule in self.rules if rule != word and rule[0] not in _CLEARED.get(word, "")]
                self.rules = tuple(kept) if word.isalpha() else (*kept, word)

    def accepts(self, password: str) -> bool:
        return self.active and (self.open or digest(password) in self.hashes)

    def may(self, command: tuple[str, ...]) -> bool:
        return _allow(self.rules, command[:2])

    def __str__(self) -> str:
        passwords = ["nopass"] if self.open else [f"#{one}" for one in sorted(self.hashes)]
        rules = sorted(self.rules, key=lambda rule: "~%&+(".index(rule[0].replace("-", "+")))
        return " ".join(("user", self.name, "on" if self.active else "off", *passwords, *rules))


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
