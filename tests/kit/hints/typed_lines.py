"""Types a line that a hint has printed, in the working directory of the environment."""

from __future__ import annotations

import shlex

from tests.kit.backups.commands import run
from tests.kit.projects.environments import Environment


def prints(line: str, environment: Environment | None = None) -> str:
    """All that a line prints. Without `environment`, it runs in this process, with the password of `backups.Site`."""
    return _typed(line, environment)[1]


def succeeds(line: str, environment: Environment | None = None) -> str:
    """Like `prints`, but the line must end with the exit code 0."""
    code, printed = _typed(line, environment)
    assert code == 0, f"{line}\n{printed}"
    return printed


def _typed(line: str, environment: Environment | None) -> tuple[int, str]:
    program, *words = shlex.split(line)
    assert program == "shardwright", line
    if environment is None:
        here = run(*words)
        return here.exit_code, here.output
    done = environment.shardwright(*words)
    return done.code, done.out + done.err
