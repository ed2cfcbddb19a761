"""`shardwright image`: container images of engines, for clusters that can't reach a registry."""

from __future__ import annotations

from pathlib import Path

import click

from shardwright.frontends.cli.command_run import exits_with_code


@click.group()
def image() -> None:
    """Build engine images for Kubernetes without a registry."""


@image.command("build")
@click.option("--out", type=click.Path(dir_okay=False, path_type=Path), required=True, help="The archive to write.")
@click.option(
    "--bundle",
    "bundles",
    type=click.Path(path_type=Path),
    multiple=True,
    help="Bundle from `shardwright bundle build`; one for each architecture. Default: the one in this package.",
)
@click.option(
    "--busybox",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Shell for the image. Default: this machine's busybox.",
)
@exits_with_code
def image_build(out: Path, bundles: tuple[Path, ...], busybox: Path | None) -> None:
    """Write an engine as an OCI archive and print the image's name and digest."""
    from shardwright.app.project.engine_image import build_image, write_image

    built = build_image(bundles or (None,), busybox)
    write_image(built, out)
    click.echo(f"{built.name}\n{built.digest}")
