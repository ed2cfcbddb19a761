"""pyinfra's inventory, made from the `cluster.yml` next to it. It holds only the ssh options of the hosts.

Host keys are checked strictly unless the spec says otherwise; pyinfra's default accepts any key of a new host. All
waits have a limit, because TCP alone waits minutes for a host that drops packets.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from pyinfra import config
from pyinfra.context import ctx_state

from shardwright.app import environment
from shardwright.app.project import find_environment
from shardwright.errors import Problem, ShardwrightError, SpecError, unchanged
from shardwright.frontends.pyinfra import hooks, pyinfra_speedups, run_state, spinner
from shardwright.frontends.pyinfra.connections import ssh_data
from shardwright.frontends.pyinfra.record import command_of, record_failure
from shardwright.report.closed_pipe import outlive_readers
from shardwright.spec.model import HostSpec

CONNECT_SECONDS = 10

Hosts = list[tuple[str, dict[str, Any]]]


def refuse_others() -> None:
    """Ends the run of a deploy script with exit code 2 if the inventory is not shardwright's. For pyinfra's config.py.

    pyinfra takes a mistyped path for a host name, finds no such host, does nothing, and exits with 0.
    """
    outlive_readers()
    state = ctx_state.get()  # type: ignore[no-untyped-call]
    initialise = state.init

    def init(*args: Any, **kwargs: Any) -> None:
        if command_of(sys.argv) is not None and not run_state.has_run(state):
            print(f"ERROR {_not_ours(sys.argv)}", file=sys.stderr, flush=True)
            raise SystemExit(SpecError.exit_code)
        initialise(*args, **kwargs)

    state.init = init


def _not_ours(arguments: list[str]) -> SpecError:
    """The error for a wrong inventory. pyinfra expects the inventory directly before the script."""
    script = next(n for n, word in enumerate(arguments) if command_of([word]) is not None)
    given = Path(arguments[script - 1])
    wanted, hint = find_environment.suggest(given.parent.name if given.name == "inventory.py" else given.name)
    found = "an inventory without hosts of a cluster.yml" if given.exists() else f"{given}: no such file"
    wanted = f"inventories/NAME/inventory.py, NAME {wanted}"
    return SpecError([Problem("inventory-not-ours", "", found, wanted, hint)], file="command line")


def load_inventory(inventory_file: str) -> dict[str, Hosts]:
    """The group of the cluster's hosts, for ``globals().update(load_inventory(__file__))`` in an inventory.py.

    If the spec has mistakes, prints all of them and ends the process with exit code 2, before any connection.
    """
    outlive_readers()
    path = Path(inventory_file).resolve().with_name("cluster.yml")
    try:
        with unchanged():
            loaded = environment.load(path)
            _refuse_missing_keys(loaded)
            found = hosts(loaded)
    except ShardwrightError as error:
        print(f"ERROR {error}", file=sys.stderr, flush=True)
        raise SystemExit(error.exit_code) from None
    config.CONNECT_TIMEOUT = CONNECT_SECONDS
    config.FAIL_PERCENT = 0
    pyinfra_speedups.speed_up()
    spinner.calm()
    state = ctx_state.get()  # type: ignore[no-untyped-call]
    if state is not None:
        run = run_state.begin_run(state, loaded)
        run.command = command_of(sys.argv)
        hooks.install(state, run, record_failure)
    return {loaded.spec.name: found}


def hosts(loaded: environment.Environment) -> Hosts:
    """The hosts as (name, data), as pyinfra expects them. For pods, this is the control machine.

    Raises:
        SpecError: ``several-local-hosts``.
    """
    if not loaded.spec.hosts:
        return [("@local", {"shardwright_host": "", "shardwright_spec": str(loaded.path)})]
    local = [h for h in loaded.spec.hosts if h.connect == "@local"]
    if len(local) > 1:
        found = ", ".join(h.name for h in local)
        hint = "put all instances of this machine into one host, with several ports"
        wanted = "one host with connect: @local"
        raise SpecError([Problem("several-local-hosts", "hosts", found, wanted, hint)], file=str(loaded.path))
    return [("@local" if h in local else h.name, _data(loaded.path, h)) for h in loaded.spec.hosts]


def _refuse_missing_keys(loaded: environment.Environment) -> None:
    """Rejects missing ssh keys. Elsewhere they are only a warning, because ssh works without them; pyinfra would crash.

    Raises:
        SpecError: ``ssh-key-missing``.
    """
    keys = {h.ssh.key for h in loaded.spec.hosts if h.connect != "@local" and h.ssh.key}
    if all(Path(key).is_file() for key in keys):
        return
    missing = [p for p in loaded.warnings if p.code == "ssh-key-missing"]
    raise SpecError(missing, file=str(loaded.path))


def _data(path: Path, host: HostSpec) -> dict[str, Any]:
    return {"shardwright_host": host.name, "shardwright_spec": str(path), **ssh_data(host)}
