"""`shardwright ledger verify`: checks that the record of all runs is complete and unchanged."""

from __future__ import annotations

from pathlib import Path

import click

from shardwright.frontends.cli.command_list import CommandGroup
from shardwright.frontends.cli.command_run import exits_with_code
from shardwright.frontends.cli.requests import json_flag
from shardwright.report.output import echo, echo_json


@click.group(cls=CommandGroup)
def ledger() -> None:
    """Check the record of all runs."""


@ledger.command("verify")
@click.argument("file", type=click.Path(path_type=Path), default=Path("reports/ledger.jsonl"))
@json_flag
@exits_with_code
def verify(file: Path, as_json: bool) -> None:
    """Check the record of all runs.

    Each line of FILE must hold the sha256 of the line before. Default: reports/ledger.jsonl.
    """
    from shardwright.report.ledger_chain import verify_ledger

    chain = verify_ledger(file)
    if as_json:
        echo_json({"path": str(file), "runs": chain.runs, "incomplete_bytes": chain.incomplete})
    else:
        echo(f"{file}: {chain}")
