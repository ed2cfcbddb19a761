"""For all tests: the settings of Hypothesis, ``--long``, which tests may run side by side, and early failure reports."""

from __future__ import annotations

import gc
import signal

import pytest
from hypothesis import HealthCheck, settings
from xdist.remote import Producer
from xdist.scheduler import LoadFileScheduling
from xdist.scheduler.protocol import Scheduling

# Their ports, or the names of their labs, are of each process alone. All other files have fixed ones.
SPREAD = ("tests/contract/", "tests/engine/", "tests/integration/test_hosts_lab.py")
# A cluster's lock on this machine goes by its name. Files whose clusters have the same name run in one process.
SAME_NAME = {
    "source": ("test_backup.py",),
    "cache": (
        *("test_backup_schedule.py", "test_adopt_sentinels.py"),
        *("test_first_minutes.py", "test_readme_runs.py"),
    ),
    "lost": ("test_restore_lost.py",),
    "talk": ("test_command_line.py",),
}


@pytest.fixture(scope="session", autouse=True)
def outside_ci():
    """shardwright behaves differently where ``CI`` is set. Tests of that set it themselves."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("CI", raising=False)
        yield


def pytest_sessionstart() -> None:
    """A background job ignores Ctrl-C, and so would the programs to which tests send it."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Lets a run have the tests that take too long for every run."""
    parser.addoption("--long", action="store_true", help="also run the tests marked `long`")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave those out without ``--long``."""
    if config.getoption("--long"):
        return
    late = [item for item in items if item.get_closest_marker("long")]
    if late:
        config.hook.pytest_deselected(items=late)
        items[:] = [item for item in items if not item.get_closest_marker("long")]


def pytest_collection_finish() -> None:
    """All tests and modules stay until the end. Searching them for garbage would stall a test for a second."""
    gc.freeze()


class ByFileWhereNeeded(LoadFileScheduling):
    """``--dist loadfile``, but for the files whose tests can do without."""

    def _split_scope(self, nodeid: str) -> str:
        file = nodeid.partition("::")[0]
        names = (name for name, files in SAME_NAME.items() if file.rpartition("/")[2] in files)
        return next(names, nodeid if nodeid.startswith(SPREAD) else file)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> Scheduling | None:
    """Ours in place of ``--dist loadfile``."""
    return ByFileWhereNeeded(config, log) if config.getvalue("dist") == "loadfile" else None


def pytest_configure(config: pytest.Config) -> None:
    """Set up Hypothesis and the garbage collector. In the process that prints, name failed tests at once."""
    # A busy machine is not a mistake in the code. This stands on top of what is active already: Hypothesis takes its own
    # profile, with fixed seeds, where it finds itself in CI.
    count = 100 if config.getoption("--long") else 50
    slow = [*settings().suppress_health_check, HealthCheck.too_slow]
    settings.register_profile("shardwright", settings(), deadline=None, max_examples=count, suppress_health_check=slow)
    settings.load_profile("shardwright")
    gc.set_threshold(20_000)
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(EarlyFailures(config))


class EarlyFailures:
    """Prints the name and the error of a failed test. A run that is stopped at a time limit never prints its summary."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Called for the setup, the call and the teardown of each test."""
        self._print(report)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Called for each file of tests."""
        self._print(report)

    def _print(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        if report.failed:
            errors = [line for line in report.longreprtext.splitlines() if line.startswith("E ")]
            self._config.get_terminal_writer().line("\n".join(["", f"failed: {report.nodeid}", *errors[-30:]]))
