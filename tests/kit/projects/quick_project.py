"""A `Project` that starts a process only where it must, and the hints that only `shardwright explain` prints."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path

from click.testing import CliRunner
from tests.kit.hints.advice import Project
from tests.kit.ports import block

from shardwright.frontends.cli import main

IN_PROCESS = re.compile(r"shardwright (?!deploy|remove|drill|restore|cli)")
"""Commands that do not replace their process."""


class QuickProject(Project):
    """Runs plain commands of shardwright in this process, and all other lines in a shell."""

    def types(self, line: str) -> subprocess.CompletedProcess[str]:
        if not IN_PROCESS.match(line):
            return super().types(line)
        with chdir(self.directory):
            done = CliRunner().invoke(main, shlex.split(line)[1:], catch_exceptions=False)
        return subprocess.CompletedProcess(line, done.exit_code, done.output)

    def says(self, line: str) -> str:
        """All that a line prints."""
        return self.types(line).stdout

    def explains(self, code: str, line: str) -> str:
        """Check that a line prints a code. Returns what `shardwright explain` says to do, as a hint of one line."""
        printed = self.says(line)
        assert f"[{code}]" in printed, printed
        remedy = self.says(f"shardwright explain {code}").partition("What to do")[2]
        return f"[{code}]\nhint: " + re.sub(r"\.(?= |$)", ";", " ".join(remedy.split()))

    def keep_password(self, file: str, password: str) -> None:
        """Write a password to a file beside `cluster.yml`."""
        self.file.with_name(file).touch(0o600)
        self.file.with_name(file).write_text(password)


@contextmanager
def project_in(directory: Path) -> Iterator[QuickProject]:
    """A new project with free ports. Kills its processes at the end."""
    with block(6) as ports:
        project = QuickProject(directory, ports)
        project.file.write_text(project.good)
        try:
            yield project
        finally:
            project.end()
