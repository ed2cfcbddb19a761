# SPDX-License-Identifier: Apache-2.0
"""`shardwright.frontends.ansible.play.Evaluator`: variables outside our tasks, where Ansible's errors must become ours."""

from __future__ import annotations

import multiprocessing
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from ansible.errors import AnsibleError, AnsibleUndefinedVariable
from ansible_collections.shardwright.deploy.plugins.plugin_utils.running_play import PlayVariables, variables_in_task

from shardwright.errors import OptionError, ShardwrightError, choices
from shardwright.frontends.ansible.play import undefined_variable
from shardwright.frontends.ansible_errors import evaluation_failed, what_is_undefined


class Evaluating:
    """What the evaluators of a lookup and of a command share. It comes before `PlayVariables` in their bases."""

    def evaluate(self, host: str, name: str, written: Any) -> Any:
        with self._translating(host, name):
            return self.template(host, written)

    def written(self, host: str, name: str) -> Any:
        with self._translating(host, name):
            return super().written(host, name)

    def variable(self, host: str, name: str) -> Any:
        # Without its address, a host would be taken for the one that has its name in DNS.
        if name in ("ansible_host", "ansible_ssh_host") and host in self.hosts:
            return self.evaluate(host, name, self.written(host, name))
        with self._translating(host, name):
            return super().variable(host, name)

    def environment_of(self, _host: str) -> Mapping[str, str]:
        return {}

    def _environments(self) -> Sequence[Any]:
        return ()  # a command has none, and that of a task may contain the lookup itself

    @contextmanager
    def _translating(self, host: str, name: str) -> Iterator[None]:
        try:
            yield
        except AnsibleUndefinedVariable as error:
            raise self._undefined(host, name, str(error)) from None
        except AnsibleError as error:
            raise evaluation_failed(f"read {name} of {host}", str(error)) from None


class LookupVariables(Evaluating, PlayVariables):
    """`Evaluator` for a lookup. As for a role, other hosts also get the `vars` and `vars_files` of the play."""

    def choice(self, group: str) -> str:
        return f"lookup('shardwright.deploy.connect', {group!r})"

    def without_spec(self, _hosts: Sequence[str]) -> ShardwrightError:
        hint = choices(
            "define shardwright_spec in the group_vars of the cluster, and name that group",
            "give the lookup  spec=VARIABLE  or  spec='PATH'",
        )
        return OptionError(
            "spec-missing", "no such host has shardwright_spec outside the play of its deploy", hint=hint
        )

    def _undefined(self, host: str, name: str, words: str) -> ShardwrightError:
        return undefined_variable(host, name, what_is_undefined(words), in_play=host in self.hosts)

    def _read_variables(self, host: str) -> Mapping[str, Any]:
        # Ansible's main process has no task. It templates the names of tasks, for example.
        task = getattr(multiprocessing.current_process(), "_task", None)
        return super()._read_variables(host) if task is None else variables_in_task(task, host, self._own)
