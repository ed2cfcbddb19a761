"""The command `shardwright`. Each module holds related subcommands.

Results go to stdout, progress and errors to stderr. Commands import what they need when they run, so that `shardwright
explain` does not wait for paramiko.
"""

from __future__ import annotations

from typing import Any

import click

from shardwright.frontends.cli.backup import backup, restore
from shardwright.frontends.cli.bundle import bundle
from shardwright.frontends.cli.cluster import apply, drift, plan, verify
from shardwright.frontends.cli.explain import explain
from shardwright.frontends.cli.hosts import deploy, drill, remove
from shardwright.frontends.cli.image import image
from shardwright.frontends.cli.init import init
from shardwright.frontends.cli.ledger import ledger
from shardwright.frontends.cli.render_and_adopt import adopt, render
from shardwright.frontends.cli.schema import schema
from shardwright.frontends.cli.servers import cli, connect, status, targets
from shardwright.frontends.cli.storage import storage
from shardwright.frontends.garbage_collection import collect_rarely
from shardwright.report.closed_pipe import outlive_readers


class _Program(click.Group):
    """The program. Plain click would exit with 1 (not proved) as soon as nobody reads the output."""

    def main(self, *args: Any, **kwargs: Any) -> Any:
        """Runs a command to its end, even if its output is closed."""
        collect_rarely()
        outlive_readers()
        return super().main(*args, **kwargs)


@click.group(cls=_Program, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="shardwright")
def main() -> None:
    """Deploy Redis and Valkey clusters, and prove that they work.

    ENVIRONMENT is a name under inventories/, a directory, or the path of a cluster.yml. The default is `local`.
    Exit codes: 0 success, 1 not proved, 2 a mistake in a file, 3 something did not answer, 4 you must decide,
    5 something failed.
    """


for command in (
    *(init, adopt, plan, deploy, apply, verify, drift, drill, remove),
    *(backup, restore, storage, status, connect, targets, cli, render, schema, explain, bundle, image, ledger),
):
    main.add_command(command)
