"""A rewrite or a full sync gives an append-only file a new time, but no new write. redis-py reads the keys."""

from __future__ import annotations

import os
import shutil
import subprocess
import time

import pytest
from tests.integration.data_safety.copies import NEW, OLD, QUICK, Cluster, Keys, start_alone
from tests.integration.data_safety.outages import deploy_with_keys, made, watched
from tests.kit.failures.aside import keys_in, sets_of
from tests.kit.failures.bad_disks import (
    at,
    await_disks,
    data_of,
    delete_files,
    kill_all,
    put_snapshot_back,
    reinstall,
    take_snapshot,
)
from tests.kit.hints.advice import advised
from tests.kit.projects.local_sentinels import is_proved
from tests.kit.waiting import wait_for

__all__ = ["made", "watched"]

pytestmark = [pytest.mark.engine, pytest.mark.independent]

LONG = pytest.mark.long
ALWAYS = "persistence: {fsync: always}"
LIBRARY = """#!lua name=shop
redis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}"""
SECONDS_APART = 3
"""More than the margin within which two files count as equally new."""


def cut_off(replica):
    at(replica).config_set("masterauth", "wrong")
    at(replica).client_kill_filter(_type="master")
    wait_for(lambda: at(replica).info()["master_link_status"] == "down", "the link is down")


def rewrite(*ports):
    busy = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
    for port in ports:
        wait_for(lambda port=port: not any(at(port).info()[name] for name in busy), "no rewrite runs")
        at(port).bgrewriteaof()
        wait_for(lambda port=port: not any(at(port).info()[name] for name in busy), "the rewrite is done")
        time.sleep(0.2)


def leave_behind(watched, stale):
    """The replica has the keys `OLD`; the others have `NEW`."""
    await_disks(watched.ports)
    cut_off(stale)
    time.sleep(SECONDS_APART)
    at(watched.primary()).mset(NEW)
    await_disks(watched.ports)


def deploy(watched, *options):
    done = watched.shardwright("deploy", ".", *options)
    assert is_proved(done), done
    return done


def assert_all_have(watched, keys):
    for port in watched.ports:
        assert dict(zip(keys, at(port).mget([*keys]), strict=True)) == keys
        assert at(port).dbsize() == len(keys)


@pytest.mark.long
def test_in_a_cluster_a_stale_replica_that_was_rewritten_last_does_not_lead(made):
    cluster = Cluster(made, ALWAYS)
    shards = cluster.shards()
    (_, stale), *_ = shards
    stale_keys = at(stale).dbsize()
    cut_off(stale)
    cluster.write(NEW)
    rewrite(*(port for port in made.ports if port != stale), stale)
    kill_all(made)

    done = cluster.run("deploy")
    assert done.proved, done
    assert cluster.values() == NEW
    assert cluster.shards() == shards
    assert stale_keys in [keys_in(files) for files in sets_of(data_of(made, stale))]


@LONG
def test_keys_that_were_deleted_before_the_rewrites_stay_deleted(watched):
    deploy_with_keys(watched, ALWAYS)
    primary, (stale, current) = watched.primary(), watched.replicas()
    await_disks(watched.ports)
    cut_off(stale)
    at(primary).flushall()
    rewrite(primary, current, stale)
    kill_all(watched)

    deploy(watched)
    assert_all_have(watched, {})


@LONG
def test_a_restored_primary_leads_and_the_run_names_the_later_base_which_does_not_expire(made):
    cluster = Cluster(made)
    (primary, replica), *_ = cluster.shards()
    take_snapshot(made, primary)
    cluster.write(NEW)
    rewrite(replica)
    kill_all(made)
    put_snapshot_back(made, primary)
    for file in data_of(made, primary).glob("appendonlydir/*"):
        os.utime(file, (file.stat().st_mtime - 3600,) * 2)

    done = cluster.run("deploy")
    assert done.proved, done
    assert "[shard-data]" in done.out
    files = sets_of(data_of(made, replica))[-1]
    assert not (files / "reported").exists()
    source = advised("shard-data", done.out, "here:")
    imported = cluster.run(f"import --from {source} --allow overwrites-keys")
    assert imported.code == 0, imported
    assert cluster.values() == NEW


@LONG
@pytest.mark.parametrize("decider", ["deploy", "guard"])
@pytest.mark.parametrize("rewritten", ["before", "after"])
def test_a_replica_with_a_write_replaces_a_lost_primary_whenever_the_stale_one_was_rewritten(
    watched, decider, rewritten
):
    deploy_with_keys(watched, ALWAYS)
    primary, (stale, current) = watched.primary(), sorted(watched.replicas())
    await_disks(watched.ports)
    cut_off(stale)
    if rewritten == "before":
        rewrite(stale)
    time.sleep(SECONDS_APART)
    at(primary).mset(NEW)
    await_disks(watched.ports)
    if rewritten == "after":
        time.sleep(SECONDS_APART)
        rewrite(stale)
    kill_all(watched)
    delete_files(watched, primary)

    if decider == "guard":
        start_alone(watched, *(port + 20_000 for port in watched.ports), stale, current, primary)
        wait_for(lambda: watched.primary() in (stale, current), "a replica is promoted", limit=120)
    deploy(watched)
    assert_all_have(watched, NEW)
    assert watched.primary() == current


@LONG
def test_the_user_chooses_between_different_bases_if_the_primary_is_lost(watched):
    deploy_with_keys(watched, ALWAYS)
    primary, (stale, current) = watched.primary(), watched.replicas()
    leave_behind(watched, stale)
    rewrite(current, stale)
    kill_all(watched)
    delete_files(watched, primary)

    refused = watched.shardwright("deploy", ".")
    assert refused.code == 4, refused
    assert "[primary-unclear]" in refused.err
    deploy(watched, "--primary", f"here:{current}", "--allow", "discards-writes")
    assert_all_have(watched, NEW)


@LONG
def test_equal_bases_need_no_choice_if_the_primary_is_lost(watched):
    deploy_with_keys(watched)
    primary = watched.primary()
    await_disks(watched.ports)
    rewrite(*watched.replicas())
    kill_all(watched)
    delete_files(watched, primary)

    deploy(watched)
    assert_all_have(watched, OLD)


@pytest.mark.long
@pytest.mark.parametrize("primary_files", ["kept", "lost"])
def test_a_library_without_keys_stays(watched, primary_files):
    deploy(watched)
    primary = watched.primary()
    with at(primary).client() as client:
        client.function_load(LIBRARY)
        wait_for(lambda: client.waitaof(1, 2, 1000) == [1, 2], "all files have the library")
    rewrite(*watched.replicas())
    kill_all(watched)
    if primary_files == "lost":
        delete_files(watched, primary)

    deploy(watched)
    assert [at(port).fcall_ro("one", 0) for port in watched.ports] == [1, 1, 1]


@LONG
@pytest.mark.parametrize(
    ("history", "lose"), [("emptied", delete_files), ("unused", delete_files), ("unused", reinstall)]
)
def test_a_shard_with_nothing_loses_nothing_with_the_files_of_its_primary(watched, history, lose):
    deploy(watched)
    primary = watched.primary()
    if history == "emptied":
        at(primary).mset(OLD)
        at(primary).delete(*OLD)
        await_disks(watched.ports)
    else:
        rewrite(*watched.replicas())
    kill_all(watched)
    lose(watched, primary)

    preview = watched.shardwright("deploy", ".", "--dry", "--full")
    deploy(watched)
    assert_all_have(watched, {})
    is_promotion_shown = any(f"make here:{port} the primary" in preview.out for port in watched.ports)
    assert is_promotion_shown == (watched.primary() != primary), preview


@LONG
def test_a_stale_replica_that_was_copied_without_its_times_does_not_lead(watched):
    deploy_with_keys(watched, ALWAYS)
    primary, (stale, _) = watched.primary(), watched.replicas()
    leave_behind(watched, stale)
    kill_all(watched)
    time.sleep(SECONDS_APART)
    take_snapshot(watched, stale)
    shutil.rmtree(data_of(watched, stale))
    subprocess.run(["cp", "-r", watched.directory / f"snapshot-{stale}", data_of(watched, stale)], check=True)

    deploy(watched)
    assert_all_have(watched, NEW)
    assert watched.primary() == primary


@LONG
def test_the_files_of_a_replica_are_not_compared_with_the_primary_of_its_next_shard(made):
    made.ports = [made.ports[0] + number for number in range(9)]

    def deploy_shape(shards, replicas):
        spec = made.spec(QUICK).replace("shards: 3", f"shards: {shards}")
        made.write(spec.replace("replicas: 1", f"replicas: {replicas}"))
        done = made.shardwright("deploy", ".")
        assert done.code == 0, done
        return done

    deploy_shape(4, 1)
    keys = Keys(made, aof=True)
    keys.write(NEW)
    time.sleep(SECONDS_APART)
    # Only the shard that will go gets later writes.
    last_primary = int(max(at(made.ports[0]).execute_command("CLUSTER", "SLOTS"))[2][1])
    at(last_primary).set(at(last_primary).randomkey(), "new")
    await_disks(made.ports)
    kill_all(made)
    assert keys.run("start").code == 0

    done = deploy_shape(3, 2)
    assert "[newer-files-aside]" not in done.out + done.err
    assert keys.values() == NEW
