"""Whom the guard of a cluster asks, and which of them may replace damaged files."""

import pytest
from tests.unit.guard.functions import run

FILES = ("guard/basics.sh", "guard/rule.sh", "guard/shard.sh", "guard/cluster.sh", "guard/damaged.sh")
NODES = """\
b b:1@2 slave,fail a 0 7000 1 disconnected
a a:1@2 master - 0 0 1 connected {slots}
c c:0@2,,tls-port=9 slave a 0 0 1 connected
d d:1@2 master - 0 0 0 connected
e e:1@2 master - 0 0 2 connected 100-16383
f f:1@2 slave e 0 0 2 connected
g :0@0 slave,noaddr a 0 0 1 disconnected
vars currentEpoch 2 lastVoteEpoch 0
"""
OF_PRIMARY = ["b:1 slave,fail 7000", "c:9 slave 0", "d:1 master 0"]


@pytest.mark.parametrize(
    ("own_line", "slots", "lines"),
    [
        ("a:1@2 ", "0-99", ["a,0", *OF_PRIMARY]),
        ("a:1@2 ", "[100-<-e]", ["a,", *OF_PRIMARY]),
        ("a:1@2 ", "", ["a,"]),
        ("tls-port=9 ", "0-99", ["c,0", "a:1 slave 0", "b:1 slave,fail 7000"]),
        ("tls-port=9 ", "", ["c,"]),
    ],
)
def test_the_members_of_a_shard(tmp_path, own_line, slots, lines):
    nodes = tmp_path / "nodes.conf"
    nodes.write_text(NODES.format(slots=slots).replace(own_line, f"{own_line}myself,"))
    script = 'nodes=$1 platform=hosts; find_members 1; echo "$me,$slot"; echo "$shard"'
    assert run(FILES, script, nodes).splitlines() == lines


DONOR = """
shard="b:1 $1" answer=$2
date() { echo 200; }
read_disk() { written=100; }
ask_server() { heard=said role=slave loading=0 filled=yes follows=yes member=yes age=-1; eval "$answer"; }
if find_donor; then echo donor; else echo "${waits:+wait}${outdated:+outdated}"; fi
"""


@pytest.mark.parametrize(
    ("listed", "answer", "outcome"),
    [
        ("slave 0", "", "donor"),
        ("slave 0", "age=130", "donor"),
        ("slave 0", "age=131", "outdated"),
        ("slave,fail 69000", "", "outdated"),
        ("slave 0", "filled=no", ""),
        ("slave 0", "follows=no member=no", ""),
        ("slave 0", "loading=1", "wait"),
        ("slave 0", "heard=refused", "wait"),
        ("master 0", "heard=refused", ""),
    ],
)
def test_a_donor_has_current_keys_of_this_shard(listed, answer, outcome):
    assert run(FILES, DONOR, listed, answer) == outcome
