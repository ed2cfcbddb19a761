"""Long inputs and refused passwords, over a connection that only takes stdin and gives stdout."""

from __future__ import annotations

import hashlib
import os

import pytest
from tests.unit.ansible.conftest import Scripted, in_shell, on

from shardwright.errors import ObservationError
from shardwright.frontends.ansible import connections
from shardwright.frontends.ansible.play import NoConnection
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.host_shell import HostShell

PARTS = [os.urandom(100_000) for _ in range(9)]


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "PIECE_BYTES", 200_000)


def test_a_long_input_arrives_whole_and_is_never_in_memory_at_once(spec: str) -> None:
    sizes = []

    def run(command, stdin):
        sizes.append(len(stdin))
        return in_shell(command, stdin)

    cluster, host = on(spec, "h1", run)
    output = HostShell(cluster.connections).upload(host, "sha256sum", PARTS, seconds=60)
    assert (output.ok, output.lines) == (True, (f"{hashlib.sha256(b''.join(PARTS)).hexdigest()}  -",))
    assert max(sizes) < 310_000


def test_a_script_that_ends_before_its_input_has_failed_and_says_why(spec: str) -> None:
    cluster, host = on(spec, "h1")
    output = HostShell(cluster.connections).upload(host, "echo no room", PARTS, seconds=60)
    assert (output.ok, output.lines) == (False, ("no room",))


def test_a_rejected_become_password_is_sent_once(spec: str) -> None:
    answers = Scripted(*[NoConnection("Incorrect sudo password")] * 4)
    cluster, host = on(spec, "h1", answers)
    with pytest.raises(ObservationError, match="become password was rejected"):
        run_parallel(lambda _: HostShell(cluster.connections).read(host, "true", seconds=60), range(4))
    assert len(answers.sent) == 1


def test_hosts_get_the_proxy_of_the_play_and_none_of_its_other_variables(spec: str) -> None:
    cluster, host = on(spec, "h1", environment={"https_proxy": "http://proxy.example:3128", "OTHER_PASSWORD": "x"})
    output = HostShell(cluster.connections).read(host, 'echo "$https_proxy,$OTHER_PASSWORD"', seconds=60)
    assert output.lines == ("http://proxy.example:3128,",)
