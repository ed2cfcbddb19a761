"""How the guard corrects a copy of nodes.conf that lacks the last second. A server drops the keys of slots that it lacks.

A node is written as ``ID FLAGS PRIMARY EPOCH SLOTS``, with a capital letter for each ID. The guard is that of A.
"""

import re

import pytest
from tests.unit.guard.functions import run

FILES = ("guard/nodes_copy.sh",)
PRIMARY = "A myself,master - 2 0-99; B master - 1 100-199; C master - 3 200-16383"
REPLICA = "A myself,slave B 1; B master - 1 0-199; C master - 3 200-16383"
ELECTED = "A master - 4 0-199; B slave A 4; C myself,master - 3 200-16383"


def node_lines(nodes, current_epoch=None):
    """As in CLUSTER NODES; with `current_epoch`, as in nodes.conf."""
    lines = []
    for node in nodes.split("; "):
        name, flags, primary, epoch, *slots = node.split()
        line = " ".join([name, f"{name.lower()}:6379@16379", flags, primary, "0 0", epoch, "connected", *slots])
        lines.append(re.sub("[A-D]", lambda letter: letter[0].lower() * 40, line))
    if current_epoch is not None:
        lines.append(f"vars currentEpoch {current_epoch} lastVoteEpoch 0")
    return "\n".join(lines)


CASES = {  # the copy, the view of another server, the corrected list, and its current epoch
    "nothing has changed": (
        PRIMARY,
        "A master,fail - 2 0-99; B myself,master - 1 100-199; C master - 3 200-16383",
        PRIMARY,
        3,
    ),
    "it was elected": (REPLICA, ELECTED, "A myself,master - 4 0-199; B slave A 4; C master - 3 200-16383", 4),
    "the other has missed that it was replaced": (
        REPLICA,
        "A master - 1 0-199; B slave A 1; C myself,master - 3 200-16383",
        REPLICA,
        3,
    ),
    "it has got a slot from an earlier epoch": (
        PRIMARY,
        "A master - 2 0-100; B master - 1 101-199; C myself,master - 3 200-16383",
        "A myself,master - 2 0-100; B master - 1 101-199; C master - 3 200-16383",
        3,
    ),
    "the other has missed that it gave a slot away": (
        PRIMARY,
        "A master - 2 0-99 200; B myself,master - 1 100-199; C master - 0 201-16383",
        PRIMARY,
        3,
    ),
    "its source has handed over the slot": (
        "A myself,master - 2 0-99 [16383-<-C]; C master - 3 100-16383",
        "A master - 2 0-99 16383; C myself,master - 3 100-16382",
        "A myself,master - 2 0-99 16383; C master - 3 100-16382",
        3,
    ),
    "keys have begun to arrive": (
        PRIMARY,
        "A master - 2 0-99; B myself,master - 1 100-199 [100->-A]; C master - 3 200-16383",
        PRIMARY.replace("0-99", "0-99 [100-<-B]"),
        3,
    ),
    "keys have begun to leave": (
        PRIMARY,
        "A master - 2 0-99; B myself,master - 1 100-199 [99-<-A]; C master - 3 200-16383",
        PRIMARY.replace("0-99", "0-99 [99->-B]"),
        3,
    ),
    "two others move a slot": (
        PRIMARY,
        "A master - 2 0-99; B myself,master - 1 100-199 [100->-C]; C master - 3 200-16383",
        PRIMARY,
        3,
    ),
    "a server of another cluster answers": (PRIMARY, "D myself,master - 9 0-16383", PRIMARY, 3),
}


@pytest.mark.parametrize(("copy", "view", "corrected", "epoch"), CASES.values(), ids=CASES)
def test_the_view_of_another_server_adds_only_what_is_newer(copy, view, corrected, epoch):
    result = run(FILES, 'newer_node_list "$@"', node_lines(copy, 3), node_lines(view))
    assert result == node_lines(corrected, epoch)


REVIVAL = """
copy=$1 said=$2 consent=$3 naps=0
place_of='function place_of(word) { return word }'
revivable_nodes() { echo "$copy"; }
watcher_is_gone() { false; }
is_allowed() { [ "$consent" = yes ]; }
talk() { [ -n "$said" ]; }
ticks() { echo $((naps * 1000)); }
nap() { naps=$((naps + 1)); }
write_file() { echo "$2"; }
refuse() { echo "$1"; exit; }
for name in can_connect says is_node_list tell wait_because keep_aside; do eval "$name() { :; }"; done
revive_nodes 6379
"""


def test_a_server_starts_with_the_corrected_list_and_does_not_vote_twice():
    lines = run(FILES, REVIVAL, node_lines(REPLICA, 3), node_lines(ELECTED), "no").splitlines()
    assert lines[0] == node_lines("A myself,master - 4 0-199")
    assert lines[-1] == "vars currentEpoch 4 lastVoteEpoch 4"


@pytest.mark.parametrize(
    ("copy", "consent", "starts"),
    [
        pytest.param(PRIMARY, "no", True, id="a primary"),
        pytest.param(REPLICA, "no", True, id="a replica"),
        pytest.param(PRIMARY.replace("0-99", "0-99 [99->-B]"), "no", False, id="a slot moves"),
        pytest.param(PRIMARY.replace("0-99", "0-99 [99->-B]"), "yes", True, id="with consent"),
        pytest.param(PRIMARY.replace("- 1", "- 2"), "no", False, id="a shared epoch"),
    ],
)
def test_without_any_answer_a_copy_that_could_take_slots_back_needs_consent(copy, consent, starts):
    result = run(FILES, REVIVAL, node_lines(copy, 3), "", consent)
    assert result.startswith(node_lines(copy) if starts else "nodes-conf-lost")
