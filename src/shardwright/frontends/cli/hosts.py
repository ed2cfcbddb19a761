"""`shardwright deploy | remove | drill`: replaces this process with pyinfra, which runs the deploy scripts.

On Kubernetes, these commands need no ssh and no pyinfra, and do their work in this process.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import click

from shardwright.errors import Problem, SpecError
from shardwright.frontends.cli.command_run import environment_argument, exits_with_code, find_file
from shardwright.frontends.cli.pods import deploy_pods, drill_pods, on_pods, remove_pods

INVENTORY = "from shardwright.inventory import load_inventory; globals().update(load_inventory(__file__))"


def _run_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """The options that every script accepts."""
    function = click.option("--dry", is_flag=True, help="Show what would be done; change nothing.")(function)
    function = click.option("--limit", "limits", multiple=True, metavar="HOST", help="Only these hosts.")(function)
    data = click.option(
        "--data",
        multiple=True,
        metavar="NAME=VALUE",
        help="An option, such as allow=HAZARD. May be repeated.",
    )
    return environment_argument(data(function))


@click.command()
@_run_options
@exits_with_code
def deploy(environment: str, dry: bool, limits: Sequence[str], data: Sequence[str]) -> None:
    """Deploy or change a cluster as cluster.yml says, and prove it.

    The same as: pyinfra -y inventories/ENVIRONMENT/inventory.py deploy/cluster.py
    """
    if on_pods(environment):
        deploy_pods(environment, data, dry=dry, limits=limits)
    _become_pyinfra(environment, "cluster", dry, limits, data)


@click.command()
@_run_options
@exits_with_code
def remove(environment: str, dry: bool, limits: Sequence[str], data: Sequence[str]) -> None:
    """Remove a cluster.

    To stop running servers and keep their data, add --data allow=stops-servers. To delete the data too, add --data
    confirm_data=NAME with the cluster's name.
    """
    if on_pods(environment):
        remove_pods(environment, data, dry=dry, limits=limits)
    _become_pyinfra(environment, "remove", dry, limits, data)


@click.command()
@_run_options
@exits_with_code
def drill(environment: str, dry: bool, limits: Sequence[str], data: Sequence[str]) -> None:
    """In staging: break something, and measure what clients notice.

    For example, to lose a host:  --data drill=host --data confirm_drill=NAME
    """
    if on_pods(environment):
        drill_pods(environment, data, dry=dry, limits=limits)
    _become_pyinfra(environment, "drill", dry, limits, data)


def _become_pyinfra(environment: str, name: str, dry: bool, limits: Sequence[str], data: Sequence[str]) -> None:
    from shardwright.app.project.files import script

    inventory = find_file(environment).with_name("inventory.py")
    if not inventory.is_file():  # without it, pyinfra does nothing and exits with 0
        hint = f"write it: echo '{INVENTORY}' > {inventory}"
        problem = Problem("inventory-not-ours", "", "no such file", "pyinfra's inventory, beside cluster.yml", hint)
        raise SpecError([problem], file=str(inventory))
    options = [word for limit in limits for word in ("--limit", limit)]
    options += [word for value in data for word in ("--data", value)]
    words = ["--dry" if dry else "-y", *options, str(inventory), str(script(Path.cwd(), name))]
    sys.stdout.flush()
    os.execv(sys.executable, [sys.executable, "-m", "pyinfra", *words])  # noqa: S606 - no shell is wanted
