"""The files that releases left on a host with systemd work there beside today's code."""

import base64
import subprocess

import pytest
from tests.kit.lab import Lab
from tests.released.examples import NO_REPLICA, take_over_debian
from tests.released.project import KEYS, PATCH, since, unpack

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1200)]


@pytest.fixture
def lab():
    if reason := Lab.available():
        pytest.skip(reason)
    made = Lab.of_this_run("released")
    yield made
    made.down()


@pytest.mark.parametrize("version", since("0.3.0"))
def test_a_reboot_is_resumed_and_the_old_service_gets_its_data_back(lab, version, tmp_path):
    trial = unpack(version, tmp_path).other("trial", [6379])
    old = take_over_debian(trial, lab)
    packed = subprocess.run(["tar", "-c", "."], cwd=trial.directory / "host", capture_output=True, check=True).stdout
    old.host.exec("base64 -d | tar -x --touch --no-overwrite-dir -C /", stdin=base64.b64encode(packed).decode())

    said = trial.shardwright("reboot", "trial", f"--run={PATCH}", NO_REPLICA, "--dry").stdout
    assert "h1: would wait for its replicas" in said  # the host has booted since the note

    trial.shardwright("deploy", "trial")
    old.client.set("later", "after the takeover")
    old.give_back()
    assert (old.runs_under(), old.unit_state()) == ("redis-server.service", ("active", "enabled"))
    assert old.client.mget(*KEYS, "later") == [*KEYS.values(), "after the takeover"]
