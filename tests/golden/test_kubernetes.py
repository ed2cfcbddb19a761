"""The manifests of a cluster of pods, word for word. To change them on purpose: SHARDWRIGHT_UPDATE_GOLDEN=1."""

from __future__ import annotations

import os
from pathlib import Path

from tests.kit.pods.pod_specs import pods

GOLDEN = Path(__file__).parent / "kubernetes" / "cache.yaml"


def test_manifests_are_as_written() -> None:
    # Those of further shards and pods differ only in their names. The guard is also what hosts get.
    others = ("cache-shard-1-1", "cache-shard-2", "cache-shard-3")
    shown = [m.text for m in pods() if not m.secret and not m.name.startswith(others)]
    text = "---\n".join(part.partition("  guard.sh: |\n")[0] for part in shown)
    if os.environ.get("SHARDWRIGHT_UPDATE_GOLDEN"):
        GOLDEN.write_text(text, "utf-8")
    assert text == GOLDEN.read_text("utf-8")
