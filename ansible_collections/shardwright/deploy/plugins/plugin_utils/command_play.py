# SPDX-License-Identifier: Apache-2.0
"""`CommandPlay`: the play that shardwright's command line pretends to be in, when an Ansible inventory has its spec.

Nothing is run by Ansible. The play has one empty task, for which Ansible gives the variables and connections of each
host, just as it does for a role.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any, NoReturn

from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.playbook.play import Play
from ansible.playbook.play_context import PlayContext
from ansible.plugins import loader as plugins
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager
from ansible_collections.shardwright.deploy.plugins.plugin_utils.evaluating import Evaluating
from ansible_collections.shardwright.deploy.plugins.plugin_utils.running_play import RunningPlay

from shardwright.app.environment import Environment
from shardwright.errors import ShardwrightError, SpecError
from shardwright.frontends.ansible import command_line, deployments
from shardwright.frontends.ansible_errors import what_is_undefined


class _NoAction(ActionBase):
    """It only runs commands on hosts."""

    def run(self, tmp: None = None, task_vars: Any = None) -> NoReturn:
        raise NotImplementedError


class CommandPlay(Evaluating, RunningPlay):
    """`Play` and `Evaluator` for all hosts of an inventory.

    Args:
        loader, inventory, manager: Ansible's loader of files, its inventory, and its manager of variables.
        logins: the passwords for the connection and for `become` that the user has typed.
        vars_files: more variables for all hosts.
    """

    def __init__(
        self,
        loader: DataLoader,
        inventory: InventoryManager,
        manager: VariableManager,
        logins: Sequence[str | None] = (None, None),
        vars_files: Sequence[str] = (),
    ) -> None:
        HostVars(inventory, manager, loader)  # it registers itself
        source = {"hosts": "all", "vars_files": [*vars_files], "tasks": [{"ansible.builtin.debug": {}}]}
        play = Play.load(source, variable_manager=manager, loader=loader)
        task = play.tasks[0].block[0]
        context = PlayContext(play, dict(zip(("conn_pass", "become_pass"), logins, strict=True)))
        # The variables of a host may be in a vault that is not ours to open, so this one is no host.
        variables = manager.get_vars(play=play, task=task) | {"inventory_hostname": None}
        super().__init__(_NoAction(task, None, context, loader, None, plugins), variables, context)
        self.hosts = []

    def deployment(self, group: str, file: Path | None, words: Sequence[str], *, passwords: bool) -> Environment:
        """The `Environment` of a command. `file` takes the place of `shardwright_spec`, and `words` are for its hints."""
        Display().verbosity = 0  # Ansible would write into the command's output
        self.hosts = deployments.hosts_of(self, group)
        found = deployments.of_group(self, group, passwords=passwords, spec=file and str(file))
        self.hosts = [*found.members] or [*found.holders]
        self._own, self.host = self._variables(found.holders[0]), found.holders[0]
        try:
            return command_line.environment_of(self, found, words, passwords=passwords)
        except SpecError:
            if passwords:
                command_line.explain_missing_passwords(self, found)
            raise

    def variable(self, host: str, name: str) -> Any:
        if name.startswith("shardwright_") and name != deployments.SPEC:
            return self.evaluate(host, name, self.written(host, name))
        return super().variable(host, name)

    def choice(self, group: str) -> str:
        return f"--inventory-group {group}"

    def without_spec(self, hosts: Sequence[str]) -> ShardwrightError:
        return command_line.without_spec(hosts)

    def _undefined(self, host: str, name: str, words: str) -> ShardwrightError:
        return command_line.only_in_play(host, name, what_is_undefined(words))
