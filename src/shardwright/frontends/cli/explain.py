"""`shardwright explain`: explains codes of errors and findings, and prints pages of the documentation."""

from __future__ import annotations

import click

from shardwright.frontends.cli.command_run import exits_with_code


@click.command()
@click.argument("code")
@exits_with_code
def explain(code: str) -> None:
    """Explain the code of an error, or print a page of documentation. For example: majority-lost, growing."""
    from shardwright.app.project.documentation import page
    from shardwright.report.codes import explain as explain_code

    click.echo(page(code) or explain_code(code), nl=False)
