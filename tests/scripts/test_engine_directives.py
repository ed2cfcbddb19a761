"""`scripts/engine-directives` on a few directives of the bundled engine.

All of them take a minute. A long test in tests/integration/engines/test_engine_rules.py compares those.
"""

from __future__ import annotations

import json
import runpy
import sys

import pytest
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import ROOT
from tests.scripts.checkout import Checkout

pytestmark = pytest.mark.engine
DATA = "src/shardwright/engines/data"
LISTED = {
    "appendonly",
    "appendfsync",
    "cluster-port",
    "databases",
    "maxmemory",
    "save",
    "replica-priority",
    "slave-priority",
}
UNLISTED = {"key-load-delay", "list-max-ziplist-entries"}


def test_each_kind_of_directive_is_written_as_in_the_stored_table(
    checkout: Checkout, monkeypatch: pytest.MonkeyPatch
) -> None:
    (checkout.root / DATA).mkdir(parents=True)
    script = runpy.run_path(str(checkout.root / "scripts/engine-directives"))["main"].__globals__
    pairs, binary_words, few = script["pairs"], script["binary_words"], LISTED | UNLISTED
    script["pairs"] = lambda reply: {name: value for name, value in pairs(reply).items() if name in few}
    script["binary_words"] = lambda paths: binary_words(paths) & few
    monkeypatch.setattr(sys, "argv", ["engine-directives", f"--server={bundled_binary()}", "--write"])
    assert script["main"]() == 0
    (written,) = (checkout.root / DATA).iterdir()
    stored = json.loads((ROOT / DATA / written.name).read_text())["directives"]
    assert json.loads(written.read_text())["directives"] == {
        name: stored[name] for name in (*few, *script["FILE_ONLY"])
    }
