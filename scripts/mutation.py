"""Tells how many random mutants of the deciding modules the fast tests kill, and shows each survivor.

mutmut generates the mutants. Its own runner is not used: it would collect the tests again for each mutant, which takes
longer than running them. Here one process collects them, in a copy of the checkout. For each mutant, a fork of that
process replaces the code of one function in memory, and runs the tests that cover the changed statement.

The figure is a lower bound: slow tests are left out, and programs that a test starts run without the mutant.
"""

from __future__ import annotations

import argparse
import ast
import difflib
import hashlib
import importlib
import inspect
import json
import multiprocessing
import os
import random
import shutil
import signal
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import chdir, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import FunctionType
from typing import Any

import coverage
import libcst
import pytest
from _pytest.runner import runtestprotocol
from mutmut.mutation.file_mutation import create_mutations

DECIDING = (
    # Recovery
    "members/replication/*.py",
    "modes/*/survey.py",
    "modes/sentinel/choose_primary.py",
    # Plans
    "modes/cluster/plan/*.py",
    "modes/sentinel/plan.py",
    "modes/sentinel/switchover.py",
    # Restarts
    "members/settings/restart_needs.py",
    "modes/cluster/announcements.py",
    "modes/sentinel/rolling_restart.py",
    "platforms/hosts/changes/restarts.py",
    "platforms/kubernetes/trial_pod.py",
    # Logins
    "members/security/password_phases.py",
    "model/auth_state.py",
    "server/logins.py",
    "server/users.py",
    # Consents
    "backups/restore_hazards.py",
    "members/settings/setting_hazards.py",
    "model/consent.py",
    "server/setting_harms.py",
    # Retention
    "backups/retention.py",
)
"""The pure modules that decide, in src/shardwright."""
UNIT_TESTS = ("app", "backups", "cluster", "hosts", "kubernetes", "model", "sentinel", "server")
TESTS = (*(f"tests/unit/{name}" for name in UNIT_TESTS), "tests/golden", "tests/properties", "tests/simulation")
FAST = "not (engine or lab or kubernetes or browser or long or root)"
NOT_COPIED = (".git", ".venv", ".hypothesis", ".*_cache", "build", "reports")
WALL_SECONDS = 900
"""Limit for each fork. It is for tests that block; a mutant that loops reaches its limit of CPU time long before."""


class NoVerdictError(Exception):
    """The tests can't judge mutants."""


@dataclass(frozen=True)
class Mutant:
    """A module in which one function has one change."""

    path: Path
    source: str
    function: tuple[str, ...]
    """The function's name, after that of its class."""
    lines: range
    """A test must run one of these lines of the original to notice the change."""

    def diff(self) -> str:
        """The changed lines, with one line of context."""
        lines = difflib.unified_diff(self.path.read_text().splitlines(), self.source.splitlines(), n=1, lineterm="")
        return "\n".join(f"    {line}" for line in list(lines)[3:])


@dataclass(frozen=True)
class Trace:
    """What one test does without a mutant."""

    test: str
    seconds: float
    """CPU time, which depends little on what else the machine does."""
    lines: Mapping[str, Sequence[int]]
    """The lines that it runs, by module."""


def draw_mutants(modules: Sequence[Path], seed: int, count: int) -> list[Mutant]:
    """Choose among all mutants of these modules, each with the same chance."""
    candidates = []
    for path in modules:
        tree, mutations, *_ = create_mutations(str(path), path.read_text())
        for mutation in mutations:
            if isinstance(mutation.contained_by_top_level_function, libcst.FunctionDef):
                candidates.append((path, tree, mutation))
    chosen = random.Random(seed).sample(candidates, min(count, len(candidates)))  # noqa: S311 - no secret
    print(f"seed {seed}: {len(chosen)} of {len(candidates)} mutants in {len(modules)} modules")

    mutants = []
    for path, tree, mutation in chosen:
        span = mutation.source_span
        assert span is not None
        around = statements_around(ast.parse(tree.code), span.start_line)
        definitions = [node for node in around if isinstance(node, ast.ClassDef | ast.FunctionDef)]
        depth = 2 if isinstance(definitions[0], ast.ClassDef) else 1
        statement = around[-1]
        # A default value of a parameter matters to all callers.
        last = statement.end_lineno if isinstance(statement, ast.FunctionDef) else span.end_line
        changed = tree.deep_replace(mutation.original_node, mutation.mutated_node)
        assert last is not None
        assert isinstance(changed, libcst.Module)
        function = tuple(node.name for node in definitions[:depth])
        mutants.append(Mutant(path, changed.code, function, range(statement.lineno, last + 1)))
    return mutants


def statements_around(tree: ast.Module, line: int) -> list[ast.stmt]:
    """The statements that contain this line, outermost first."""
    statements = (node for node in ast.walk(tree) if isinstance(node, ast.stmt))
    return [node for node in statements if node.lineno <= line <= (node.end_lineno or 0)]


def install(path: Path, source: str, names: Sequence[str]) -> None:
    """Give a function the code that it has in `source`. All who have imported the function see the change."""
    module = importlib.import_module(".".join(path.relative_to("src").with_suffix("").parts).removesuffix(".__init__"))
    namespace = {"__name__": module.__name__, "__package__": module.__package__, "__file__": module.__file__}
    exec(compile(source, str(path.resolve()), "exec", dont_inherit=True), namespace)  # noqa: S102 - our own module
    old, new = function_in(vars(module), names), function_in(namespace, names)
    if old.__code__ == new.__code__:  # the change is in the signature
        old.__defaults__, old.__kwdefaults__ = new.__defaults__, new.__kwdefaults__
    old.__code__ = new.__code__


def function_in(namespace: Mapping[str, Any], names: Sequence[str]) -> FunctionType:
    """The function itself, also of a static method or a class method."""
    found = namespace[names[0]]
    if len(names) > 1:
        return function_in(vars(found), names[1:])
    function: FunctionType = inspect.unwrap(found)
    return function


def in_fork[T](work: Callable[[], T]) -> T | None:
    """The result of `work` in a process of its own; None if that has died, or has reached its time limit."""
    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)

    def child() -> None:
        os.setpgid(0, 0)
        sender.send(work())

    process = context.Process(target=child)
    process.start()
    sender.close()
    try:
        return receiver.recv() if receiver.poll(WALL_SECONDS) else None
    except EOFError:
        return None
    finally:
        assert process.pid is not None
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.kill()
        process.join()
        receiver.close()


def outcomes(items: Sequence[pytest.Item]) -> Iterator[bool]:
    """Run one test for each value that is asked for: whether it has passed."""
    for item, following in zip(items, [*items[1:], None], strict=False):
        yield not any(report.failed for report in runtestprotocol(item, log=False, nextitem=following))


def trace(items: Sequence[pytest.Item], modules: Sequence[Path]) -> list[Trace] | str:
    """Run these tests without a mutant. Return their traces, or the ID of the first that fails."""
    tracer = coverage.Coverage(data_file=None, config_file=False, include=[str(path.resolve()) for path in modules])
    tracer.set_option("run:disable_warnings", ["no-data-collected"])
    tracer.set_option("run:core", "ctrace")  # `sysmon` has no contexts
    tracer.start()
    seconds = {}
    results = outcomes(items)
    for item in items:
        tracer.switch_context(item.nodeid)
        began = sum(os.times()[2:4]) + time.process_time()
        if not next(results):
            return item.nodeid
        seconds[item.nodeid] = sum(os.times()[2:4]) + time.process_time() - began
    tracer.stop()

    lines: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
    data = tracer.get_data()
    for path in modules:
        for line, tests in data.contexts_by_lineno(str(path.resolve())).items():
            for test in tests:
                lines[test][str(path)].append(line)
    return [Trace(test, seconds[test], dict(lines[test])) for test in seconds if test in lines]


def in_turns(traces: Sequence[Trace]) -> list[Trace]:
    """Cheapest first, but each test function gets the same time: the rows of one table could use up the budget."""
    spent: dict[str, float] = defaultdict(float)
    turn = {}
    for one in sorted(traces, key=lambda one: one.seconds):
        function = one.test.partition("[")[0]
        spent[function] += one.seconds
        turn[one.test] = spent[function]
    return sorted(traces, key=lambda one: turn[one.test])


@dataclass
class Judge:
    """A plugin that takes the place of pytest's loop over the tests."""

    mutants: Sequence[Mutant]
    modules: Sequence[Path]
    cache: Path
    slowest: float
    budget: float

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Print a verdict for each mutant, and the sum."""
        if session.testsfailed or not session.items:
            pytest.exit("the tests can't be collected", returncode=2)
        items = {item.nodeid: item for item in session.items}
        killed = 0
        try:
            traces = self._baseline(session.items)
            for number, mutant in enumerate(self.mutants, 1):
                is_killed, reason = self._judge(mutant, traces, items)
                place = f"{mutant.path}:{mutant.lines.start}"
                print(f"{number:3} {'killed' if is_killed else 'SURVIVED'} {place}: {reason}")
                if is_killed:
                    killed += 1
                else:
                    print(mutant.diff())
        except NoVerdictError as error:
            pytest.exit(str(error), returncode=2)
        print(f"killed {killed} of {len(self.mutants)}")
        return True

    def _baseline(self, items: Sequence[pytest.Item]) -> list[Trace]:
        """The traces of all cheap tests. Those of a file are kept until it or one of the modules changes."""
        file = Path("tests/durations.json")
        durations = json.loads(file.read_text()) if file.exists() else {}
        by_file = defaultdict(list)
        for item in items:
            if durations.get(item.nodeid.partition("[")[0], 0) <= self.slowest:
                by_file[item.path].append(item)

        sources = [(str(path), path.read_text()) for path in self.modules]
        traces, failures = [], []
        for path, tests in by_file.items():
            key = json.dumps([sources, path.read_text(), [item.nodeid for item in tests]])
            kept = self.cache / f"{hashlib.sha256(key.encode()).hexdigest()}.json"
            if not kept.exists():
                name = tests[0].nodeid.partition("::")[0]
                print(f"tracing {name}", file=sys.stderr)
                result = in_fork(partial(trace, tests, self.modules))
                if not isinstance(result, list):
                    failures.append(result or name)
                    continue
                kept.write_text(json.dumps([vars(one) for one in result]))
            traces += [Trace(**fields) for fields in json.loads(kept.read_text())]
        if failures:
            raise NoVerdictError(f"these tests fail without a mutant: {', '.join(failures)}")
        return traces

    def _judge(self, mutant: Mutant, traces: Sequence[Trace], items: Mapping[str, pytest.Item]) -> tuple[bool, str]:
        """Whether a test kills the mutant, and how that is known."""
        covering = [one for one in traces if any(line in mutant.lines for line in one.lines.get(str(mutant.path), ()))]
        if not covering:
            return False, "no test covers it"
        tests, seconds = [], 0.0
        for one in in_turns(covering):
            if seconds > self.budget:
                break
            tests.append(items[one.test])
            seconds += one.seconds
        passed = multiprocessing.RawValue("i", 0)

        def run(source: str, chosen: Sequence[pytest.Item]) -> bool:
            signal.setitimer(signal.ITIMER_PROF, 10 + 3 * seconds)  # its signal ends the fork
            install(mutant.path, source, mutant.function)
            for has_passed in outcomes(chosen):
                if not has_passed:
                    return False
                passed.value += 1
            return True

        result = in_fork(partial(run, mutant.source, tests))
        if result:
            return False, f"passes {len(tests)} of the {len(covering)} tests that cover it"
        # The trace may be older than a change that broke the test, or the test may depend on the order.
        until_failure = tests[: passed.value + 1]
        killer = until_failure[-1].nodeid
        if not in_fork(partial(run, mutant.path.read_text(), until_failure)):
            raise NoVerdictError(f"{killer}, or a test before it, fails without a mutant")
        return True, killer if result is False else f"{killer} did not end"


def parse_arguments() -> argparse.Namespace:
    """The command line."""
    parser = argparse.ArgumentParser(prog="scripts/mutate", description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("modules", nargs="*", type=Path, help="files under src/ (default: the modules that decide)")
    add("--seed", type=int, required=True, help="the same seed draws the same mutants from the same sources")
    add("--count", type=int, default=100, help="how many mutants to draw (default: 100)")
    add("--tests", nargs="+", default=TESTS, metavar="PATH", help="default: the tests of the modules that decide")
    add("--slowest", type=float, default=1, metavar="SECONDS", help="leave out slower tests (default: 1)")
    add("--budget", type=float, default=60, metavar="SECONDS", help="CPU time of tests for a mutant (default: 60)")
    arguments = parser.parse_args()
    for path in arguments.modules:
        if not path.is_file() or path.parts[0] != "src":
            parser.error(f"{path} is no file under src/; give its path from the top of the checkout")
    return arguments


def main() -> int:
    """Exit code 0: each mutant has a verdict, whichever it is."""
    arguments = parse_arguments()
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    cache = Path("build/mutate").resolve()
    cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(".", f"{scratch}/copy", symlinks=True, ignore=shutil.ignore_patterns(*NOT_COPIED))
        sys.path[0] = os.environ["PYTHONPATH"] = f"{copy}/src"
        os.environ["CI"] = "1"  # Hypothesis then draws the same examples in each run
        with chdir(copy):
            deciding = sorted(path for pattern in DECIDING for path in Path("src/shardwright").glob(pattern))
            mutants = draw_mutants(arguments.modules or deciding, arguments.seed, arguments.count)
            traced = sorted({*deciding, *arguments.modules})
            judge = Judge(mutants, traced, cache, arguments.slowest, arguments.budget)
            options = ["-qq", "--tb=native", "-m", FAST, f"--basetemp={scratch}/t"]
            # These play a whole run for each of its steps.
            options.append("--ignore-glob=*/test_ended_*")
            return pytest.main([*options, *arguments.tests], plugins=[judge])


if __name__ == "__main__":
    sys.exit(main())
