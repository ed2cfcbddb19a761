"""When a start keeps the settings with which a deploy has released a server."""

import pytest
from tests.unit.guard.functions import run

RELEASE = 'min-replicas-to-write 1\nreplica-announce-ip ".leaving"\nreplica-priority 0'


@pytest.mark.parametrize(
    ("leaving", "saved", "kept"),
    [
        pytest.param("yes", RELEASE, RELEASE, id="released"),
        pytest.param("", RELEASE, "", id="its host stays after all"),
        pytest.param("yes", f"{RELEASE}\nreplicaof 192.0.2.1 6379", "", id="attached again"),
        pytest.param("yes", RELEASE.replace(".leaving", "192.0.2.4"), "", id="not released yet"),
    ],
)
def test_only_a_released_server_of_a_leaving_host_keeps_them(tmp_path, leaving, saved, kept):
    (tmp_path / "started.conf").write_text(f"port 6379\n{saved}\n")
    assert run(("guard/sentinels.sh",), "leaving=$1 data=$2; release_lines", leaving, tmp_path) == kept
