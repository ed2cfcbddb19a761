"""Which users of `cluster.yml` get a warning for rights that reach too far."""

from __future__ import annotations

import pytest
from tests.unit.sentinel.deployments import SPEC

from shardwright.members.security.wide_rights import function_writers, hello_publishers
from shardwright.spec.load import loads

HELLO, FUNCTIONS = "user-steers-sentinels", "user-changes-functions"


@pytest.mark.parametrize(
    ("fields", "codes"),
    [
        ("role: app", [HELLO]),
        ("role: app, channels: ['_*:*']", [HELLO]),
        ("role: app, channels: ['[^_]*']", []),
        ("role: app, channels: []", []),
        ("role: app, rules: [-publish]", []),
        ("role: readonly, keys: ['a:*']", []),
        ("role: readonly, rules: [+publish]", [HELLO]),
        ("role: sentinel", []),
        ("role: app, keys: ['a:*']", [HELLO, FUNCTIONS]),
        ("role: app, channels: [], keys: ['a:*', '%R~*']", [FUNCTIONS]),
        ("role: app, channels: [], keys: ['a:*'], rules: ['-function|flush']", [FUNCTIONS]),
        ("role: app, channels: [], keys: ['a:*'], rules: [-function]", []),
        ("role: app, channels: [], keys: ['a:*'], rules: [-function, '+function|load']", []),
    ],
)
def test_a_user_is_warned_of_only_for_what_it_may_do(fields: str, codes: list[str]) -> None:
    text = f"{SPEC}security: {{password: {{env: A}}}}\nusers:\n  shop: {{{fields}, password: {{env: B}}}}\n"
    security = loads(text, env={"A": "correct horse battery", "B": "staple of another horse"})[0].security
    assert [finding.code for finding in (*hello_publishers(security), *function_writers(security))] == codes
