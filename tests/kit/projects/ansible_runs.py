"""Runs ansible-playbook like a user does, and reads its output. For the tests of the Ansible roles."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.kit.projects.environments import ROOT, Environment, Result

BIN = Path(os.environ.get("SHARDWRIGHT_TEST_ANSIBLE") or Path(sys.executable).parent)
"""Where Ansible's programs are. To test another version, see `other_ansibles.py`."""
SITE = "shardwright.deploy.site"


class Played(Environment):
    """A `cluster.yml` with runs of Ansible. Runs of pyinfra are in `Environment`."""

    bin = BIN

    def play(self, *options: str, playbook: Path | str = SITE, timeout: float = 300) -> AnsibleResult:
        """Run ansible-playbook until it ends."""
        return self.ansible(*self._play_words(playbook), *options, timeout=timeout)

    def start_play(self) -> subprocess.Popen[bytes]:
        """Start the site playbook in the background, without its output. The caller ends it."""
        none, environ = subprocess.DEVNULL, self._ansible_environ()
        words = self._play_words(SITE)
        return subprocess.Popen(words, cwd=self.directory, env=environ, stdin=none, stdout=none, stderr=none)

    def _play_words(self, playbook: Path | str) -> list[str]:
        return [str(self.bin / "ansible-playbook"), "-i", str(self.directory / "cluster.yml"), str(playbook)]

    def _ansible_environ(self) -> dict[str, str]:
        return self.environ() | {
            "LC_ALL": "C.UTF-8",
            "PATH": f"{self.bin}:{self.environ().get('PATH', '')}",
            "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
            "ANSIBLE_HOME": str(self.directory / ".ansible"),
            "ANSIBLE_NOCOLOR": "1",
        }

    def ansible(self, *words: str, timeout: float = 120, **more: str) -> AnsibleResult:
        """Run any program of Ansible, in the environment's directory and with the ansible.cfg of this repository."""
        done = subprocess.run(
            words,
            cwd=self.directory,
            env=self._ansible_environ() | more,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        return AnsibleResult(done.returncode, done.stdout, done.stderr)


class AnsibleResult(Result):
    """The exit code and the output of a run of Ansible."""

    def counted(self, what: str) -> dict[str, int]:
        """The numbers in the recap for `what` (ok, changed, unreachable, failed), by host."""
        return {m[1]: int(m[2]) for m in re.finditer(rf"^(\S+)\s+: .*\b{what}=(\d+)", self.out, re.MULTILINE)}

    def hosts_with(self, what: str) -> list[str]:
        """The hosts for which the recap counts any `what`."""
        return [host for host, number in self.counted(what).items() if number]

    @property
    def changed_nothing(self) -> bool:
        """Whether the recap shows no change on any host."""
        counts = self.counted("changed")
        return self.code == 0 and bool(counts) and not any(counts.values())
