"""`shardwright schema`: the JSON Schema of cluster.yml."""

from __future__ import annotations

import click

from shardwright.report.output import echo_json


@click.command()
def schema() -> None:
    """Print cluster.yml's JSON Schema, for editors.

    shardwright schema > cluster.schema.json, and as first line of a cluster.yml:
    # yaml-language-server: $schema=../../cluster.schema.json
    """
    from shardwright.spec.schema.json_schema import json_schema

    echo_json(json_schema())
