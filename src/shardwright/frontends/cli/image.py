"""`shardwright image`: container images of engines and of shardwright, built without a registry."""

from __future__ import annotations

import re
from pathlib import Path

import click

from shardwright.frontends.cli.command_list import CommandGroup
from shardwright.frontends.cli.command_run import exits_with_code
from shardwright.report.output import echo

_NAME = r"(localhost|[\w-]+(\.[\w-]+)+|[\w-]+(?=:))(:\d+)?(/[a-z0-9]+([._-]+[a-z0-9]+)*)+:\w[\w.-]{0,127}"
"""A full name of an image. The kubelet completes a short one, and then does not find what was imported under it."""


@click.group(cls=CommandGroup)
def image() -> None:
    """Build images for Kubernetes without a registry."""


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
    """Write an engine as an OCI archive. Print the image's name and digest."""
    from shardwright.app.kubernetes.engine_image import build_image, write_archive

    built = build_image(bundles or (None,), busybox)
    write_archive(built.archive, out)
    echo(f"{built.name}\n{built.digest}")


@image.command("tool")
@click.option("--out", type=click.Path(dir_okay=False, path_type=Path), required=True, help="The archive to write.")
@click.option("--name", metavar="REGISTRY/PATH:TAG", help="Name of the image. Default: one that is unique to it.")
@click.option(
    "--project",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Copy the specs of this directory, and the files that they name, for scheduled backups.",
)
@click.option(
    "--program",
    "programs",
    metavar="PROGRAM",
    multiple=True,
    help="Add a program of this machine, such as age or rclone.",
)
@click.option(
    "--cache",
    type=click.Path(file_okay=False, path_type=Path),
    help="Keep the layer with Python and the dependencies in this directory, and use it again.",
)
@exits_with_code
def image_tool(
    out: Path, name: str | None, project: Path | None, programs: tuple[str, ...], cache: Path | None
) -> None:
    """Write shardwright itself as an OCI archive. Print the image's name and digest.

    The reconciler and scheduled backups run this image. It is made of this machine's Python and this installation.
    """
    from shardwright.app.project.image_project import project_files
    from shardwright.app.project.tool_image import write_tool_image

    if name is not None and not re.fullmatch(_NAME, name, re.ASCII):
        raise click.UsageError(f"--name is {name!r}; wanted registry, path and tag: registry.example.com/shardwright:1")
    files = {}
    if project is not None:
        chosen = project_files(project, without=(out, cache))
        files = chosen.packed
        echo("\n".join(chosen.lines), err=True)
    name, digest = write_tool_image(out, name, files, programs, cache)
    echo(f"{name}\n{digest}")
