"""Findings on users, from the replies of servers to ACL LIST and CONFIG GET."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest
from tests.unit.cluster.captured import VERSIONS, observation, topology

from shardwright.engines import Role
from shardwright.model.secret import Secret
from shardwright.model.wire import Reply
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.verify.users import users
from shardwright.server.accounts import read_accounts
from shardwright.spec.model import Security, UserSpec

VERSION = VERSIONS[-1]
HASH = hashlib.sha256(b"secret").hexdigest()
OPEN = "user default on nopass sanitize-payload ~* &* +@all"
CLOSED = f"user default on #{HASH} ~* &* +@all"


def replies(*lines: str, auth: str = "", name: str = "", protected: str = "no") -> list[Reply]:
    told = ["masteruser", name, "masterauth", auth, "protected-mode", protected]
    return [[line.encode() for line in lines], [word.encode() for word in told]]


def found(reply: list[Reply], address: str = "10.0.0.7") -> set[str]:
    """The codes where every server answers alike, but for the note on users that `cluster.yml` does not name."""
    state = merge_views(observation(VERSION, "formed"))
    for node in state.nodes.values():
        object.__setattr__(node.view, "address", address)
    accounts = read_accounts(reply)
    assert accounts is not None
    assert HASH not in repr(accounts)
    told = dict.fromkeys(state.nodes, accounts)
    return {f.code for f in users(topology(VERSION), state, told, Security(), unlike=())} - {"user-kept"}


@pytest.mark.parametrize(
    ("reply", "address", "codes"),
    [
        (replies(OPEN), "10.0.0.7", {"access-open"}),
        (replies(OPEN), "127.0.0.1", set()),
        (replies(OPEN, protected="yes"), "10.0.0.7", set()),
        (replies(CLOSED, auth="secret"), "10.0.0.7", set()),
        (replies(CLOSED, auth="other"), "10.0.0.7", {"replication-login"}),
        (replies(CLOSED), "10.0.0.7", {"replication-login"}),
        (replies(OPEN, auth="secret", protected="yes"), "10.0.0.7", {"replication-login"}),
        (replies(CLOSED, f"user r on #{HASH} +psync +replconf +ping", auth="secret", name="r"), "10.0.0.7", set()),
        (replies(CLOSED, f"user r on #{HASH} +psync", auth="secret", name="r"), "10.0.0.7", {"replication-login"}),
        (replies(CLOSED, f"user r off #{HASH} +@all", auth="secret", name="r"), "10.0.0.7", {"replication-login"}),
        (replies(CLOSED, f"user a on #{HASH} +@all -@admin (+config ~x)", auth="secret"), "10.0.0.7", {"user-unnamed"}),
        (replies(CLOSED, f"user a on #{HASH} +@all -@dangerous", auth="secret"), "10.0.0.7", set()),
    ],
)
def test_what_servers_tell_of_their_users(reply: list[Reply], address: str, codes: set[str]) -> None:
    assert found(reply, address) == codes


def test_a_user_that_cluster_yml_does_not_name_is_said() -> None:
    state = merge_views(observation(VERSION, "formed"))
    accounts = read_accounts(replies(CLOSED, f"user a on #{HASH} ~* +get", f"user b on #{HASH} ~* +get", auth="secret"))
    assert accounts is not None
    security = Security(Secret("secret"), users=(UserSpec("a", Role.READONLY, Secret("secret")),))
    found = users(topology(VERSION), state, dict.fromkeys(state.nodes, accounts), security, unlike=())
    assert [(f.code, f.severity.value, f.subject) for f in found] == [("user-kept", "info", "b")]
    found = users(
        topology(VERSION), state, dict.fromkeys(state.nodes, accounts), replace(security, users=()), unlike=()
    )
    assert [f.subject for f in found] == ["a", "b"], "also after the last user was taken out"


def test_rules_of_a_user_may_be_worded_otherwise_on_each_node() -> None:
    """Redis 7.0 words them anew, in no certain order."""
    state = merge_views(observation(VERSION, "formed"))
    told = {}
    for n, seat in enumerate(state.nodes):
        rules = ("~a ~b +get +set", "~b ~a +set +get", "~a ~b +set +get")[n % 3]
        read = read_accounts(replies(CLOSED, f"user a on #{HASH} {rules}", auth="secret"))
        assert read is not None
        told[seat] = read
    assert [f.code for f in users(topology(VERSION), state, told, Security(), unlike=())] == ["user-kept"]
    told[seat] = read_accounts(replies(CLOSED, f"user a on #{HASH} ~a ~b +set", auth="secret"))  # type: ignore[assignment]
    found = users(topology(VERSION), state, told, Security(), unlike=())
    assert [(f.code, f.subject) for f in found] == [("users-differ", seat.name), ("user-kept", "a")]


def test_a_removed_user_may_be_gone_from_the_servers_that_restarted() -> None:
    state = merge_views(observation(VERSION, "formed"))
    kept, gone = (read_accounts(replies(CLOSED, *more, auth="secret")) for more in (["user a off ~* +get"], []))
    told = {seat: kept if n else gone for n, seat in enumerate(state.nodes)}
    assert [f.code for f in users(topology(VERSION), state, told, Security(), unlike=())] == []  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("lines", "severity"),
    [
        ([f"user default on #{HASH} #{'0' * 64} ~* &* +@all"], "warning"),
        ([CLOSED, f"user a on #{HASH} ~* +get"], "warning"),
        ([f"user default on #{'0' * 64} ~* &* +@all"], "error"),
        ([f"{CLOSED} -get"], "error"),
    ],
    ids=["further password", "further user", "other password", "other rights"],
)
def test_only_what_cluster_yml_names_must_be_the_same_everywhere(lines: list[str], severity: str) -> None:
    state = merge_views(observation(VERSION, "formed"))
    told = dict.fromkeys(state.nodes, read_accounts(replies(CLOSED, auth="secret")))
    told[min(told)] = read_accounts(replies(*lines, auth="secret"))
    found = users(topology(VERSION), state, told, Security(Secret("secret")), unlike=())
    assert [f.severity.value for f in found if f.code == "users-differ"] == [severity]
