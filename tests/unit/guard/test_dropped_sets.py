"""Which sets of files aside the guard deletes. The files are real; the free space and the server's answers are given."""

import os
import time

import pytest
from tests.unit.guard.functions import run

FILES = ("disk.sh", "guard/basics.sh", "guard/rule.sh", "guard/aside.sh")
DAY = 86_400
PLENTY = 1_000_000
ONE_ROUND = r"""
data=$1 free_kib=$2 said=$3 spare=$4 appendonly=$5 member=$6
rdb=$data/dump.rdb unsynced=$data/unsynced naps=0
nap() { [ $((naps += 1)) = 1 ]; }
stat() { if [ "$1" = -f ]; then echo "$free_kib 1024"; else command stat "$@"; fi; }
tell() { :; }
ask_self() { [ -n "$said" ]; }
is_member() { [ "$member" = yes ]; }
is_blank() { false; }
find_members() { shard=$(printf 'b:1 slave\nc:1 slave'); }
tend_aside 6379
"""


@pytest.fixture
def data(tmp_path):
    """A data directory whose next snapshot needs about 100 KiB."""
    (tmp_path / "6379").mkdir()
    (tmp_path / "6379/dump.rdb").write_bytes(os.urandom(100 * 1024))
    return tmp_path / "6379"


def set_age(file, days):
    moment = time.time() - days * DAY
    os.utime(file, (moment, moment))


def add_set(data, name, reported=None, replaced=30):
    """A set of 100 KiB. A run reported it, and a full copy replaced it, so many days ago."""
    folder = data / "aside" / name
    folder.mkdir(parents=True)
    (folder / "dump.rdb").write_bytes(os.urandom(100 * 1024))
    (folder / "facts").write_text("format 1\nrdb 1800000000 254 1800000000 5000 ours\n")
    set_age(folder / "facts", replaced)
    if reported is not None:
        (folder / "reported").touch()
        set_age(folder / "reported", reported)
    return folder


def sets_after_a_round(data, free=PLENTY, info="loading:0", spare="", appendonly="no", member="yes"):
    run(FILES, ONE_ROUND, data, free, info.replace(" ", "\n"), spare, appendonly, member)
    return "".join(sorted(file.parent.name for file in data.glob("aside/*/dump.rdb")))


@pytest.mark.parametrize(
    ("reports", "free", "left"),
    [
        pytest.param((None, None, None), PLENTY, "abc", id="never reported"),
        pytest.param((1, 1, 1), PLENTY, "ac", id="all reported"),
        pytest.param((4, None, 2), PLENTY, "bc", id="one has expired"),
        pytest.param((-4, None, None), PLENTY, "abc", id="the clock was set back"),
        pytest.param((None, None, None), 200, "ac", id="they take more than is free"),
        pytest.param((None, None, None), 50, "", id="the server could not save"),
    ],
)
def test_which_sets_stay(data, reports, free, left):
    for name, days in zip("abc", reports, strict=True):
        add_set(data, name, days)
    assert sets_after_a_round(data, free) == left
    assert (data / "dump.rdb").exists()


@pytest.mark.parametrize(("reported", "first"), [(None, "b"), (1, "a")])
def test_a_full_disk_loses_a_reported_set_first_and_else_the_newest(data, reported, first):
    add_set(data, "a", reported)
    add_set(data, "b")
    script = ONE_ROUND.replace("tend_aside 6379", 'choose_surplus && basename "$surplus"')
    assert run(FILES, script, data, 50) == first


def add_sets(data, kinds):
    """One set for each letter, the oldest first: reported, uncompared, with newer writes, or of a cut-off primary."""
    for name, kind in zip("abcd", kinds, strict=False):
        folder = add_set(data, name, reported=1 if kind == "r" else None)
        if kind == "c":
            (folder / "replaced").touch()
        if kind == "n":
            (folder / "facts").write_text("format 1\nnewer\n")


@pytest.mark.parametrize(
    ("kinds", "order"), [("ucr", "cab"), ("cuu", "cba"), ("unu", "cab"), ("uuuc", "bcad"), ("cnu", "cab")]
)
def test_a_full_disk_loses_the_sets_with_known_writes_last(data, kinds, order):
    add_sets(data, kinds)
    drops = 'rounds=1; while choose_surplus; do printf %s "${surplus##*/}"; rm -r "$surplus"; done'
    assert run(FILES, ONE_ROUND.replace("tend_aside 6379", drops), data, 10) == order


@pytest.mark.parametrize(("kinds", "left"), [("ucu", "abc"), ("unuu", "abd"), ("uuur", "ac"), ("cccc", "abcd")])
def test_newer_sets_do_not_push_out_known_writes_while_the_server_can_save(data, kinds, left):
    add_sets(data, kinds)
    assert sets_after_a_round(data, free=200) == left


@pytest.mark.parametrize(("rounds", "left"), [(15, True), (30, False)])
def test_known_writes_outlast_a_short_lack_of_space(data, rounds, left):
    add_sets(data, "c")
    run(FILES, ONE_ROUND.replace("= 1 ]; }", f"-le {rounds} ]; }}"), data, 100, "loading:0", "", "no", "yes")
    assert (data / "aside/a").exists() == left


def test_an_imported_set_has_its_days_also_between_two_others(data):
    add_sets(data, "rrr")
    (data / "aside/b/imported").touch()
    assert sets_after_a_round(data) == "abc"


def test_the_days_count_only_since_the_files_were_replaced(data):
    add_set(data, "a", reported=9, replaced=1)
    assert sets_after_a_round(data) == "a"


def test_a_set_of_the_files_in_use_stays_even_on_a_full_disk(data):
    snapshot = add_set(data, "a", reported=9) / "dump.rdb"
    snapshot.unlink()
    snapshot.hardlink_to(data / "dump.rdb")
    assert sets_after_a_round(data, free=0) == "a"


@pytest.mark.parametrize("server", ["is held", "is empty", "is loading", "is no member"])
def test_an_expired_set_stays_while_it_may_be_the_only_copy(data, server):
    add_set(data, "a", reported=9)
    if server == "is held":
        (data / "unsynced").touch()
    if server == "is empty":
        (data / "dump.rdb").unlink()
    info = "loading:1" if server == "is loading" else "loading:0"
    member = "no" if server == "is no member" else "yes"
    assert sets_after_a_round(data, info=info, member=member) == "a"


ONLINE = " slave:ip=b,state=online,lag=0"


@pytest.mark.parametrize(
    ("info", "appendonly", "left"),
    [
        ("master_link_status:up master_replid:ours", "no", ""),
        ("master_link_status:up master_replid:other master_replid2:ours", "no", ""),
        ("master_link_status:up master_replid:other", "no", "a"),
        ("master_link_status:up master_replid:ours", "yes", "a"),
        ("master_link_status:down master_replid:ours", "no", "a"),
        ("role:master total_net_repl_input_bytes:0" + 2 * ONLINE, "no", ""),
        ("role:master total_net_repl_input_bytes:0" + ONLINE, "no", "a"),
        ("role:master total_net_repl_input_bytes:90" + 2 * ONLINE, "no", "a"),
        ("-NOAUTH", "no", "a"),
        ("", "no", "a"),
    ],
)
def test_the_set_of_this_start_goes_only_if_no_full_copy_has_replaced_the_data(data, info, appendonly, left):
    spare = add_set(data, "a")
    assert sets_after_a_round(data, info=info, spare=spare, appendonly=appendonly) == left
