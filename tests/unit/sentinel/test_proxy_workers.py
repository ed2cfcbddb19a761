"""After a reload, haproxy's earlier workers keep their clients until the newest one leaves their primary."""

import re
import subprocess

import pytest
from tests.kit.projects.environments import ROOT

UP = "is UP, reason: Layer7 check passed, code: 200"
EARLY, REFUSED = (f"is DOWN, reason: Layer7 wrong status, code: {code}" for code in (425, 503))


@pytest.mark.parametrize(
    ("events", "ended"),
    [
        ([f"a {EARLY}", f"b {EARLY}", f"a {UP}"], []),
        ([f"b {REFUSED}"], []),
        ([f"b {REFUSED}", f"a {REFUSED}"], ["1"]),
        ([f"a {EARLY}", f"b {EARLY}", f"b {UP}"], ["1"]),
    ],
    ids=["the same primary", "the earlier worker answers the checks", "the primary goes down", "another primary"],
)
def test_which_events_end_the_earlier_worker(tmp_path, events, ended):
    script = (ROOT / "templates/sidecar/haproxy_reload.sh").read_text()
    watcher = re.search(r"(?ms)^watch_workers\(\).*?^}$", script)[0]
    log = f"haproxy[1]: Server clients/a {UP}\n" + "".join(f"haproxy[2]: Server clients/{one}\n" for one in events)
    words = ["sh", "-c", f"{watcher}\nend_earlier_workers() {{ echo $earlier; }}; run=$PWD; watch_workers"]
    result = subprocess.run(words, cwd=tmp_path, input=log, capture_output=True, text=True, check=True, timeout=60)
    assert result.stdout.split() == ended
