"""`shardwright bundle`: engines that are copied to hosts from the control machine."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import click

from shardwright.frontends.cli.command_list import CommandGroup
from shardwright.frontends.cli.command_run import exits_with_code
from shardwright.frontends.cli.requests import json_flag
from shardwright.report.output import echo, echo_json


@click.group(cls=CommandGroup)
def bundle() -> None:
    """Build bundles: engines for hosts without package repositories."""


@bundle.command("build")
@click.option("--product", type=click.Choice(["redis", "valkey"]), default="valkey", show_default=True)
@click.option("--suite", help="Debian suite. Default: the newest stable one that has the product.")
@click.option(
    "--repository",
    metavar="valkey|URL",
    help="Take Valkey from its upstream repository, or from a mirror. Needs one series in --version.",
)
@click.option("--version", help="Version range. Default: what the suite has.")
@click.option("--arch", help="x86_64 or aarch64. Default: this machine's.")
@click.option("--with-shell", is_flag=True, help="Add busybox, for Kubernetes nodes with another architecture.")
@click.option("--mirror", help="Debian archive to use. Default: this machine's apt sources.")
@click.option("--security-mirror", help="With --mirror: archive of security updates. Default: none.")
@click.option(
    "--keyring",
    type=click.Path(path_type=Path),
    help="File with the keys that may sign the packages. Default: Debian's keyring.",
)
@click.option("--allow-expired", is_flag=True, help="Accept an expired signature, for old snapshots of the archive.")
@click.option(
    "--output",
    type=click.Path(path_type=Path),
    default=Path("bundles"),
    show_default=True,
    help="Directory or file name of the bundle.",
)
@exits_with_code
def bundle_build(**options: Any) -> None:
    """Build an engine bundle from signed packages. It has TLS and jemalloc."""
    from shardwright.model.option_words import ENVIRONMENT
    from shardwright.platforms.hosts.bundle.build import BuildRequest, build_bundle

    output: Path = options.pop("output")
    if not output.suffix:
        output.mkdir(parents=True, exist_ok=True)
    path = build_bundle(output, BuildRequest(**{name: value for name, value in options.items() if value is not None}))
    echo(f"built {path}")
    if not path.is_absolute():  # paths in cluster.yml start at its directory
        echo(f"in {ENVIRONMENT}/cluster.yml, its path is {os.path.relpath(path, ENVIRONMENT)}", err=True)


@bundle.command("verify")
@click.argument("path", type=click.Path(path_type=Path))
@json_flag
@exits_with_code
def bundle_verify(path: Path, as_json: bool) -> None:
    """Check a bundle's files against its manifest."""
    from shardwright.platforms.hosts.bundle.archive import verify_bundle

    manifest = verify_bundle(path)
    if as_json:
        engine = {"product": manifest.product, "version": str(manifest.version), "arch": manifest.arch}
        echo_json({"path": str(path), **engine, "files": len(manifest.files)})
        return
    echo(f"{path}: {manifest.product} {manifest.version} for {manifest.arch}, {len(manifest.files)} files, intact")
