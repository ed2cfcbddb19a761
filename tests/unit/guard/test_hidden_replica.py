"""When the guard hides an empty replica from the clients of Sentinels."""

import pytest
from tests.unit.guard.functions import run

SCRIPT = r"""
newline='
'
mode=$1 servers=$2 data=$3 unsynced=$3/unsynced
talk() { said=master_link_status:$1 && [ "$1" != silent ]; }
says() { printf '%s\n' "$said" | grep -qE "$1"; }
can_connect() { :; }
tell() { :; }
start_releaser() { :; }
hold_empty
echo "$held"
"""


@pytest.mark.parametrize(
    ("mode", "links", "is_hidden"),
    [
        ("sentinel", ["none", "silent", "up"], True),
        ("sentinel", ["none", "silent"], False),
        ("sentinel", ["none", "silent", "down"], False),
        ("cluster", ["none", "up"], False),
    ],
)
def test_it_is_hidden_only_while_another_replica_serves_the_readers(tmp_path, mode, links, is_hidden):
    servers = " ".join(f"{link}:6379" for link in links)
    held = run(("guard/hold.sh", "guard/sentinels.sh"), SCRIPT, mode, servers, tmp_path).splitlines()
    assert "replica-serve-stale-data no yes" in held
    assert ("replica-announced no yes" in held) is is_hidden
