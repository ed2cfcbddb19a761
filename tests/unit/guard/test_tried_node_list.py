"""After a crash on a host, the guard lets the server try its nodes.conf only if it has crashed soon after its start."""

import pytest
from tests.unit.guard.functions import run

SCRIPT = """
set -u
platform=hosts run=$1 nodes=$1/nodes.conf running=$1/running unreadable=$1/unreadable server=valkey-server
ticks() { echo 10000; }
aligned_nodes() { false; }
timeout() { echo '# Unrecoverable error: corrupted cluster config file'; }
try_nodes
echo 'the start goes on'
"""


# Red Hat's sh is bash, which ends at a word in arithmetic that dash takes for 0.
@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("token", ["77-{}", "77-beat-{}", "77-beat-{}-links"])
@pytest.mark.parametrize(("started", "is_tried"), [(9_900, True), (9_000, False)])
def test_the_time_of_the_start_is_read_from_each_form_of_its_token(tmp_path, shell, token, started, is_tried):
    (tmp_path / "nodes.conf").write_text("a list\n")
    (tmp_path / "running").write_text(f"{token.format(started)}\n")
    assert run(("guard/try_nodes.sh",), SCRIPT, tmp_path, shell=shell) == "the start goes on"
    assert (tmp_path / "unreadable").exists() == is_tried
