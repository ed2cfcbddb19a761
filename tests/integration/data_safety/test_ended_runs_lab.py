"""The README's deploy is killed halfway on lab hosts, and then a primary crashes: see tests/faults/README.md."""

import pytest
from tests.faults.ends.changes import CHANGES
from tests.faults.ends.hosts import Hosts
from tests.faults.ends.judge import Case, judge
from tests.faults.ends.search import Search

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]

PATIENT = 180
"""Seconds in place of the promised 30, which the benchmark measures."""
CASES = {
    "cluster": Case("setting", "kill", 2, at="CONFIG SET maxmemory-samples", then="reverted"),
    "sentinel": Case("setting", "kill", 2, at="CONFIG SET maxmemory-samples", then="same"),
    "standalone": Case("new-password", "kill", 1, at="ACL SETUSER", crash="host"),
}


@pytest.mark.parametrize("mode", CASES)
@pytest.mark.sampled(0, always=["cluster", "standalone"])
@pytest.mark.covers("`deploy`, killed, then a crash")
def test_what_a_killed_deploy_leaves_serves_and_survives_a_crash(lab, tmp_path, mode):
    with Hosts(lab, tmp_path, mode, node_timeout=15) as site:
        verdict = judge(site, CASES[mode], grace=PATIENT, watch=0)
    print((tmp_path / "test.log").read_text())
    assert verdict.problems == []
    assert CASES[mode].at in verdict.last_effect
    assert list(verdict.waits) == ["end", "crash", "return"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "mode", "pattern", "effects"),
    [
        ("takeover", "standalone", "take_over", 1),
        ("takeover", "sentinel", "take_over|FAILOVER", 7),
        ("takeover", "cluster", "take_over|FAILOVER", 9),
        ("remount-alone", "standalone", "", 1),
        ("remount", "sentinel", "", 11),
        ("remount", "cluster", "", 2),
    ],
)
def test_a_sample_of_the_verbs_that_need_hosts(lab, tmp_path, change, mode, pattern, effects):
    with Hosts(lab, tmp_path / "project", mode) as site:
        verdict = Search(site, 1, [CHANGES[change]], at=pattern).among_first(effects)
    print(verdict)
    assert verdict.problems == []
    assert verdict.last_effect
