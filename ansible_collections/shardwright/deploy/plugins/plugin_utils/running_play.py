# SPDX-License-Identifier: Apache-2.0
"""`shardwright.frontends.ansible.play.Play` for the task of an action plugin. All use of Ansible's internals is here.

Ansible gives a task the connection to one host. `RunningPlay` builds those to other hosts as Ansible would for their
own tasks: from their variables, by its `TaskExecutor`.
"""

from __future__ import annotations

import hashlib
import json
import multiprocessing
import os
import signal
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path

from ansible import constants
from ansible.errors import AnsibleActionFail, AnsibleError, AnsibleUndefinedVariable, AnsibleValueOmittedError
from ansible.executor.task_executor import TaskExecutor
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.loader import connection_loader
from ansible.template import Templar
from ansible.utils.display import Display
from ansible_collections.shardwright.deploy.plugins.plugin_utils.requirements import has_default_callback

from shardwright.adapters.ansible_config import SETTINGS, login_of
from shardwright.frontends.ansible.play import NoConnection, undefined_variable
from shardwright.report.output import shown
from shardwright.spec.inventory import Inventory, InventoryHost, Tool

_LOGIN_KEYWORDS = ("connection", "port", "remote_user", "become", "become_method", "become_user", "become_flags")


def _parents(task):
    """The blocks and includes around a task."""
    parent = task._parent
    while parent is not None:
        yield parent
        parent = parent._parent


def has_rescue(task):
    """Whether the task is in a block with `rescue` or `always`. Copies of blocks lack their tasks, but not their source."""
    for parent in _parents(task):
        source = getattr(parent, "_ds", None)
        if isinstance(source, Mapping) and (source.get("rescue") or source.get("always")):
            return True
    return False


def is_for_people(task):
    """Whether a failure of this task is only printed. Otherwise the playbook or a callback needs its whole result."""
    is_handled = task.ignore_errors or task.failed_when or task.until or task.retries or task.loop or has_rescue(task)
    return not is_handled and has_default_callback()


def is_new_error(task, text):
    """True for the first host that has this error in this task. Each has its own process, so a file tells."""
    digest = hashlib.sha256(f"{task._uuid} {text}".encode()).hexdigest()
    try:
        Path(constants.DEFAULT_LOCAL_TMP, f"shardwright-{digest}.printed").touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


class _Failure(AnsibleActionFail):
    """A failed result, which Ansible shows without its own copy of the message and an excerpt of our role."""

    omit_exception_key = True


def printed_once(result):
    """Return or raise this failed result."""
    if result.get("failed"):
        raise _Failure(result["msg"], result=result)
    return result


def plain(value):
    """A templated value without Ansible's own types. Values from ansible-vault are decrypted."""
    return json.loads(
        json.dumps(value, default=lambda other: dict(other) if isinstance(other, Mapping) else str(other))
    )


def _understand_sudo_rs(become):
    """Teach this become plugin the messages of sudo-rs, which prints a prompt as ``[sudo: PROMPT] Password:``."""
    is_prompt = become.check_password_prompt
    become.check_password_prompt = lambda output: is_prompt(output) or is_prompt(output.replace(b"[sudo: ", b""))
    become.fail = (*become.fail, "Authentication failed, try again.")
    become.missing = (*become.missing, "interactive authentication is required")


def _configured_login():
    """The login that ansible.cfg, the environment and the command line give to all hosts."""
    connection_loader.get("ssh", class_only=True)  # defines its settings
    read = partial(constants.config.get_config_value_and_origin, plugin_type="connection", plugin_name="ssh")
    return login_of({name: plain(read(name)) for name in SETTINGS})


def variables_in_task(task, host, own):
    """The variables that another host would have in this task. `own` are those of the host that runs it."""
    manager = task.get_variable_manager()
    variables = manager.get_vars(
        play=task.get_play(),
        host=manager._inventory.get_host(host),
        task=task,
        _hosts=own.get("ansible_play_hosts"),
        _hosts_all=own.get("ansible_play_hosts_all"),
    )
    loop = (own.get("ansible_loop_var"), own.get("ansible_index_var"), "ansible_loop")
    return variables | {name: own[name] for name in loop if name in own}


class PlayVariables:
    """`Variables` from those of one host. A lookup has no more than that; it sees other hosts through `hostvars`."""

    def __init__(self, variables, loader):
        self._own = variables
        self._loader = loader
        self._guard = threading.RLock()  # Ansible's templates and plugin loaders are not made for threads
        self._known = {}
        self.host = variables.get("inventory_hostname", "localhost")
        self.hosts = list(variables.get("ansible_play_batch") or [self.host])

    @cached_property
    def environment(self):
        merged = {}
        for layer in self._environments():
            merged |= self.template(self.host, layer) or {}
        return {name: str(value) for name, value in merged.items()}

    @cached_property
    def inventory(self):
        groups = self._own.get("groups", {})
        member_of = {str(name): [] for name in groups.get("all", ())}
        for group, names in groups.items():
            for name in names:
                member_of[name].append(str(group))
        hosts = tuple(InventoryHost(name, tuple(its), _Lazy(self, name)) for name, its in member_of.items())
        sources = tuple(map(str, self._own.get("ansible_inventory_sources", ())))
        return Inventory(Tool.ANSIBLE, hosts, sources, _configured_login())

    def variable(self, host, name):
        with self._guard:
            variables = self._variables(host)
            try:
                return self.template(host, variables[name]) if name in variables else None
            except AnsibleUndefinedVariable as error:
                if name.lower().startswith("shardwright_") and name != "shardwright_spec":
                    # An option must not be ignored.
                    raise undefined_variable(host, name, str(error), in_play=host in self.hosts) from None
                return None

    def written(self, host, name):
        """The value of a variable before it is templated; None if it is not defined."""
        return self._variables(host).get(name)

    def decrypt(self, content):
        try:
            return self._loader._vault.decrypt(content)
        except AnsibleError:
            return None

    def template(self, host, value):
        """The value with the variables of this host; None for `omit`."""
        with self._guard:
            try:
                return plain(self._templar(host).template(value))
            except AnsibleValueOmittedError:
                return None

    def _environments(self):
        return self._own.get("environment") or ()

    def _templar(self, host):
        return Templar(self._loader, self._variables(host))

    def _variables(self, host):
        if host == self.host:
            return self._own
        if host not in self._known:
            self._known[host] = self._read_variables(host)
        return self._known[host]

    def _read_variables(self, host):
        return self._own["hostvars"].raw_get(host)


class _Lazy(Mapping):
    """The variables of a host, read on first use: a large inventory has many hosts that no cluster needs."""

    def __init__(self, play, host):
        self._play, self._host = play, host

    def __getitem__(self, name):
        return self._play.variable(self._host, name)

    def __iter__(self):
        return iter(())

    def __len__(self):
        return 0


class _Connector(TaskExecutor):
    """The part of Ansible's executor that sets up a connection."""

    _task = None  # in place of a property, which would give the running task instead of our copy

    def __init__(self, task, context, plugins):
        self._task, self._play_context, self._shared_loader_obj = task, context, plugins

    def connect(self, variables, templar):
        """A connection with the options and the become plugin that these variables of a host ask for."""
        kind = templar.template(variables.get("ansible_connection")) or self._task.connection
        self._connection = self._get_connection(variables, templar._engine, kind)
        self._set_connection_options(variables, templar._engine)
        return self._connection


class RunningPlay(PlayVariables):
    """`Play`."""

    def __init__(self, action, variables, context=None):
        super().__init__(variables, action._loader)
        self._action = action
        self._task = action._task
        self._manager = self._task.get_variable_manager()
        # The action's own context already has the login of its host. The worker's has only that of the command line.
        self._context = context or multiprocessing.current_process()._play_context
        self._idle = {}
        self.check = bool(self._task.check_mode)
        self.diff = bool(self._task.diff)
        self.verbose = Display().verbosity > 0
        self.pid = os.getppid()
        self.directory = Path(constants.DEFAULT_LOCAL_TMP)
        self.strategy = str(self._task.get_play().strategy or "")

    def left_out(self):
        """The hosts that the play names, but does not work on now: --limit or a failure has taken them out."""
        pattern = self._task.get_play().hosts
        named = self._manager._inventory.get_hosts(pattern, ignore_limits=True, ignore_restrictions=True)
        return [host.name for host in named if host.name not in self.hosts]

    def is_inside_run_once(self):
        """Whether a role, block or include around this task has `run_once`."""
        return any(boolean(self.template(self.host, one.run_once), strict=False) for one in _parents(self._task))

    def passing_conditions(self):
        """The hosts of the play for which each `when` on and around this task is true.

        Under `run_once`, Ansible has evaluated them only for one host.
        """
        conditions = []
        for one in (self._task, *_parents(self._task)):
            conditions += [condition for condition in one.when or () if condition not in conditions]
        # That of an include was true for this host. If it is false now, its variables have changed since.
        current = [condition for condition in conditions if self._is_true(self.host, condition)]
        return [host for host in self.hosts if all(self._is_true(host, condition) for condition in current)]

    def environment_of(self, host):
        merged = {}
        layers = self._own.get("environment") or []  # the task's own are already templated, for its host
        for layer in layers if isinstance(layers, list) else [layers]:
            with suppress(AnsibleUndefinedVariable):
                merged |= self.template(host, layer) or {}
        return {name: str(value) for name, value in merged.items()}

    def end_with_play(self):
        """End this task if ansible-playbook is killed. Ansible would let it go on, and it would keep the lock."""

        def watch():
            while os.getppid() == self.pid:
                time.sleep(0.2)
            os.kill(os.getpid(), signal.SIGTERM)  # Ansible's handler ends our ssh processes, too

        threading.Thread(target=watch, daemon=True).start()

    def execute(self, host, command, stdin, password):
        try:
            with self._guard:  # a connection plugin runs one command at a time
                idle = self._idle.setdefault(host, [])
                action = idle.pop() if idle else self._new_action(host)
            become = action._connection.become
            if become and password and not become.get_option("become_pass"):
                become.set_option("become_pass", password.reveal())
            result = action._low_level_execute_command(command, in_data=stdin)
        except AnsibleError as error:
            raise NoConnection(str(error)) from None
        idle.append(action)
        return result["rc"], result["stdout"], result["stderr"]

    def transport(self, host):
        with self._guard:
            idle = self._idle.setdefault(host, [])
            if not idle:
                idle.append(self._new_action(host))
            return idle[0]._connection.transport

    def ssh_command(self, host, *options):
        with self._guard:
            connection = self._new_action(host)._connection
            connection.set_option("password", None)  # only the shared connection has logged in with it
            connection._play_context.password = None
            connection.host = connection.get_option("host") or connection._play_context.remote_addr
            return connection._build_command(connection.get_option("ssh_executable"), "ssh", *options, connection.host)

    def say(self, text):
        Display().display(shown(text), stderr=not has_default_callback())

    def warn(self, text):
        Display().warning(shown(text))

    def detach(self):
        Display().verbosity = 0
        self._guard = threading.RLock()  # no thread of the parent exists here

    def _is_true(self, host, condition):
        templar = self._templar(host)
        try:
            return templar.evaluate_conditional(condition)
        except AnsibleError:
            return False  # usually, only some hosts have its variable

    def _environments(self):
        layers = self._task.environment or []
        return layers if isinstance(layers, list) else [layers]

    def _read_variables(self, host):
        return variables_in_task(self._task, host, self._own)

    def _new_action(self, host):
        """An action with a new connection to the host."""
        with_delegation = host == self.host and self._task.delegate_to and not self._task.run_once
        if with_delegation:
            variables = self._own["ansible_delegated_vars"][self._task.delegate_to]
            host = self._task.delegate_to
        else:
            variables = self._read_variables(host)
        entry = self._manager._inventory.get_host(host)
        templar = Templar(self._loader, variables)
        task = self._task_for(templar)
        context = self._context.set_task_and_variable_override(task, variables, templar._engine)
        context.post_validate(templar._engine)
        context.remote_addr = context.remote_addr or (entry.address if entry else host)
        context.no_log = True  # with -vvv, Ansible would print our output, which has hashes of files with passwords
        plugins = self._action._shared_loader_obj
        connection = _Connector(task, context, plugins).connect(variables, templar)
        if connection.transport == "local":
            connection.set_option("pipelining", True)  # else a become password takes the place of our stdin
        if connection.become and connection.become.name == "sudo":
            _understand_sudo_rs(connection.become)
        return type(self._action)(task, connection, context, self._loader, templar, plugins)

    def _task_for(self, templar):
        """A copy of the task, whose keywords for the login are templated again, with the variables of another host."""
        task = self._task.copy(exclude_tasks=True)
        task.delegate_to = None
        # Ansible writes the connection of the task's own host into the keyword. If that is `local`, all others
        # would be this machine, too.
        if "connection" in (task._ds or ()):
            task.connection = task._ds["connection"]
        else:
            task.set_to_context("connection")
        for keyword in _LOGIN_KEYWORDS:
            written = (
                task._ds.get(keyword) if keyword in (task._ds or ()) else task._get_parent_attribute(keyword, True)
            )
            if isinstance(written, str) and "{{" in written:
                setattr(task, keyword, written)
                setattr(task, keyword, task.post_validate_attribute(keyword, templar=templar._engine))
        return task
