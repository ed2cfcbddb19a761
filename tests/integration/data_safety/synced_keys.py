"""Keys that both members of a shard have on disk."""

from __future__ import annotations

from tests.kit.loopback.crash_cluster import Cluster

KEYS = 300


def write_to_disks(made: Cluster) -> None:
    """Write to the first shard, and wait until both members have it on disk."""
    made.write(0, KEYS)
    if not made.made.spec.persistence.aof:
        for number in (0, 3):
            made.client(number).save()
    made.wait_for_files(0, 3)
