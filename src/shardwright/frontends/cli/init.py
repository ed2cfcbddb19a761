"""`shardwright init`: creates an environment. It asks questions only without arguments and on a terminal."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from shardwright.frontends.cli.command_run import exits_with_code
from shardwright.report.output import echo

ENGINES = click.Choice(["redis", "valkey", "bundled"])
MODES = click.Choice(["cluster", "sentinel", "standalone"])


@click.command()
@click.argument("name", default="local")
@click.option("--engine", type=ENGINES, help="Default: bundled on this machine; elsewhere, Valkey from upstream.")
@click.option("--mode", type=MODES, default="cluster", show_default=True, help="standalone is one server.")
@click.option("--platform", type=click.Choice(["hosts", "kubernetes"]), default="hosts", show_default=True)
@click.option("--namespace", default="", help="On Kubernetes: namespace of the pods. Default: NAME.")
@click.option("--image", default="", help="On Kubernetes: image of the servers. Default: the official one.")
@click.option(
    "--host", "hosts", multiple=True, help="A host: NAME=ADDRESS@ZONE, NAME=ADDRESS or ADDRESS. May be repeated."
)
@click.option(
    "--from-ansible", "ansible", default="", metavar="INVENTORY", help="Read the hosts from an Ansible inventory."
)
@click.option(
    "--from-pyinfra", "pyinfra", default="", metavar="INVENTORY", help="Read the hosts from a pyinfra inventory."
)
@click.option("--group", default="all", show_default=True, help="Group of that inventory.")
@click.option("--shards", type=int, default=3, show_default=True)
@click.option("--replicas", type=int, default=1, show_default="1; with Sentinels, 2", help="Replicas of each shard.")
@click.option(
    "--directory",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write only the environment, into this directory.",
)
@click.option("--force", is_flag=True, help="Overwrite an existing environment.")
@exits_with_code
def init(directory: Path | None, force: bool, **given: Any) -> None:
    """Write a new environment NAME. The first one in a folder also gets a deploy script, config.py and .gitignore.

    Without hosts, the cluster runs on this machine. Without arguments, it prompts on a terminal.
    """
    from shardwright.app.project.init import NewEnvironment
    from shardwright.app.project.init import init as begin

    on_kubernetes = given["platform"] == "kubernetes"
    if on_kubernetes and any(map(_is_given, ("hosts", "ansible", "pyinfra", "group"))):
        raise click.UsageError("pods need no hosts: leave out --host, --from-ansible, --from-pyinfra and --group")
    if not on_kubernetes and any(map(_is_given, ("namespace", "image"))):
        raise click.UsageError("--namespace and --image need  --platform kubernetes")
    if on_kubernetes and not _is_given("engine"):
        given["engine"] = "redis" if given["image"].rpartition("/")[2].startswith("redis") else "valkey"
    given["engine"] = given["engine"] or ""
    wanted = NewEnvironment(**given | _size(given["mode"], given["replicas"]))
    if _nothing_given() and sys.stdin.isatty():
        wanted = _asked()
    started = begin(wanted, directory, force=force)
    for path in started.files:
        echo(f"wrote {os.path.relpath(path)}")
    for kept in started.kept:
        advice = f": {kept.advice}" if kept.advice else ""
        echo(f"kept {os.path.relpath(kept.path)}{advice}")
        for line in kept.lines:
            echo(f"    {line}")
    for warning in started.warnings:
        echo(f"warning: {warning}", err=True)
    echo("next:")
    for command in started.commands:
        echo(f"  {command}")


def _size(mode: str, replicas: int) -> dict[str, Any]:
    """The numbers of shards and replicas that the mode sets."""
    if mode == "cluster":
        return {}
    if _is_given("shards"):
        raise click.UsageError("--shards needs  --mode cluster")
    if mode == "sentinel":
        return {"shards": 1, "replicas": replicas if _is_given("replicas") else 2}
    if _is_given("replicas") and replicas:
        raise click.UsageError("a standalone server has no replicas: leave out --replicas, or use  --mode sentinel")
    return {"shards": 1, "replicas": 0}


def _nothing_given() -> bool:
    return not any(map(_is_given, click.get_current_context().params))


def _is_given(name: str) -> bool:
    return click.get_current_context().get_parameter_source(name) is not ParameterSource.DEFAULT


def _asked() -> Any:
    """Asks the user for the options."""
    from shardwright.app.project.init import NewEnvironment

    name = click.prompt("Name of the environment", default="local")
    echo("Hosts, as NAME=ADDRESS@ZONE, NAME=ADDRESS or ADDRESS, separated by blanks; none: this machine")
    hosts = click.prompt("Hosts", default="", show_default=False).split()
    makers = "valkey-repository"
    engines = click.Choice([makers, *ENGINES.choices]) if hosts else ENGINES
    engine = click.prompt("Engine", type=engines, default=makers if hosts else "bundled")
    shards = click.prompt("Shards", type=int, default=3)
    replicas = click.prompt("Replicas of each shard", type=int, default=1)
    return NewEnvironment(name, "" if engine == makers else engine, tuple(hosts), shards=shards, replicas=replicas)
