"""Which moves of data between releases get the warning about a value of 16,378 bytes, and which errors name it."""

from types import SimpleNamespace

import pytest

from shardwright.engines import Version, VersionRange, newest_advisory
from shardwright.engines.listpack_fault import listpack_warning
from shardwright.engines.releases import PRODUCTS, release_data
from shardwright.errors import ApplyError
from shardwright.members.replication.control.restart import restart_error
from shardwright.model.plan import Phase, Restart
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.rollout.supervisor import PodSupervisor
from shardwright.platforms.kubernetes.pods import remedy

LOG = b"""[offset 0] Checking RDB file dump.rdb
[offset 27] AUX FIELD redis-ver = '7.0.15'
[offset 41] AUX FIELD redis-bits = '64'
[offset 53] AUX FIELD ctime = '1799543612'
[offset 68] AUX FIELD used-mem = '1009448'
[offset 80] AUX FIELD aof-base = '0'
[offset 82] Selecting DB ID 0
--- RDB ERROR DETECTED ---
[offset 341] Internal error in RDB reading offset 0, function at rdb.c:2642 -> Stream listpack integrity check failed.
[additional info] While doing: read-object-value
[additional info] Reading key 'st'
[additional info] Reading type 19 (stream-v2)
[info] 1 keys read
[info] 0 expires
[info] 0 already expired
[info] 0 functions
1:M 10 Jan 2027 01:13:35.403 # Terminating server after rdb file reading failure."""
"""The end of the log of Valkey 9.1.2, with a snapshot of Redis 7.0.15."""


def release(text):
    product, versions = text.split()
    return product, VersionRange.parse(versions)


@pytest.mark.parametrize(
    ("writer", "reader", "advised"),
    [
        ("redis 7.0.15", "valkey 9.1.2", "valkey 9.1.5"),
        ("redis 7.0.15", "redis 8.8.0", "redis 8.8.6"),
        ("redis 8.6.8", "redis 8.8.4", "redis 8.8.6"),
        ("redis 8.8.6", "redis 8.10.3", "redis 8.10.5"),
        ("valkey 9.1.5", "valkey 9.1.2", "valkey 9.1.5"),
        ("valkey 9.1.2", "valkey 9.0.9", "valkey 9.1.5"),
        ("valkey 8.1.1", "valkey 9.1", "valkey 9.1.5"),
        ("valkey 9.1", "valkey 9.1.2", "valkey 9.1.5"),
    ],
)
def test_a_move_between_the_two_encodings_gets_a_warning(writer, reader, advised):
    assert f"use {advised} or newer" in listpack_warning(release(writer), release(reader)).hint


@pytest.mark.parametrize(
    ("writer", "reader"),
    [
        ("valkey 9.1.2", "valkey 9.1.3"),
        ("valkey 9.1.2", "valkey 9.1.5"),
        ("valkey 9.1.2", "valkey 9.2.2"),
        ("valkey 9.1.0", "valkey 9.1.2"),
        ("valkey 9.1.2", "valkey any"),
        ("valkey 9.1.5", "valkey 9.1"),
        ("valkey 9.1", "valkey 9.1.5"),
        ("redis 7.0.15", "valkey 9.0.9"),
        ("redis 7.0.15", "redis 8.8.5"),
        ("redis 8.8.0", "redis 8.10.3"),
        ("redis 8.8.0", "redis 8.10.4"),
        ("redis 8.8.4", "redis 8.12.0"),
    ],
)
def test_a_reader_that_knows_the_encoding_gets_none(writer, reader):
    assert listpack_warning(release(writer), release(reader)) is None


@pytest.mark.parametrize("product", PRODUCTS)
def test_no_advisory_recommends_a_faulty_release(product):
    for row in release_data()[product]["listpack_faults"]:
        advisory = newest_advisory(product, Version.parse(row["first"]), cluster=False)
        assert advisory.fixed >= Version.parse(row["fixed"])


def test_a_pod_that_does_not_come_back_names_the_fault():
    def lines(_, query, **__):
        return LOG.splitlines()[-int(query["tailLines"]) :]

    pods = SimpleNamespace(api=SimpleNamespace(path=lambda *_: "", lines=lines))
    supervisor = SimpleNamespace(last_words=lambda seat: PodSupervisor.last_words(pods, seat))
    seat = Seat("cache-0", "node-1")
    phase, late = Phase("restart", (Restart(seat, "its image"),)), ApplyError("nodes-silent", "it does not answer")
    assert "16,378 bytes" in restart_error(phase, {seat: "silent"}, late, None, supervisor).hint


def test_a_pod_that_keeps_crashing_names_the_fault():
    assert "16,378 bytes" in remedy("CrashLoopBackOff", LOG.decode(), "cache", "cache-0")
