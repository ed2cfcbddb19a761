"""Lists environments, and finds one by name. It loads no spec."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Sequence
from difflib import get_close_matches
from pathlib import Path

from shardwright.errors import Problem, SpecError
from shardwright.model.input_limits import SPEC_BYTES
from shardwright.spec.local_files.file_access import ACCESS_HINT, denial
from shardwright.spec.local_files.regular_files import read_regular
from shardwright.spec.values.names import nearest

PLACE = Path("inventories")
USUAL = "local"
"""The environment that is used if the user names none."""


def environment_names() -> list[str]:
    """Return the environments in the working directory, sorted."""
    return sorted(path.parent.name for path in PLACE.glob("*/cluster.yml"))


def all_specs() -> list[str]:
    """Return the environments in the working directory, and the files there that look like specs."""
    return [*(str(PLACE / name) for name in environment_names()), *_specs_here()]


def _file(environment: str) -> Path | None:
    return next(filter(os.path.isfile, _candidates(environment)), None)


def _candidates(environment: str) -> tuple[Path, ...]:
    given = Path(environment)
    return given, given / "cluster.yml", PLACE / environment / "cluster.yml"


def find_environment(environment: str) -> Path:
    """Return the cluster.yml of an environment: a name under inventories/, a directory, or the file itself.

    Raises:
        SpecError: ``spec-missing``, with the environments that exist; or ``spec-unreadable``.
    """
    if environment.endswith(".py"):
        hint = "name the spec instead; to run a deploy script:  pyinfra INVENTORY SCRIPT"
        raise SpecError([Problem("spec-missing", "", "a Python file", "a spec in YAML", hint)], file=environment)
    if path := _file(environment):
        return path
    for candidate in _candidates(environment):
        if reason := denial(candidate):
            problem = Problem("spec-unreadable", "", reason, "a YAML file that can be read", ACCESS_HINT)
            raise SpecError([problem], file=str(candidate))
    given = Path(environment)
    wanted, hint = suggest(environment)
    sought = given if given.suffix in (".yml", ".yaml") else PLACE / environment / "cluster.yml"
    raise SpecError([Problem("spec-missing", "", "no such file", wanted, hint)], file=str(sought))


def split_environment(words: Sequence[str]) -> tuple[str, tuple[str, ...]]:
    """Split a line into the environment that it starts with, and the rest. If it starts with none, `USUAL` is meant.

    A first word also counts as an environment if it resembles the name of one, or if `USUAL` does not exist.
    `find_environment` then rejects it. A word with a colon is a server.
    """
    known = environment_names()
    server = bool(words) and ":" in words[0]
    if words and not server and (_file(words[0]) or get_close_matches(words[0], known, 1, 0.75) or USUAL not in known):
        return words[0], tuple(words[1:])
    return USUAL, tuple(words)


def names_spec(word: str) -> bool:
    """Whether a word can only be meant as an environment, and not as a server or a command."""
    return bool(_file(word)) or word.endswith((".yml", ".yaml", ".json"))


def usual_file() -> Path | None:
    """The cluster.yml of the environment `USUAL`; None if there is none."""
    return _file(USUAL)


def suggest(meant: str) -> tuple[str, str]:
    """Return what the user may have meant, as (wanted, hint) of a `Problem`."""
    known = environment_names()
    if spec := next((name for name in (f"{meant}.yml", f"{meant}.yaml") if os.path.isfile(name)), None):
        return "an environment, or the path of a spec", f"did you mean {spec}?"
    if not known and (inventory := _ansible_inventory(meant)):
        return (
            "the path of a spec",
            f"if an Ansible inventory has shardwright_spec, write instead:  --inventory {inventory}",
        )
    init = f"shardwright init {meant if re.fullmatch('[a-z0-9][a-z0-9-]*', meant) else 'NAME'}"
    if not known and (specs := [*map(shlex.quote, _specs_here())]):
        return (
            f"the path of a spec: {', '.join(specs)}",
            f"name it after the command, as in:  shardwright status {specs[0]}",
        )
    if not known:
        return (
            f"an environment under {PLACE}/, and {Path.cwd()} has none",
            f"{init}  writes one; or cd to the top of your project, or give the path of a cluster.yml",
        )
    near = nearest(meant, known)
    return f"one of {', '.join(known)}", near or f"name one of these; {init}  writes a new environment"


def _ansible_inventory(meant: str) -> str:
    """The inventory that the user may have meant, if this is a repository of Ansible; else empty."""
    for path in (Path(meant), PLACE / meant):
        if os.path.isdir(path / "group_vars"):
            return shlex.quote(str(path))
    return "PATH" if os.path.isfile("ansible.cfg") and not _specs_here() else ""


def _specs_here() -> list[str]:
    """The files in the working directory that look like specs."""
    specs = []
    for file in sorted([*Path().glob("*.yml"), *Path().glob("*.yaml")]):
        try:
            content, _ = read_regular(file, SPEC_BYTES)
        except OSError:
            continue
        fields = re.findall(rb"(?m)^(\w+):", content)
        if b"engine" in fields or (b"name" in fields and (b"hosts" in fields or b"kubernetes" in fields)):
            specs.append(file.name)
    return specs
