"""A `Command` is one use of a verb, or of the tool beside it. Each front end turns it into a command line."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from benchmarks.breadth.deployment import PROGRAMS, SPEC, Deployment, Size, State
from benchmarks.breadth.hosts import in_lab, on_loopback
from benchmarks.breadth.meter import Figures, measured
from benchmarks.common import BenchmarkError
from benchmarks.deploy.deployers import hang_up

from shardwright.app.verbs import VERBS, Verb

CLI, PYINFRA, ANSIBLE, PEER = "cli", "pyinfra", "ansible", "peer"
_ROWS = {verb.name: verb for verb in VERBS.values()}
Words = Sequence[str | Path]


@dataclass(frozen=True)
class Command:
    """One row of the table. Its functions run before the clock starts, and may prepare the deployment.

    Attributes:
        verb: the words of the command line's verb; for a peer, its name.
        note: what tells it from other uses of the verb.
        arguments: what follows the verb on the command line; for a peer, the whole command.
        options: by their names in the table of verbs. Each front end has its own way to give them.
        needs: the state before it; None if it asks no server.
        leaves: the state after it; None if that is the same.
        says: a part of its output.
        restarts: whether each server must be a new process afterwards.
        roles: Ansible roles that do together what the verb does. Then no other front end runs it.
        peer: the tool beside it.
        is_peer: whether it is such a tool.
    """

    verb: str
    note: str = ""
    arguments: Callable[[Deployment], Words] = lambda _: (SPEC,)
    options: Callable[[Deployment], Mapping[str, object]] = lambda _: {}
    needs: State | None = State.FILLED
    leaves: State | None = None
    says: str = ""
    restarts: bool = False
    roles: tuple[str, ...] = ()
    peer: Command | None = None
    is_peer: bool = False

    @property
    def name(self) -> str:
        """Its name in the table, and on the command line."""
        return f"{self.verb}, {self.note}" if self.note else self.verb

    @property
    def row(self) -> Verb | None:
        """Its verb in shardwright's own table, which names the function and the role."""
        return _ROWS.get(self.verb.removesuffix(" create"))

    @property
    def played_roles(self) -> tuple[str, ...]:
        """Those of its playbook."""
        return self.roles or ((self.row.name,) if self.row and self.row.role else ())

    @property
    def front_ends(self) -> tuple[str, ...]:
        """Those that have its verb."""
        if self.is_peer:
            return (PEER,)
        if self.roles:
            return (ANSIBLE,)
        found = [CLI]
        if self.row and self.row.function:
            found.append(PYINFRA)
        if self.played_roles:
            found.append(ANSIBLE)
        return tuple(found)

    def measure(self, deployment: Deployment, front_end: str) -> Figures:
        """Run it once, and check that it has done its job.

        Raises:
            BenchmarkError: it has not.
        """
        if self.needs is None:
            return self._run(deployment, self.words(deployment, front_end, self.options(deployment)))
        if deployment.size.backups:
            deployment.backups()
        # Making an input may need another state, and a peer's words may need this one.
        options = self.options(deployment)
        deployment.reach(self.needs)
        processes = deployment.run_ids() if self.restarts else set()
        try:
            figures = self._run(deployment, self.words(deployment, front_end, options))
        except BenchmarkError:
            deployment.state = State.UNKNOWN
            if self.needs is State.FILLED:  # if it has done no harm, the next case needs no new cluster
                with suppress(BenchmarkError):
                    deployment.confirm(State.FILLED)
            raise
        deployment.confirm(self.leaves or self.needs)
        if self.restarts and (old := processes & deployment.run_ids()):
            raise BenchmarkError(f"{len(old)} servers have not restarted")
        return figures

    def _run(self, deployment: Deployment, words: Words) -> Figures:
        connections = Path(tempfile.mkdtemp(prefix="swb-"))  # as in CI, Ansible finds no open ssh connections
        environ = deployment.environ | {"ANSIBLE_SSH_CONTROL_PATH_DIR": str(connections)}
        try:
            figures, output = measured(words, environ, deployment.directory)
        finally:
            hang_up(connections)
        if self.says not in output:
            raise BenchmarkError(f"it did not say {self.says!r}:\n{output[-3000:]}")
        return figures

    def words(self, deployment: Deployment, front_end: str, options: Mapping[str, object]) -> Words:
        """The command line. Writes the deploy script or playbook that it names."""
        if front_end == PEER:
            return self.arguments(deployment)
        if front_end == CLI:
            flags = []
            for name, value in options.items():
                flag = "--" + name.replace("_", "-")
                flags.append(flag if value is True else f"{flag}={value}")
            return [PROGRAMS / "shardwright", *self.verb.split(), *self.arguments(deployment), *flags]
        assert self.row is not None
        if front_end == PYINFRA:
            script = f"from shardwright.deploys import {self.row.function}\n\n{self.row.function}(**{options!r})\n"
            (deployment.directory / "job.py").write_text(script, encoding="utf-8")
            return [PROGRAMS / "pyinfra", "-y", "hosts.py", "job.py"]
        assert self.row.role is not None
        variables = {}
        for name, value in options.items():
            prefix = f"{self.row.name}_" if name in self.row.role.own_variables else ""
            variables[f"shardwright_{prefix}{name}"] = value
        roles = [f"shardwright.deploy.{role}" for role in self.played_roles]
        play = {"hosts": "shardwright", "gather_facts": False, "vars": variables, "roles": roles}
        (deployment.directory / "job.yml").write_text(json.dumps([play]), encoding="utf-8")
        return [PROGRAMS / "ansible-playbook", "-i", SPEC, "job.yml"]


@contextmanager
def deployment_of(size: Size, seed: int, checkout: Path, *, has_lab: bool) -> Iterator[Deployment]:
    """Bare hosts, and a project for them."""
    with tempfile.TemporaryDirectory(prefix="breadth-") as name:
        directory = Path(name)
        with in_lab(size.servers) if has_lab else on_loopback(size.servers, directory) as hosts:
            deployment = Deployment(directory, hosts, size, seed, checkout)
            try:
                yield deployment
            finally:
                deployment.close()
