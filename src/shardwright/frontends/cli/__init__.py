"""The command `shardwright`. Each module holds related subcommands.

Results go to stdout, progress and errors to stderr. Commands import what they need when they run, so that `shardwright
explain` does not wait for paramiko.
"""

from __future__ import annotations

from typing import Any

import click

from shardwright.frontends.cli.backup import backup, restore
from shardwright.frontends.cli.bundle import bundle
from shardwright.frontends.cli.chart import chart
from shardwright.frontends.cli.cluster import apply, drift, plan, verify
from shardwright.frontends.cli.deploy import deploy, drill, prune, reboot, remove
from shardwright.frontends.cli.explain import explain
from shardwright.frontends.cli.image import image
from shardwright.frontends.cli.import_data import import_data
from shardwright.frontends.cli.init import init
from shardwright.frontends.cli.ledger import ledger
from shardwright.frontends.cli.logs import logs
from shardwright.frontends.cli.power import restart, start, stop
from shardwright.frontends.cli.reconcile import reconcile
from shardwright.frontends.cli.render_and_adopt import adopt, render
from shardwright.frontends.cli.schema import schema
from shardwright.frontends.cli.servers import cli, connect, monitoring, status, targets
from shardwright.frontends.cli.storage import storage
from shardwright.frontends.garbage_collection import collect_rarely
from shardwright.report.closed_pipe import outlive_readers

_GROUPS: dict[str, tuple[click.Command, ...]] = {
    "Start": (init, adopt, import_data, schema),
    "Change a cluster": (plan, deploy, apply, reconcile, remove, prune),
    "Stop and start": (restart, reboot, stop, start),
    "Check a cluster": (status, logs, verify, drift, drill, storage),
    "Use a cluster": (connect, cli, targets, monitoring),
    "Back up": (backup, restore),
    "Build and look up": (render, bundle, image, chart, ledger, explain),
}


class _Program(click.Group):
    """The program. Plain click would exit with 1 (not proved) as soon as nobody reads the output."""

    def main(self, *args: Any, **kwargs: Any) -> Any:
        """Runs a command to its end, even if its output is closed."""
        collect_rarely()
        outlive_readers()
        return super().main(*args, **kwargs)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002 - click's
        """Lists the commands by what they are for."""
        width = max(map(len, self.commands))
        for title, commands in _GROUPS.items():
            with formatter.section(title):
                limit = formatter.width - width - 6
                formatter.write_dl([(str(c.name).ljust(width), c.get_short_help_str(limit)) for c in commands])


@click.group(cls=_Program, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="shardwright")
def main() -> None:
    """Deploy Redis and Valkey clusters, and prove that they work.

    ENVIRONMENT is a name under inventories/, a directory, or the path of a cluster.yml. The default is `local`.
    Exit codes: 0 success, 1 not proved, 2 a mistake in a file, 3 something did not answer, 4 you must decide,
    5 something failed.
    """


for group in _GROUPS.values():
    for command in group:
        main.add_command(command)
