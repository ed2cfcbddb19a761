"""Runs deploys in their own directory, with pyinfra or shardwright like a user, and checks them by other means."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.processes import is_ours
from tests.kit.repeating import repeating

ROOT = Path(__file__).resolve().parents[3]
PYINFRA = Path(sys.executable).with_name("pyinfra")
SHARDWRIGHT = Path(sys.executable).with_name("shardwright")
INVENTORY = "from shardwright.inventory import load_inventory\n\nglobals().update(load_inventory(__file__))\n"
CANARY = "can4ry-\"q'uo$te#%h{{x}}`; \\ ü-and-long-enough-for-all"
"""A password with every character that quoting can get wrong. It is easy to find in any output."""
NEXT = f"n€w-{CANARY[::-1]} can4ry-"
"""The next password, for tests that change it."""


class Environment:
    """A `cluster.yml` with its inventory, and the reports of its runs."""

    def __init__(self, directory: Path, spec: str) -> None:
        self.directory = directory
        self._started: list[subprocess.Popen[str]] = []
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "inventory.py").write_text(INVENTORY, encoding="utf-8")
        self.write(spec)

    def write(self, spec: str) -> None:
        """Replace the `cluster.yml`."""
        (self.directory / "cluster.yml").write_text(spec, encoding="utf-8")

    def words(self, script: str, *options: str) -> list[str]:
        """The command line of a pyinfra run."""
        inventory, deploy = self.directory / "inventory.py", ROOT / "deploy" / f"{script}.py"
        yes = [] if "--dry" in options else ["-y"]  # with -y, a dry run shows nothing
        return [str(PYINFRA), *yes, *options, str(inventory), str(deploy)]

    def environ(self) -> dict[str, str]:
        """The environment variables of a run: the passwords, and only those of ours that Python needs."""
        kept = {k: v for k, v in os.environ.items() if k in ("PATH", "HOME", "USER", "LANG", "XDG_CACHE_HOME")}
        return {**kept, "SHARDWRIGHT_PASSWORD": CANARY, "NEXT_PASSWORD": NEXT}

    def run(self, script: str = "cluster", *options: str, timeout: float = 240) -> Result:
        """Run pyinfra until it ends."""
        done = subprocess.run(
            self.words(script, *options),
            cwd=self.directory,
            env=self.environ(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def shardwright(self, *words: str, timeout: float = 240) -> Result:
        """Run shardwright until it ends."""
        done = subprocess.run(
            [str(SHARDWRIGHT), *words],
            cwd=self.directory,
            env=self.environ(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def start(self, script: str = "cluster", *options: str) -> subprocess.Popen[str]:
        """Start pyinfra in the background."""
        return self._begin(self.words(script, *options))

    def start_shardwright(self, *words: str) -> subprocess.Popen[str]:
        """Start shardwright in the background."""
        return self._begin([str(SHARDWRIGHT), *words])

    def end_runs(self) -> None:
        """Kill background runs that a failed test has left. They would reach the next servers on the same ports."""
        for process in self._started:
            process.kill()
            process.wait()

    def _begin(self, words: list[str]) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            words,
            cwd=self.directory,
            env=self.environ(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self._started.append(process)
        return process


class Result:
    """The exit code and the output of a run."""

    def __init__(self, code: int, out: str, err: str) -> None:
        self.code, self.out, self.err = code, out, err

    def __repr__(self) -> str:
        """The errors come first, because pytest leaves out the middle of a long text."""
        errors = [line for line in f"{self.out}\n{self.err}".splitlines() if line.lstrip().startswith("ERROR")]
        return "\n".join([f"exit {self.code}", *errors[:5], self.out, self.err])

    @property
    def changed_nothing(self) -> bool:
        """Whether shardwright reports no change, and so does pyinfra's table, if that is shown."""
        rows = [line.split() for line in self.err.splitlines() if line.strip().startswith("Grand total")]
        return all(row[3] == "-" for row in rows) and "nothing was changed" in self.out

    @property
    def proved(self) -> bool:
        """Whether the run succeeded and reports that every slot is served."""
        return self.code == 0 and "16,384 of 16,384 slots served" in self.out


def client(address: str, port: int) -> redis.Redis:
    """A plain redis-py client, without any code of the package."""
    return redis.Redis(address, port, password=CANARY, socket_timeout=5, decode_responses=True)


def logs_in(address: str, port: int, password: str | None, user: str | None = None) -> bool:
    """Whether a new connection can log in with this password, as `user` or as the user `default`."""
    try:
        with redis.Redis(address, port, username=user, password=password, retry=Retry(NoBackoff(), 0)) as one:
            return bool(one.ping())
    except redis.AuthenticationError:
        return False


@contextmanager
def watched_arguments(needle: str) -> Iterator[list[str]]:
    """Collect the command lines that contain `needle` during this context.

    It sees what this process has started, with its lab hosts. Tests in other processes may use the same passwords.
    """
    seen: list[str] = []
    wanted = needle.encode()

    looks = Counter[str]()

    def watch() -> None:
        nonlocal looks
        looks = Counter({pid: looks[pid] + 1 for pid in os.listdir("/proc") if pid.isdigit()})
        for pid, age in looks.items():
            if pid == str(os.getpid()) or (age > 20 and age % 20):  # old processes rarely change their arguments
                continue
            try:
                line = Path("/proc", pid, "cmdline").read_bytes()
                if wanted in line and is_ours(pid):
                    seen.append(line.replace(b"\0", b" ").decode(errors="replace")[:200])
            except OSError:
                continue

    with repeating(watch, pause=0.01, limit=5):
        yield seen
