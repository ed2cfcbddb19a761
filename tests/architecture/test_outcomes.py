"""``--since``: a run leaves out what has passed on a commit, or after it."""

import pytest
from tests.architecture.commits import commit
from tests.kit.outcomes import Recorder, passed_since


def play(root, test, outcomes="passed passed passed"):
    recorder = Recorder(root)
    for when, outcome in zip(("setup", "call", "teardown"), outcomes.split(), strict=False):
        recorder.pytest_runtest_logreport(pytest.TestReport(test, ("", 0, ""), {}, outcome, None, when))


@pytest.fixture
def root(tmp_path):
    (tmp_path / ".gitignore").write_text("build\n")
    commit(tmp_path)
    return tmp_path


def test_a_pass_counts_from_its_commit_back(root):
    play(root, "early")
    commit(root)
    play(root, "late")
    assert passed_since(root, "HEAD") == {"late"}
    assert passed_since(root, "HEAD~") == {"early", "late"}


@pytest.mark.parametrize("outcomes", ["passed skipped passed", "passed passed failed", "passed passed"])
def test_only_a_whole_pass_counts(root, outcomes):
    play(root, "one", outcomes)
    assert passed_since(root, "HEAD") == set()


def test_a_later_failure_undoes_a_pass(root):
    play(root, "one")
    play(root, "one", "passed failed passed")
    assert passed_since(root, "HEAD") == set()


def test_a_pass_with_uncommitted_changes_does_not_count(root):
    (root / "fix.py").touch()
    play(root, "one")
    assert passed_since(root, "HEAD") == set()


def test_an_unknown_commit_is_refused(root):
    with pytest.raises(pytest.UsageError, match="--since=yesterday"):
        passed_since(root, "yesterday")
