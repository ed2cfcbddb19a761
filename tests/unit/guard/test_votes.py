"""Whose answers the guard counts as the votes of its own Sentinels."""

from __future__ import annotations

import subprocess

import pytest
from tests.kit.projects.environments import ROOT

MEMBER = "shardwright:member:replication:cache.a"
# An open Sentinel: whatever it says to a login, it names its primary.
SCRIPT = r"""
. "$1"
secret=$2 login_reply=$3 sentinels=10.0.0.2:26379 address=10.0.0.1 hang_up=yes
talk() { said=$(printf '%s\n' ${secret:+"$login_reply"} '*2' '$8' 10.0.0.9 '$4' 6379); }
says() { printf '%s\n' "$said" | grep -qE "$1"; }
rejects_certificate() { false; }
sentinels_verdict() { :; }
count_votes 6379
printf '%s\n' "$follow" "$secret"
"""


@pytest.mark.parametrize(
    ("login", "reply", "followed"),
    [
        pytest.param(f"{MEMBER} word", "+OK", "10.0.0.9:6379", id="own"),
        pytest.param(f"{MEMBER} word", "-WRONGPASS invalid", "", id="stranger"),
        pytest.param(f"{MEMBER} shardwright:open", "-WRONGPASS invalid", "10.0.0.9:6379", id="no-password"),
    ],
)
def test_a_sentinel_that_lacks_our_user_has_no_vote(login: str, reply: str, followed: str) -> None:
    words = ["sh", "-c", SCRIPT, "sh", ROOT / "templates/sh/guard/sentinels.sh", login, reply]
    follow, secret = subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()
    assert follow == followed
    assert secret == login
