"""How tests give the files of a release to today's code."""

import shutil
import subprocess
from contextlib import closing, contextmanager

import click
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.ports import fixed_ports
from tests.released.marks import SPACE

from shardwright.frontends.cli import main
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.bundle.lookup import default_bundle
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.server.disk_facts import parse_disk


@contextmanager
def serving(project):
    """For a test that starts the servers of this environment. Their ports are fixed."""
    shutil.copy(default_bundle(), project.directory / "engine.tar.gz")
    with fixed_ports(project.ports):
        try:
            yield project
        finally:
            project.stop()


def shell_output(script):
    done = subprocess.run(["sh"], input=script, capture_output=True, text=True, timeout=120, check=True)
    return Output(True, tuple(done.stdout.splitlines()), tuple(done.stderr.splitlines()))


@contextmanager
def api_with(objects_by_path):
    with api_server() as there, closing(Api(there.login, "redis", VirtualClock())) as api:
        for path, one in objects_by_path.items():
            there.put(path if path.startswith("/") else f"{SPACE}/{path}", one)
        yield api


def lacking(old, new, path=""):
    """The places where `new` does not have what `old` has. It may have more."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [place for key in old for place in lacking(old[key], new.get(key), f"{path}.{key}")]
    if isinstance(old, list) and isinstance(new, list):
        return [f"{path}: {one}" for one in old if all(lacking(one, other) for other in new)]
    return [] if old == new else [f"{path}: {old}"]


def only(project, pattern):
    (path,) = project.directory.glob(pattern)
    return path


def disk_of(directory):
    """What a run sees there a minute after the last change, whatever the clock of this machine says."""
    command = disk_command(DiskVerb.LOOK, str(directory), "valkey-server")
    output = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stdout
    now = max(path.stat().st_mtime for path in directory.iterdir()) + 60
    lines = [f"clock {now}" if line.startswith("clock ") else line for line in output.splitlines()]
    return parse_disk(lines, str(directory), sent=now, received=now)


def parse_command(words):
    """The name and the options of today's command for these words. It runs nothing. Raises `click.UsageError`."""
    command, names = main, []
    while isinstance(command, click.Group):
        if names == ["backup"] and words[0] not in command.commands:
            words = ["create", *words]
        name, command, words = command.resolve_command(click.Context(command), words)
        names.append(name)
    context = click.Context(command, **command.context_settings)
    options, extra, _ = command.make_parser(context).parse_args(words)
    if extra:
        raise click.UsageError(f"unexpected arguments: {extra}")
    return " ".join(names), options
