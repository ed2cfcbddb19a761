"""How many bytes of its last writes a demoted primary notes for an import. The answers of the servers are given."""

import pytest
from tests.unit.guard.functions import run

FILES = ("guard/basics.sh", "guard/aside.sh", "guard/cut_off.sh")
VERDICT = r"""
newline='
'
noted_end=$1 files=$2 answer=$3 noted_id=ours noted_offset=1000 unreceived='' said=master_link_status:up cut_off=''
end_of_writes() { echo "$files"; }
ask_as_deployed() { said=$answer; }
if heir_has_writes; then echo none; else echo "${unreceived:-unknown}"; fi
"""


@pytest.mark.parametrize(
    ("noted", "now", "history", "received", "verdict"),
    [
        pytest.param("7 500", "7 500", "ours", 1000, "none", id="it has all"),
        pytest.param("7 500", "7 500", "ours", 999, "1", id="one byte"),
        pytest.param("7 500", "7 800", "ours", 900, "400", id="writes since the note"),
        pytest.param("7 500", "7 800", "ours", 1200, "300", id="it may have received only pings since"),
        pytest.param("7 500", "7 600\n8 50", "ours", 1000, "150", id="a rewrite has begun"),
        pytest.param("7 500", "7 500", "other", 900, "unknown", id="a second failover"),
    ],
)
def test_the_note_includes_all_writes_that_the_new_primary_may_lack(noted, now, history, received, verdict):
    answer = f"# Replication\nmaster_replid2:{history}\nsecond_repl_offset:{received + 1}\n"
    assert run(FILES, VERDICT, noted, now, answer) == verdict
