"""The shape of a rebuilt cluster, and the words for the two ways in which it gets its keys."""

from __future__ import annotations

from tests.kit.projects.local_cluster import Local

SEEDED, COPIED = "the servers load the snapshots themselves", "keys are copied one by one"


def shaped(local: Local, shards: int, replicas: int, more: str = "") -> None:
    del local.ports[shards * (1 + replicas) :]
    text = local.spec(f"settings: {{repl-diskless-sync-delay: 0}}\n{more}")
    local.write(text.replace("shards: 3", f"shards: {shards}").replace("replicas: 1", f"replicas: {replicas}"))
