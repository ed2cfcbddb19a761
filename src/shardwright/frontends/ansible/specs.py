"""Loads the spec that a play names: a path, or a variable with the same fields. Passwords may be variables, too."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from shardwright.app import environment
from shardwright.app.environment import Environment
from shardwright.app.vanished_hosts import naming_vanished_hosts
from shardwright.errors import PlanError
from shardwright.frontends.ansible.play import Variables
from shardwright.spec.text.spec_text import spec_text
from shardwright.spec.text.yaml_lines import read_yaml

Source = str | Mapping[str, Any]
_SOURCES = ("password", "previous", "retired")


def load(source: Source, play: Variables, *, passwords: bool = True) -> Environment:
    """Load the environment.

    Raises:
        SpecError: lists every mistake in the spec.
    """
    inline: dict[str, str] = {}
    spec = _without_passwords(source, (), inline) if isinstance(source, Mapping) else _path(source)
    running = play.inventory if play.inventory.hosts else None
    with naming_vanished_hosts(spec, passwords=passwords):
        return environment.read(spec, passwords=passwords, running=running, env=_Passwords(play, inline))


def group_of(source: Source) -> str:
    """The group from which a spec takes its hosts; empty if it names none. Checks nothing, and reads no password.

    Raises:
        SpecError: the file can't be read.
    """
    fields = source if isinstance(source, Mapping) else read_yaml(spec_text(_path(source))).data
    hosts = fields.get("hosts") if isinstance(fields, Mapping) else None
    return str(hosts.get("group") or "") if isinstance(hosts, Mapping) else ""


def only_one(sources: Mapping[str, Source]) -> Source:
    """The spec that these hosts of a play share.

    Raises:
        PlanError: ``option-refused``: they have different ones, and a task would deploy only one of them.
    """
    (first, source), *others = sources.items()
    for host, other in others:
        paths = isinstance(source, str) and isinstance(other, str)
        if other != source and not (paths and _path(str(source)) == _path(str(other))):
            text = f"{first} and {host} have different specs, but a task works on one cluster"
            raise PlanError("option-refused", text, hint="use one play for each cluster")
    return source


def _path(text: str) -> Path:
    return Path(os.path.expandvars(text)).expanduser().resolve()


class _Passwords(Mapping[str, str]):
    """What ``{env: NAME}`` reads: the play's `environment:`, our own, then a variable `NAME` or `name` of the play."""

    def __init__(self, play: Variables, inline: Mapping[str, str]) -> None:
        self._play = play
        self._inline = inline
        self._environment = {**os.environ, **play.environment}

    def __getitem__(self, name: str) -> str:
        for known in (self._inline, self._environment):
            if name in known:
                return known[name]
        for host in self._play.hosts:
            for variable in (name, name.lower()):
                if (value := self._play.variable(host, variable)) is not None:
                    return str(value)
        raise KeyError(name)

    def __iter__(self) -> Iterator[str]:
        """Only the environment, which a password's `command` gets."""
        return iter(self._environment)

    def __len__(self) -> int:
        return len(self._environment)


def _without_passwords(value: Any, path: tuple[str, ...], inline: dict[str, str]) -> Any:
    """Move passwords from a spec to `inline`. The text of a spec is stored in backups, so it must have none."""
    if isinstance(value, Mapping):
        return {key: _without_passwords(item, (*path, str(key)), inline) for key, item in value.items()}
    if isinstance(value, list):
        return [_without_passwords(item, (*path, str(n)), inline) for n, item in enumerate(value)]
    if not isinstance(value, str) or not _is_password(path):
        return value
    words = "_".join(("shardwright", *path)).replace("_security_", "_", 1).upper()
    name = "".join(letter if letter.isascii() and letter.isalnum() else "_" for letter in words)
    while name in inline:
        name += "_"
    inline[name] = value
    return {"env": name}


def _is_password(path: tuple[str, ...]) -> bool:
    match path:
        case ("security", field) | ("users", _, field):
            return field in _SOURCES
    return path == ("tls", "ca_password") or path[-2:] == ("ssh", "sudo_password")
