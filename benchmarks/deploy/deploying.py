"""Measures complete deploys on real hosts: shardwright against Ansible.

    python -m benchmarks.deploy.deploying            # as root, in the repository, with its virtual environment

It uses a test lab named ``bench``. For every tool and round, its hosts are as if newly installed. The tools take turns,
so that other load affects all of them. The ssh sessions are counted in the journals of the hosts.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.common import BenchmarkError, Ran, Spread, load, save, table, write_section
from benchmarks.deploy.deployers import Ansible, Bundled, Roles, Shardwright
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.common import wait_for

OURS, ROLES = "shardwright", "shardwright's roles"
APT = "apt alone, by pyinfra"
PLAIN, TUNED = "Ansible, its defaults", "Ansible, pipelining and a fork a host"
FIRST, SECOND, KEPT = "first run", "second run", "second run, connections kept"
PACKAGES, BUNDLED, SIDE_BY_SIDE = "packages", "the bundled engine", "no-op, two clusters"
HOSTS = 6


@dataclass(frozen=True)
class Row:
    """One measured run, with times in seconds and peak memory in MB.

    `sessions` are those of all hosts; `most` is the largest number on one host.
    """

    tool: str
    case: str
    hosts: int
    wall: float
    cpu: float
    memory: float
    connections: int
    sessions: int
    most: int
    load: float


def main() -> int:
    """Measure, print the results, and save them if asked."""
    options = _options()
    reason = Lab.available()
    if reason:
        print(reason, file=sys.stderr)
        return 1
    lab = Lab.of_this_run("bench")
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        try:
            _compare_tools(lab, Path(name), options)
        except BenchmarkError as error:
            print(f"ERROR {error}", file=sys.stderr)
            return 1
        finally:
            lab.down()
    return 0


def _compare_tools(lab: Lab, directory: Path, options: argparse.Namespace) -> None:
    ansible = Ansible(directory / "ansible")
    rows = list(_versus(lab, ansible, directory, options.rounds))
    if options.bundle:
        rows += _engines(lab, directory, options.repeats)
    if not rows:
        return
    text = report(rows, ansible.version())
    print(text)
    if options.keep:
        save("deploying", {"ansible": ansible.version(), "runs": [vars(row) for row in rows]})
        write_section("deploying", text)


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument(
        "--rounds", type=int, default=3, help="deploys by each tool, on fresh hosts (default 3; 0: none)"
    )
    parser.add_argument("--repeats", type=int, default=5, help="second runs with bundle and packages (default 5)")
    parser.add_argument("--no-bundle", dest="bundle", action="store_false", help="don't compare bundle and packages")
    parser.add_argument("--keep", action="store_true", help="write benchmarks/results and benchmarks/README.md")
    options = parser.parse_args()
    if options.repeats < 1:
        parser.error("--repeats must be at least 1")
    return options


# --- measuring -------------------------------------------------------------------------------------


def _versus(lab: Lab, ansible: Ansible, directory: Path, rounds: int) -> Iterator[Row]:
    ansible.version()
    for number in range(rounds):
        turns: list[Callable[[], Iterator[Row]]] = [
            lambda: _ours(OURS, Shardwright(directory / "ours", _fresh(lab, HOSTS))),
            lambda: _ours(ROLES, Roles(directory / "roles", _fresh(lab, HOSTS))),
            lambda: _packages(Shardwright(directory / "apt", _fresh(lab, HOSTS))),
            lambda: _theirs(ansible, _fresh(lab, HOSTS), PLAIN),
            lambda: _theirs(ansible, _fresh(lab, HOSTS), TUNED),
        ]
        for turn in turns if number % 2 == 0 else reversed(turns):
            yield from turn()


def _ours(name: str, tool: Shardwright) -> Iterator[Row]:
    for case in (FIRST, SECOND):
        yield _deployed(name, case, tool)


def _deployed(name: str, case: str, tool: Shardwright) -> Row:
    """Measure one deploy, and check that only a first run changes something."""
    ended, row = _measured(name, case, list(tool.hosts), tool.deploy)
    tool.check(ended, changed=case == FIRST)
    return row


def _packages(tool: Shardwright) -> Iterator[Row]:
    yield _measured(APT, FIRST, list(tool.hosts), tool.packages)[1]


def _theirs(ansible: Ansible, hosts: list[LabHost], name: str) -> Iterator[Row]:
    ansible.aim(hosts)
    tuned = name == TUNED
    ended, row = _measured(name, FIRST, hosts, lambda: ansible.deploy(tuned=tuned))
    ansible.check(ended, changed=True)
    yield row
    ended, row = _measured(name, SECOND, hosts, lambda: ansible.deploy(tuned=tuned, keep=tuned))
    ansible.check(ended, changed=False)
    yield row
    if tuned:
        ended, row = _measured(name, KEPT, hosts, lambda: ansible.deploy(tuned=True, keep=True))
        ansible.forget()
        ansible.check(ended, changed=False)
        yield row


def _engines(lab: Lab, directory: Path, repeats: int) -> Iterator[Row]:
    """Two clusters on the same hosts take turns: one from packages, one with the bundled engine."""
    hosts = _fresh(lab, HOSTS)
    tools = {PACKAGES: Shardwright(directory / "packages", hosts), BUNDLED: Bundled(directory / "bundled", hosts)}
    for tool in tools.values():
        tool.check(tool.deploy(), changed=True)
    for _ in range(repeats):
        for name, tool in tools.items():
            yield _deployed(name, SIDE_BY_SIDE, tool)


def _fresh(lab: Lab, count: int) -> list[LabHost]:
    """Hosts as if newly installed. Their sshd is set to log each session."""
    hosts = lab.fresh(count)
    for host in hosts:
        host.exec(["sh", "-c", "echo LogLevel VERBOSE >/etc/ssh/sshd_config.d/count.conf && systemctl reload ssh"])
    for host in hosts:
        wait_for(lambda host=host: host.ssh("true", check=False).returncode == 0, 30, f"sshd of {host.name}")  # type: ignore[misc]
    return hosts


def _measured(tool: str, case: str, hosts: list[LabHost], work: Callable[[], Ran]) -> tuple[Ran, Row]:
    before, busy = [_counts(h) for h in hosts], load()
    ended = work()
    after = [_counts(h) for h in hosts]
    connections = sum(b[0] - a[0] for a, b in zip(before, after, strict=True))
    sessions = [b[1] - a[1] for a, b in zip(before, after, strict=True)]
    wall, cpu = round(ended.wall, 3), round(ended.cpu, 3)
    row = Row(
        tool, case, len(hosts), wall, cpu, round(ended.memory, 1), connections, sum(sessions), max(sessions), busy
    )
    print(row, file=sys.stderr, flush=True)
    return ended, row


def _counts(host: LabHost) -> tuple[int, int]:
    """The number of ssh connections and sessions on this host so far."""
    text = host.exec(["journalctl", "-q", "-u", "ssh", "-o", "cat"]).stdout
    return text.count("Accepted publickey for"), text.count("Starting session: ")


# --- telling ---------------------------------------------------------------------------------------


def report(rows: Sequence[Row], version: str) -> str:
    """The comparison of the tools as Markdown."""
    versus = [r for r in rows if r.case in (FIRST, SECOND, KEPT)]
    parts = [_versus_text(versus, version)] if versus else []
    parts += [_engines_text(rows)] if any(r.case == SIDE_BY_SIDE for r in rows) else []
    return "\n\n".join([*parts, _load_text(rows)])


def _load_text(rows: Sequence[Row]) -> str:
    return f"Load average (one minute) at the start of the runs: {Spread.of(r.load for r in rows).text()}."


def _of(rows: Sequence[Row], field: str, **wanted: Any) -> Spread:
    return Spread.of(getattr(r, field) for r in rows if all(getattr(r, n) == v for n, v in wanted.items()))


def _versus_text(rows: Sequence[Row], version: str) -> str:
    lines = []
    for case, tool in ((c, t) for c in (FIRST, SECOND, KEPT) for t in (OURS, APT, ROLES, PLAIN, TUNED)):
        if not any((r.case, r.tool) == (case, tool) for r in rows):
            continue
        ours = _of(rows, "wall", tool=OURS, case=FIRST if case == FIRST else SECOND)
        wall, cpu = (_of(rows, field, tool=tool, case=case) for field in ("wall", "cpu"))
        counted = [
            f"{_of(rows, field, tool=tool, case=case).median:.0f}" for field in ("connections", "sessions", "most")
        ]
        ratio = "" if tool == OURS else f"{wall.median / ours.median:.1f} x"
        lines.append([case, tool, wall.text(), cpu.text(), *counted, ratio])
    heads = ["run", "tool", "wall, s", "CPU here, s", "connections", "sessions", "most on a host", "against ours"]
    rounds = _of(rows, "wall", tool=OURS, case=FIRST).runs
    head = f"Rounds: {rounds}; {HOSTS} hosts, {version}."
    return f"{head}\n\n{table(heads, lines)}\n\n{_roles_text(rows)}"


def _roles_text(rows: Sequence[Row]) -> str:
    """Compares the second runs of our roles and of the tuned playbook, both without existing connections."""
    ours, theirs = (
        {field: _of(rows, field, tool=tool, case=SECOND).median for field in ("wall", "sessions")}
        for tool in (ROLES, TUNED)
    )
    return (
        f"Nothing to change, the roles against the tuned playbook: {ours['sessions']:.0f} sessions against "
        f"{theirs['sessions']:.0f}, {theirs['wall'] / ours['wall']:.1f} x faster."
    )


def _engines_text(rows: Sequence[Row]) -> str:
    packages, bundled = (_of(rows, "wall", tool=tool) for tool in (PACKAGES, BUNDLED))
    return (
        f"Nothing to change, two clusters on the same hosts, {packages.runs} runs each: {packages.text(2)} s with "
        f"{PACKAGES}, {bundled.text(2)} s with {BUNDLED}."
    )


if __name__ == "__main__":
    sys.exit(main())
