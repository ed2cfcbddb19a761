"""The search for passwords in command lines sees all that its test starts, and nothing of other tests."""

import subprocess

import pytest
from tests.kit.projects.environments import watched_arguments
from tests.kit.waiting import wait_for

DAEMON = ("env", "-i", "setsid", "--fork")
UNMARKED = ("prlimit", "--locks=100")


def start(before, word):
    """A shell with `word` in its command line. It ends with its input."""
    words = [*before, "sh", "-c", "echo; read -r line", word]
    process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert process.stdout.readline() == b"\n"
    return process


@pytest.mark.parametrize("before", [(), DAEMON, UNMARKED], ids=["child", "daemon", "child with other limits"])
def test_only_own_processes_are_seen(before):
    with start((*UNMARKED, *DAEMON), "needle-of-another") as other:
        other.wait(60)  # then its daemon no longer descends from this process
        with watched_arguments("needle-") as seen, start(before, "needle-of-ours"):
            wait_for(lambda: any("needle-of-ours" in line for line in seen), "our process")
    assert {line.split()[-1] for line in seen} == {"needle-of-ours"}
