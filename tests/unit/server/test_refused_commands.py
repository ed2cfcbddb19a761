"""What a run says about the commands that servers have refused to a user."""

import re

import pytest

from shardwright.engines import Role
from shardwright.members.security.control.read_users import read_users
from shardwright.members.security.refused_commands import refused_commands
from shardwright.model.seat import Seat
from shardwright.model.wire import ReplyError
from shardwright.spec.model import Security, UserSpec

SEAT = Seat("h1:6379", "h1")
CATEGORIES = {"admin": [b"monitor", b"FT.CONFIG"], "dangerous": [b"keys", b"flushdb", b"monitor"]}


class Server:
    """A transport to one server that has refused these commands to the user `shop`."""

    def __init__(self, commands, categories):
        self.commands, self.categories = commands, categories

    def ask(self, requests, *, timeout):
        return {seat: [self._reply(*command) for command in batch] for seat, batch in requests.items()}

    def _reply(self, _, verb, *words):
        if verb == "CAT":
            return self.categories.get(words[0], ReplyError("NOPERM"))
        if verb != "LOG":
            return []
        entry = "reason command context lua object {} username shop age-seconds 1.5"
        return [entry.format(command).encode().split() for command in self.commands]


def findings(commands, role=Role.APP, rules=(), categories=CATEGORIES):
    security = Security(users=(UserSpec("shop", role, rules=rules),))
    told = read_users(Server(commands.split(), categories), [SEAT], security, refusals=True)
    return [*refused_commands(told, security)]


def suggested(finding):
    return re.findall(r'"(\+[^"]+)"', finding.hint)


@pytest.mark.parametrize(
    ("commands", "named", "rules"),
    [
        ("keys", "KEYS", ["+keys"]),
        ("flushdb keys", "FLUSHDB, KEYS", ["+keys"]),
        ("monitor", "MONITOR", []),
        ("FT.CONFIG", "FT.CONFIG", []),
        ("FT.CONFIG|GET", "FT.CONFIG GET", []),
        ("FT._DROPIFX", "FT._DROPIFX", []),
        ("JSON.GET script|load", "JSON.GET, SCRIPT LOAD", ["+json.get", "+script|load"]),
        ("acl|list config|get role keys", "KEYS", ["+keys"]),
    ],
)
def test_each_command_is_named_and_only_harmless_ones_are_suggested(commands, named, rules):
    (finding,) = findings(commands)
    assert finding.code == "command-refused"
    assert f"the user shop got NOPERM for {named} within" in finding.message
    assert suggested(finding) == rules


def test_a_command_that_the_user_has_denied_is_not_suggested():
    (finding,) = findings("del keys", rules=("+@all", "-del", "-keys"))
    assert suggested(finding) == []


def test_a_server_that_hides_its_categories_gets_no_suggestion():
    (finding,) = findings("monitor", categories={})
    assert suggested(finding) == []


def test_config_keeps_its_own_advice():
    assert [finding.code for finding in findings("config|set keys")] == ["config-refused", "command-refused"]


def test_what_our_own_exporter_tries_is_no_warning():
    assert findings("slowlog|get config|get", Role.EXPORTER) == []
