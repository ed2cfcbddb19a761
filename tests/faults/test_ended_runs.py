"""The judge of ended runs finds the known faults of 0.5.0, and none in the same cases today."""

import subprocess

import pytest
from tests.faults.ends.changes import CHANGES
from tests.faults.ends.judge import Case, judge
from tests.faults.ends.loopback import Loopback
from tests.faults.ends.search import Search
from tests.released.record import check_out

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(1800)]

KILLED_FAILOVER = Case("restart", "kill", 1, at="SENTINEL FAILOVER", crash="none", then="reverted")
UNCHECKED_LIMIT = Case("evicting-unasked")
OPENING_REBUILD = Case("rebuild", "kill", 3, at="sentinel SENTINEL SET", crash="host")


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    try:
        return check_out("0.5.0", tmp_path_factory.mktemp("release") / "code").parent
    except subprocess.CalledProcessError:
        pytest.skip("this checkout lacks the commit of 0.5.0")


def test_it_finds_two_primaries_and_a_leftover_after_a_killed_failover_of_0_5(tmp_path, release):
    with Loopback(tmp_path, "sentinel", release, node_timeout=10) as site:
        verdict = judge(site, KILLED_FAILOVER)
    assert "two-primaries" in verdict.kinds, str(verdict)
    assert "leftover: repl-ping-replica-period is '3600'" in str(verdict)


def test_it_finds_the_keys_that_a_refused_deploy_of_0_5_evicts_at_the_next_crash(tmp_path, release):
    with Loopback(tmp_path, "standalone", release) as site:
        verdict = judge(site, UNCHECKED_LIMIT)
    assert "unchecked-file" in verdict.kinds, str(verdict)
    assert "lost" in verdict.kinds, str(verdict)


@pytest.mark.parametrize(("mode", "case"), [("sentinel", KILLED_FAILOVER), ("standalone", UNCHECKED_LIMIT)])
def test_the_same_cases_pass_today(tmp_path, mode, case):
    with Loopback(tmp_path, mode, node_timeout=10) as site:
        verdict = judge(site, case)
    assert verdict.problems == []
    assert verdict.exit_code != 0


@pytest.mark.parametrize(
    ("mode", "change", "front_end", "effects"),
    [
        ("standalone", "roll", "ansible-parts", 3),
        ("sentinel", "new-password", "ansible-parts", 12),
        ("cluster", "setting", "ansible", 6),
        ("cluster", "lost-shards", "", 20),
        ("standalone", "backup", "", 6),
        ("standalone", "backup-drill", "", 20),
        ("sentinel", "restore-keys", "", 4),
        ("cluster", "import", "", 15),
        ("standalone", "cut-over", "", 9),
        ("standalone", "remove", "", 2),
    ],
)
def test_a_sample_of_plays_and_verbs(tmp_path, mode, change, front_end, effects):
    with Loopback(tmp_path / "project", mode) as site:
        verdict = Search(site, 1, [CHANGES[change]], by=front_end).among_first(effects)
    print(verdict)
    assert verdict.problems == []
    assert verdict.last_effect


def test_a_host_crashes_while_a_rebuild_lets_clients_in(tmp_path):
    with Loopback(tmp_path, "sentinel") as site:
        verdict = judge(site, OPENING_REBUILD)
    assert verdict.problems == []
    assert verdict.last_effect
