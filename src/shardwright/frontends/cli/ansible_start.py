"""Starts Ansible in this process, for a command whose spec is in an Ansible inventory.

So decrypted values never leave the process, and Ansible can ask for passwords on the terminal. From there on, the
collection does the work, with the code of its roles: see its plugin_utils/command_play.py.
"""

from __future__ import annotations

import os
import sys
import warnings
from contextlib import redirect_stdout
from dataclasses import replace
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from shardwright.errors import ApplyError, OptionError, Problem, SpecError, choices
from shardwright.frontends.ansible_errors import evaluation_failed
from shardwright.frontends.ansible_options import EXTRA_VARS, PLAY_VARIABLES, named_inventories
from shardwright.frontends.cli.inventory_options import InventoryOptions
from shardwright.spec.local_files.file_access import may_exist

if TYPE_CHECKING:
    from shardwright.app.environment import Environment

_PLUGIN_UTILS = "ansible_collections.shardwright.deploy.plugins.plugin_utils"
_OLDEST = (2, 22)
_INSTALL = "install the package there with its extra. In its checkout:  pip install '.[ansible]'"


def read_with_ansible(options: InventoryOptions, file: Path | None, *, passwords: bool) -> Environment:
    """Loads the deployment of the inventory, as a play would. `file` takes the place of `shardwright_spec`.

    Raises:
        ShardwrightError: Ansible is missing or has failed; or the inventory has no such deployment, or one with mistakes.
    """
    play = _play(options)
    # A timer, or a hint in another shell, may have another default inventory.
    if not options.inventories:
        options = replace(options, inventories=named_inventories(play.inventory.sources))
    environment: Environment = play.deployment(options.group, file, options.words, passwords=passwords)
    return environment


@cache
def _play(options: InventoryOptions) -> Any:
    """The collection's `CommandPlay`. A process can start Ansible only once."""
    _check_files(options)
    # Ansible's ssh agent imports DSA from cryptography, whichever keys the user has.
    warnings.filterwarnings("ignore", message="DSA is deprecated", module=r"ansible\.")
    try:
        _check_version()
        from ansible.cli import CLI
        from ansible.cli.adhoc import AdHocCLI
        from ansible.errors import AnsibleError
    except ImportError:
        text = f"ansible-core is not installed in {sys.prefix}, so the inventory can't be read"
        raise ApplyError("ansible-missing", text, hint=_INSTALL) from None
    except SystemExit as refusal:  # such as that of a locale without UTF-8
        reason = refusal.code if isinstance(refusal.code, str) else "see its error above"
        raise evaluation_failed("start", reason) from None

    program = AdHocCLI(["ansible", "all", *_ansible_words(options)])
    try:
        with redirect_stdout(sys.stderr):  # ansible.cfg may make it talk
            CLI.run(program)  # only the start that all its programs share
            logins = program.ask_passwords()
            loader, inventory, manager = program._play_prereqs()
            return _command_play()(loader, inventory, manager, logins)
    except AnsibleError as error:
        raise evaluation_failed("read the inventory", str(error)) from None


def _check_version() -> None:
    """Before the collection can: pip installs an older ansible-core on this Python, but it may crash while it loads."""
    from ansible.release import __version__

    if tuple(map(int, __version__.split(".")[:2])) < _OLDEST:
        wanted = ".".join(map(str, _OLDEST))
        text = f"{sys.prefix} has ansible-core {__version__}, but the inventory can only be read with {wanted} or newer"
        raise ApplyError("ansible-missing", text, hint=_INSTALL)


def _command_play() -> Any:
    """That of the collection which a play in this directory would use."""
    try:
        if missing := import_module(f"{_PLUGIN_UTILS}.requirements").MISSING:
            raise ApplyError("ansible-missing", "this Ansible can't run shardwright's collection", hint=missing)
        return import_module(f"{_PLUGIN_UTILS}.command_play").CommandPlay
    except ModuleNotFoundError:
        text = "Ansible does not find the collection shardwright.deploy of this version of shardwright"
        hint = "see which one it finds, and update or remove that:  ansible-galaxy collection list shardwright.deploy"
        raise ApplyError("ansible-missing", text, hint=hint) from None


def _ansible_words(options: InventoryOptions) -> list[str]:
    # Like a playbook in this directory, it reads the group_vars here.
    words = ["--playbook-dir=.", *(f"--inventory={inventory}" for inventory in options.inventories)]
    for option, value in options.for_ansible:
        flag = option.ansible_flag or option.flag
        words.append(f"{flag}={value}" if value else flag)
        if option.setting in ("become_method", "become_password_file", "become_ask_pass"):
            words.append("--become")  # there is no play that could say so
    return words


def _check_files(options: InventoryOptions) -> None:
    """Ansible would only warn of a missing inventory, and would not notice a missing directory."""
    paths = [("--inventory", inventory) for inventory in options.inventories if "," not in inventory]
    for option, value in options.for_ansible:
        if option.setting == "basedir":
            paths.append((option.flag, value))
        if (option.flag, value) == (EXTRA_VARS, PLAY_VARIABLES) and not may_exist(value[1:]):
            text = (
                f"{value[1:]} stands for values that only your play has, and that change the spec, a host or a password"
            )
            hint = choices(
                f"move them from the play to the group_vars of the cluster, and leave out {EXTRA_VARS} {value}",
                "write them into that file; it may be encrypted with ansible-vault",
                f"if the play sets KUBECONFIG: set kubernetes.kubeconfig in the spec, and leave out {EXTRA_VARS} {value}",
                "if the play has the keyword port: give its value as the variable ansible_port",
            )
            raise OptionError("option-refused", text, hint=hint)
    for flag, path in paths:
        if not may_exist(os.path.expanduser(path)):
            hint = f"correct the path of {flag}: it starts at the working directory"
            raise SpecError([Problem("inventory-missing", "", "no such file", "a file or directory", hint)], file=path)
