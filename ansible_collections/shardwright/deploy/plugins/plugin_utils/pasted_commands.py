# SPDX-License-Identifier: Apache-2.0
"""`options_for_commands`: what a command in a role's hint needs, to find the deployment of the running play.

The options repeat those of ansible-playbook, and the play's login and `vars_files`. They are then tried: a play may
override the inventory's spec, hosts or password, and a pasted command must never work on another deployment.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Mapping, Sequence
from itertools import combinations
from pathlib import Path
from typing import Any

from ansible import context
from ansible.cli.adhoc import AdHocCLI
from ansible.errors import AnsibleError, AnsibleFileNotFound
from ansible.parsing.splitter import parse_kv
from ansible.vars.manager import VariableManager
from ansible_collections.shardwright.deploy.plugins.plugin_utils.command_play import CommandPlay
from ansible_collections.shardwright.deploy.plugins.plugin_utils.running_play import PlayVariables, RunningPlay

from shardwright.errors import ShardwrightError
from shardwright.frontends.ansible import specs
from shardwright.frontends.ansible.deployments import SPEC
from shardwright.frontends.ansible.members import PlayCluster
from shardwright.frontends.ansible_options import EXTRA_VARS, OPTIONS, PLAY_VARIABLES, named_inventories, shown_path
from shardwright.spec.inventory import VARIABLES, Tool

_KEYWORDS = ("connection", "remote_user", "become", "become_method")
_OWN_PLAYBOOKS = Path(__file__).resolve().parents[2] / "playbooks"
_NOT_OF_PLACE = ("spec", "user", "key", "strict_host_key", "sudo", "sudo_password")
"""The other fields of an inventory's host say which machine it is, and which servers it has."""
_KUBECONFIG = os.environ.get("KUBECONFIG")
"""That of the user's shell. A run replaces it with the play's, also for the next items of a loop."""


def options_for_commands(cluster: PlayCluster, source: specs.Source, written: Any) -> tuple[str, ...]:
    """The options; empty if the spec's file is all that a command needs.

    Args:
        cluster: the `PlayCluster`.
        source: its spec.
        written: that spec before it was templated.
    """
    with cluster.play._guard:  # any thread of a run may be the first to need them
        return _options(cluster, source, written)


def _options(cluster: PlayCluster, source: specs.Source, written: Any) -> tuple[str, ...]:
    play, origin = cluster.play, cluster.environment.origin
    try:
        leader = cluster.leader()
    except ShardwrightError:
        leader = None  # the task reports that, if it matters
    group = origin.group if origin is not None and origin.running else ""
    host = leader or (play.inventory.members(group)[0].name if group else play.host)
    secrets = _secrets(play, host, source)
    has_own_logins = group or (leader and not play.variable(leader, "shardwright_host"))
    has_own_kubeconfig = _has_own_kubeconfig(cluster)
    if isinstance(source, str) and not has_own_logins and not secrets and not has_own_kubeconfig:
        return ()

    words = []
    for inventory in named_inventories(play.inventory.sources):
        words += ["--inventory", inventory]
    words += ["--inventory-group", group or host, *_playbook_directory(play)]
    extra = [PLAY_VARIABLES] if has_own_kubeconfig else _extra_variables(cluster, host, source, written, secrets)
    for variables in extra:
        words += [EXTRA_VARS, variables]
    return (*words, *_passwords_and_login(play, leader))


def _has_own_kubeconfig(cluster: PlayCluster) -> bool:
    """Whether the play's `environment` chooses the Kubernetes cluster. No option of a command can repeat that."""
    pods, kubeconfig = cluster.environment.spec.kubernetes, cluster.play.environment.get("KUBECONFIG")
    return bool(pods and not pods.kubeconfig and kubeconfig and kubeconfig != _KUBECONFIG)


def _secrets(play: RunningPlay, host: str, source: specs.Source) -> dict[str, Any]:
    """The variables of the host that have passwords of the spec, with their values."""
    names = [variable for name in specs.secret_names(source) for variable in (name, name.lower())]
    return {name: value for name in names if (value := play.variable(host, name)) is not None}


def _playbook_directory(play: RunningPlay) -> list[str]:
    directory = Path(play._loader.get_basedir()).resolve()
    has_variables_here = os.path.isdir("group_vars") or os.path.isdir("host_vars")
    if directory == Path.cwd() or (directory == _OWN_PLAYBOOKS and not has_variables_here):
        return []
    return ["--playbook-dir", shown_path(str(directory))]


def _extra_variables(
    cluster: PlayCluster, host: str, source: specs.Source, written: Any, secrets: Mapping[str, Any]
) -> list[str]:
    """The fewest values of --extra-vars with which a command gets this spec, its hosts and these passwords."""
    play, given = cluster.play, context.CLIARGS.get("extra_vars", ())
    # A value from the command line may be a secret. The hint shows the cluster's name and group anyway.
    origin = cluster.environment.origin
    known = (cluster.environment.spec.name, origin and origin.group)
    public = {}
    for text in given:
        if not text.startswith(("@", "{", "[")):
            public |= {name: value for name, value in parse_kv(text).items() if value in known}
    if isinstance(written, str) and re.fullmatch(r"\{\{ *[\w.]+ *\}\}", written):
        public[SPEC] = written  # as in a play with several deployments
    public = {name: value for name, value in public.items() if value and name not in secrets}
    try:
        files = _vars_files(play, host)
        files += [os.path.abspath(os.path.expanduser(text[1:])) for text in given if text.startswith("@")]
        # A password may be equal to the name, so no value is repeated without need.
        for count in range(len(public) + 1):
            for chosen in combinations(public.items(), count):
                if _gives_the_same(cluster, host, source, secrets, files, dict(chosen)):
                    pairs = [f"{name}={value if name == SPEC else shlex.quote(value)}" for name, value in chosen]
                    return [*(f"@{shown_path(file)}" for file in files), *pairs]
    except AnsibleError:
        pass  # a hint must not fail the task
    return [PLAY_VARIABLES]


def _vars_files(play: RunningPlay, host: str) -> list[str]:
    """The paths of the play's `vars_files`. Of a list inside that list, Ansible takes the first file that exists."""
    source, files = play._task.get_play(), []
    for entry in source.get_vars_files():
        for name in entry if isinstance(entry, list) else [entry]:
            try:
                files.append(
                    play._loader.path_dwim_relative_stack(source.get_search_path(), "vars", play.template(host, name))
                )
            except AnsibleFileNotFound:
                continue
            break
    return files


def _gives_the_same(
    cluster: PlayCluster,
    host: str,
    source: specs.Source,
    secrets: Mapping[str, Any],
    files: Sequence[str],
    values: dict[str, str],
) -> bool:
    """Whether a command with these variables would. One that lacks a password says so itself."""
    play = cluster.play
    inventory = play._manager._inventory
    manager = VariableManager(play._loader, inventory)  # it has no facts of this play
    manager._extra_vars = values
    try:
        command = CommandPlay(play._loader, inventory, manager, vars_files=files)
        if any(command.variable(host, name) not in (None, value) for name, value in secrets.items()):
            return False
        # The hint names a spec that is a file.
        if not isinstance(source, str) and not specs.is_same(command.variable(host, SPEC), source):
            return False
        return all(_is_same_host(play, command, member) for member in cluster.inventory_names().values())
    except ShardwrightError:
        return False


def _is_same_host(play: RunningPlay, command: CommandPlay, host: str) -> bool:
    """Whether the command would reach the same machine under this name, and give it the same servers."""
    # To the variables of the task's own host, Ansible has added the defaults of its connection.
    in_play = PlayVariables(play._read_variables(host), play._loader) if host == play.host else play
    fields = VARIABLES[Tool.ANSIBLE]
    for field, names in fields.items():
        if field not in _NOT_OF_PLACE and any(in_play.variable(host, n) != command.variable(host, n) for n in names):
            return False
    # A command has no option for the keyword `port`. A variable overrides that keyword.
    has_port = any(in_play.variable(host, name) for name in fields["port"])
    return has_port or not play._task.port


def _passwords_and_login(play: RunningPlay, leader: str | None) -> list[str]:
    """The other options that differ from Ansible's configuration. Without a host of the cluster, keywords don't count."""
    settings = dict(context.CLIARGS)
    if leader:
        task = play._task_for(play._templar(leader))
        settings |= {keyword: getattr(task, keyword) for keyword in _KEYWORDS}
    program = AdHocCLI(["ansible"])
    program.init_parser()
    words = []
    for option in OPTIONS:
        value = settings.get(option.setting)
        if (
            not value
            or value == program.parser.get_default(option.setting)
            or option.setting in ("basedir", "extra_vars")
        ):
            continue
        if option.kind in ("switch", "prompt"):
            words.append(option.flag)
            continue
        for text in [value] if isinstance(value, str) else value:
            if option.setting == "vault_password_files" and not os.path.isfile(text):
                words.append("--ask-vault-pass")  # it was a pipe
            else:
                words += [option.flag, shown_path(text) if option.kind == "file" else str(text)]
    return words
