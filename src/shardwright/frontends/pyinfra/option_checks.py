"""Reads and checks pyinfra's options and ``--data``: common ones before any host is contacted, then those of the verb.

Invalid options are rejected, because pyinfra would ignore them: with a limit that matches no host, it does nothing and
exits with 0.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path

import click
from pyinfra.api.host import Host
from pyinfra.api.inventory import Inventory

from shardwright.app import run_options
from shardwright.app.plan_file import load_saved_plan
from shardwright.app.pyinfra_data_options import read_options, read_path
from shardwright.errors import PlanError
from shardwright.frontends.pyinfra.run_state import Run
from shardwright.model.run import Command
from shardwright.platforms.hosts.changes.batch_limits import LOCK_WAIT_SECONDS
from shardwright.platforms.hosts.changes.prune_engines import KEPT

NAMES = frozenset(
    [
        "allow",
        "apt_lock_wait",
        "bandwidth",
        "confirm_data",
        "confirm_drill",
        "drill",
        "drill_target",
        "from_backup",
        "keep",
        "plan",
        "primary",
        "rebalance_primaries",
        "reports",
        "restart",
        "server",
        *("to", "copy_to", "via", "group", "recipients", "resume", "signing_key", "identity", "signers"),
    ]
)
"""The names that shardwright accepts in ``--data``."""
UNSAFE_OPTIONS = ("--no-wait", "--serial", "--retry")


def given_flags() -> list[str]:
    """The scripts and the flags that matter here, as pyinfra has parsed them."""
    context = click.get_current_context(silent=True)
    if context is None:
        return []
    flags = context.params
    words = [flag for flag in UNSAFE_OPTIONS if flags.get(flag[2:].replace("-", "_"))]
    words += [f"--{name}={pattern}" for name in ("limit", "exclude") for pattern in flags.get(name) or ()]
    return [*words, *flags.get("operations", ())]


def read_common(
    run: Run, given: Mapping[str, object], words: Sequence[str], inventory: Inventory, limit: Sequence[Host] | None
) -> None:
    """Reads the options that all verbs have. pyinfra runs no script without hosts, so limits can't wait for a verb."""
    run_options.check_names(given, NAMES)
    run.options = read_options(run.options, given)
    run.apt_lock_wait = run_options.read_seconds("apt_lock_wait", given.get("apt_lock_wait", LOCK_WAIT_SECONDS))
    _refuse_limits(words, inventory, limit)


def read(
    run: Run, given: Mapping[str, object], words: Sequence[str], inventory: Inventory, limit: Sequence[Host] | None
) -> None:
    """Reads the options and stores them in `run`.

    Args:
        run: the run; its command is known.
        given: values of pyinfra's ``--data``.
        words: the command line.
        inventory: all hosts.
        limit: the hosts that ``--limit`` and ``--exclude`` leave; None without these options.

    Raises:
        ShardwrightError: an option is invalid or unsafe.
    """
    read_common(run, given, words, inventory, limit)
    if run.command is None:
        return
    if not run.hosts and run.command in (Command.REMOVE, Command.PRUNE, Command.DRILL):
        text = f"{run.command} by pyinfra is for hosts, but this environment has pods"
        hints = {
            Command.REMOVE: f"shardwright remove {run.environment.place}  removes pods",
            Command.DRILL: f"shardwright drill {run.environment.place}  deletes pods by force",
        }
        raise PlanError("hosts-only", text, hint=hints.get(run.command, "choose an environment that has hosts"))
    _refuse_order(words)
    plan = given.get("plan")
    if any(Path(word).name == "restore.py" for word in words):
        _directory(given, "from_backup")
    if run.command is Command.BACKUP:
        _prepare_backup(run, given)
    elif "from_backup" in given and run.command is Command.DEPLOY:
        _prepare_restore(run, given, limit)
    elif plan is not None and run.command is Command.DEPLOY:
        saved_plan = load_saved_plan(Path(str(plan)), run.environment)
        run.options = replace(run.options, saved_plan=saved_plan)
    elif run.command is Command.REMOVE:
        run.with_data = _confirmed(run, given.get("confirm_data"))
    elif run.command is Command.PRUNE:
        run.keep = _kept(str(given.get("keep", KEPT)))
    elif run.command is Command.DRILL:
        run.drill = run_options.read_drill_kind(run.environment.spec.name, given)
        run.drill_target = str(given.get("drill_target", ""))


def _directory(given: Mapping[str, object], name: str) -> Path:
    """The directory of the backups, which is required."""
    if (path := read_path(given, name)) is None:
        raise PlanError("option-refused", "the directory of the backups is missing", hint=f"--data {name}=DIRECTORY")
    return path


def _prepare_backup(run: Run, given: Mapping[str, object]) -> None:
    from shardwright.app.backup.create import BackupOptions  # most runs don't need its imports

    keep = str(given.get("keep", ""))
    if keep and not (keep.isdecimal() and int(keep)):
        raise PlanError("keep-invalid", f"keep is {keep!r}, wanted 1 or more backups", hint="--data keep=7")
    run.backup = BackupOptions(
        _directory(given, "to"),
        read_path(given, "server"),
        int(keep) if keep else None,
        run_options.read_switch("resume", given.get("resume", "no")),
        read_path(given, "recipients"),
        read_path(given, "signing_key"),
        str(given.get("group", "")),
        str(given.get("copy_to", "")),
        str(given.get("via", "")),
    )


def _prepare_restore(run: Run, given: Mapping[str, object], limit: Sequence[Host] | None) -> None:
    """Chooses the backup, and keeps clients out until it is restored."""
    from shardwright.app.restore import lost_shards as restore_lost  # most runs don't need their imports
    from shardwright.app.restore.rebuild import prepare

    if limit is not None:
        raise PlanError("option-refused", "from_backup needs all hosts", hint="leave out --limit and --exclude")
    if "plan" in given:
        raise PlanError("option-refused", "a saved plan does not cover a restore", hint="leave out plan")
    if restore_lost.CONSENT in run.options.allow:
        run.options = restore_lost.prepare(run.environment, _directory(given, "from_backup"), run.options)
    else:
        run.rebuild = prepare(run.environment, _directory(given, "from_backup"), run.options)
        run.use(run.rebuild.closed)


def _refuse_order(words: Sequence[str]) -> None:
    """Rejects options with which a failed host would not stop the others: the result could be proved wrongly."""
    given = [word for word in words if word.partition("=")[0] in UNSAFE_OPTIONS]
    if given:
        raise PlanError(
            "option-refused",
            f"{' and '.join(given)}: with this option, a failed host would not stop the others",
            hint="run the same command without it: each step runs on all hosts at the same time anyway",
        )


def _refuse_limits(words: Sequence[str], inventory: Inventory, limit: Sequence[Host] | None) -> None:
    hosts = [host.name for host in inventory]
    hint = f"one of: {', '.join(hosts)}; several: --limit {hosts[0]} --limit {hosts[-1]}"
    for option, pattern in _patterns(words):
        if pattern not in inventory.groups and not any(fnmatch(name, pattern) for name in hosts):
            text = f"{option} {pattern} matches no host of cluster.yml"
            raise PlanError("limit-matches-nothing", text, hint=hint)
    if limit is not None and not limit:
        text = "--limit and --exclude leave no host"
        raise PlanError("limit-matches-nothing", text, hint=hint)


def _patterns(words: Sequence[str]) -> Iterator[tuple[str, str]]:
    """The values of ``--limit`` and ``--exclude``, in both notations."""
    for word, following in zip(words, [*words[1:], ""], strict=False):
        option, equals, value = word.partition("=")
        if option in ("--limit", "--exclude"):
            yield option, value if equals else following


def _confirmed(run: Run, given: object) -> bool:
    """Whether the data may be deleted. Rejects a name that is not the cluster's."""
    name = run.environment.spec.name
    if given is None or str(given) == name:
        return given is not None
    raise PlanError(
        "confirmation-differs",
        f"confirm_data is {str(given)!r}, and this cluster is {name!r}",
        hint=f"to delete its data: --data confirm_data={name}",
    )


def _kept(given: str) -> int:
    """The number of unused versions to keep."""
    if given.isdecimal():
        return int(given)
    text = f"keep is {given!r}, wanted a number of versions"
    raise PlanError("keep-invalid", text, hint="--data keep=0")
