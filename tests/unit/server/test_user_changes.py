"""From a server's ACL LIST to the commands that change its users: first those that give, then those that take."""

from __future__ import annotations

import hashlib
import re
from dataclasses import replace

import pytest

from shardwright.engines import Role
from shardwright.model.secret import Secret
from shardwright.server import users
from shardwright.server.accounts import users_of
from shardwright.server.logins import limit_commands, standing
from shardwright.spec.model import Security, UserSpec

HASHES = {word: hashlib.sha256(word.encode()).hexdigest() for word in ("main", "new", "old", "older")}
MAIN, NEW, OLD, OLDER = map(Secret, HASHES)
ANEW = "resetkeys resetchannels -@all clearselectors"
OFF = f"off resetpass #{'0ff0ff00' * 8}"
DEFAULT = "default on #main ~* &* +@all"
APP = UserSpec("app", Role.APP, NEW, rules=("~app:*", "+get"))
MEMBER = "shardwright:member:replication:here"


def security(*named: UserSpec, **fields) -> Security:
    return Security(MAIN, users=named, **fields)


def acl_list(*lines: str) -> list[bytes]:
    """``#new`` stands for the hash of that password."""
    return [re.sub(r"#(\w+)", lambda word: f"#{HASHES[word[1]]}", f"user {line}").encode() for line in lines]


def readable(text: str) -> str:
    for word, digest in HASHES.items():
        text = text.replace(digest, word)
    return text


def spelled(commands) -> list[str]:
    lines = (" ".join(word.reveal() if isinstance(word, Secret) else word for word in one) for one in commands)
    return [readable(line).removeprefix("ACL SETUSER ") for line in lines]


def state_of(wanted: Security, *lines: str, user: str = "", password: str = "main"):
    settings = {"requirepass": "main", "masterauth": password, "masteruser": user}
    replies = [[name.encode(), value.encode()] for name, value in settings.items()]
    return standing([acl_list(*lines), *replies, [b"master", 0, []]], wanted)


def changes(wanted: Security, *lines: str) -> tuple[list[str], list[str]]:
    state = state_of(wanted, *lines)
    return spelled(users.set_commands(wanted, state.to_set)), spelled(limit_commands(wanted, state))


SET_APP = f"app on {ANEW} ~app:* +get #new"


@pytest.mark.parametrize(
    ("wanted", "found", "given", "taken"),
    [
        (APP, "app on #new ~app:* +get", [], []),
        (APP, "app on #new #old ~app:* +get", [], []),
        (APP, "other on #old ~* +@all", [SET_APP], []),
        (APP, "app off #new ~app:* +get", [SET_APP], []),
        (APP, "app on nopass ~app:* +get", [SET_APP], []),
        (APP, "app on #old ~app:* +get", [SET_APP], []),
        (APP, "app on #new ~app:* +get +set", [SET_APP], []),
        (APP, "app on #new ~* +get", [SET_APP], []),
        (APP, "app on #new ~app:* db=1 +get", [], []),
        (replace(APP, previous=OLD), "app on #new ~app:* +get", [f"{SET_APP} #old"], []),
        (replace(APP, retired=OLD), "app on #new ~app:* +get", [], []),
        (replace(APP, retired=OLD), "app on #new #old ~app:* +get", [], ["app !old"]),
        (
            replace(APP, retired=OLD, also_retired=(OLDER,)),
            "app on #new #older ~app:* +get",
            [],
            ["app #old !old #older !older"],
        ),
        (UserSpec("app", Role.NONE), "app off ~* +get", [], []),
        (UserSpec("app", Role.NONE), "other off", ["app off"], []),
        (UserSpec("app", Role.NONE), "app on ~* +get", [], [f"app {OFF}"]),
        (UserSpec("app", Role.NONE), "app off #old ~* +get", [], [f"app {OFF}"]),
        (UserSpec("app", Role.NONE), "app off nopass ~* +get", [], [f"app {OFF}"]),
    ],
)
def test_a_named_user(wanted, found, given, taken):
    assert changes(security(wanted), DEFAULT, found) == (given, taken)


READER = UserSpec("default", Role.READONLY, rules=("~*", "+get"))
LIMIT_DEFAULT = f"default on {ANEW} ~* +get"


@pytest.mark.parametrize(
    ("wanted", "found", "given", "taken"),
    [
        (security(), DEFAULT, [], []),
        (security(), "default on #main ~app:* +get", [], []),
        (security(), f"{DEFAULT} -keys", [], [f"default on {ANEW} ~* &* +@all"]),
        (security(denials=("-keys",)), DEFAULT, [], [f"default on {ANEW} ~* &* +@all -keys"]),
        (security(denials=("-keys",)), f"{DEFAULT} -keys", [], []),
        (security(READER), "default on #main ~* +get", [], []),
        (security(READER), DEFAULT, [], [LIMIT_DEFAULT]),
        (security(READER), "default off #main ~* +get", [], [LIMIT_DEFAULT]),
        (security(READER), "default on nopass ~* +@all", [], [LIMIT_DEFAULT, "CONFIG SET protected-mode yes"]),
        (security(UserSpec("default", Role.NONE)), DEFAULT, [], [f"default {OFF}"]),
        (security(APP), "default off", [SET_APP, f"default on {ANEW} ~* &* +@all #main"], []),
    ],
)
def test_the_default_user(wanted, found, given, taken):
    assert changes(wanted, found) == (given, taken)


@pytest.mark.parametrize(
    ("identity", "found", "given", "taken"),
    [
        ("here", [], [f"{MEMBER} on {ANEW} ~* &* +@all #main"], []),
        ("here", [f"{MEMBER} on #main ~* &* +@all"], [], []),
        ("here", [f"{MEMBER} on #main #old ~* &* +@all"], [], [f"{MEMBER} resetpass #main"]),
        ("here", [f"{MEMBER} on #main ~* &* +@all", f"{MEMBER}2 on #main +@all"], [], [f"{MEMBER}2 off resetpass"]),
        ("here", [f"{MEMBER} on #main ~* &* +@all", f"{MEMBER}2 off"], [], []),
        ("", [f"{MEMBER} on #main ~* &* +@all"], [], []),
    ],
)
def test_the_users_of_members(identity, found, given, taken):
    assert changes(security(identity=identity), DEFAULT, *found) == (given, taken)


def test_replicas_keep_their_login_until_the_other_users_have_theirs():
    copier = UserSpec("copier", Role.REPLICATION, NEW, rules=("+psync",))
    given, _ = changes(security(copier, APP), DEFAULT)
    assert [command.split()[0] for command in given] == ["app", "copier"]


@pytest.mark.parametrize(
    ("running", "line"),
    [
        (["on #main #old", "on #main #old #older"], "on #main #old ~* &* +@all"),
        (["on #main #old", "on #main"], "on #main ~* &* +@all"),
        (["on #old", "on nopass"], None),
        ([], None),
    ],
)
def test_a_starting_member_accepts_what_all_running_ones_accept(running, line):
    servers = [users_of(acl_list(DEFAULT, f"{MEMBER} {words}")) for words in running]
    lines = users.member_lines(
        security(identity="here", retired=OLD, also_retired=(OLD,)), [*servers, users_of(acl_list(DEFAULT))]
    )
    assert [readable(one) for one in lines] == ([f"user {MEMBER} {line}"] if line else [])


@pytest.mark.parametrize(
    ("wanted", "lines"),
    [
        (security(), []),
        (security(previous=OLD), ["default on #main #old ~* &* +@all"]),
        (security(READER), ["default on #main ~* +get"]),
        (security(READER, open=True), ["default on nopass ~* +get"]),
        (security(UserSpec("default", Role.NONE), APP), ["default off", "app on #new ~app:* +get"]),
        (security(replace(APP, rules=("~it's",))), ['app on #new "~it\'s"']),
    ],
)
def test_the_users_that_a_server_starts_with(wanted, lines):
    assert [readable(line) for line in users.lines(wanted)] == [f"user {line}" for line in lines]


def test_a_line_replaces_only_that_of_the_same_user():
    text = users.with_users("port 1\nuser a off\nuser b off\n", ["user a on"])
    assert text == "port 1\nuser b off\nuser a on\n"


@pytest.mark.parametrize(
    ("user", "password", "stays_valid"),
    [
        ("", "main", True),
        ("", "old", False),
        ("", "", False),
        ("copier", "new", True),
        ("app", "new", False),
        ("gone", "new", False),
        ("shardwright-replica", "old", False),
    ],
)
def test_an_adopted_replica_may_keep_a_login_that_can_replicate(user, password, stays_valid):
    rules = ("+psync", "+replconf", "+ping")
    ours = UserSpec("shardwright-replica", Role.REPLICATION, OLD, rules=rules)
    wanted = security(ours, APP, UserSpec("copier", Role.APP, NEW, rules=rules))
    assert state_of(wanted, DEFAULT, user=user, password=password).has_adopted_login is stays_valid
