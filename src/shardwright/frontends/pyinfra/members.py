"""`load_cluster`: a spec, and which hosts of pyinfra's running inventory belong to it.

The inventory is the user's. Nothing here depends on the order of its hosts, on `--limit`, or on hosts of other groups.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import pyinfra.api
from pyinfra.api import Host

from shardwright.app import environment
from shardwright.app.environment import Environment
from shardwright.app.vanished_hosts import naming_vanished_hosts
from shardwright.errors import Problem, SpecError
from shardwright.spec.inventory import Inventory, InventoryHost, Tool, announced_of, name_of, number, variable_names
from shardwright.spec.load import TooFewHosts
from shardwright.spec.model import HostSpec

TOOL = Tool.PYINFRA


def load_cluster(
    source: str | os.PathLike[str] | Mapping[str, object], inventory: pyinfra.api.Inventory, inventory_path: str | None
) -> tuple[Environment, dict[str, Host]]:
    """Load a spec, and find its hosts in the running inventory. If `is_left_out`, its passwords are not read.

    Args:
        source: path of the spec, or a mapping with the same fields.
        inventory: the running inventory.
        inventory_path: the inventory as pyinfra's command line has it; None if pyinfra runs through its API.

    Returns:
        The environment, and pyinfra's host for each host of the spec, by the name in the spec. For Kubernetes, these
        are the `kubernetes.nodes` that the inventory has.

    Raises:
        SpecError: the spec has mistakes, names another inventory, or has a host that is missing or ambiguous.
    """
    running = records_of(inventory, inventory_path)
    given = source if isinstance(source, Mapping) else Path(source)

    def load(*, passwords: bool) -> tuple[Environment, dict[str, Host]]:
        loaded = environment.read(given, passwords=passwords, running=running)
        return loaded, {name: inventory.get_host(host.name) for name, host in _matched(loaded, running).items()}

    if any(map(_is_outside_limit, inventory)):
        with suppress(TooFewHosts):  # with the passwords, that error can name the hosts that have vanished
            loaded, members = load(passwords=False)
            if is_left_out(loaded, members):
                return loaded, members
    with naming_vanished_hosts(given):
        return load(passwords=True)


def is_left_out(loaded: Environment, members: Mapping[str, Host]) -> bool:
    """Whether pyinfra's limits leave out all hosts of the cluster. Pods have no hosts, and are never left out."""
    return bool(loaded.spec.hosts) and all(map(_is_outside_limit, members.values()))


def _is_outside_limit(host: Host) -> bool:
    state = getattr(host, "state", None)
    return state is not None and not state.is_host_in_limit(host)


def find_spec(path: Path, named_in: str | None) -> Path:
    """The spec at `path`, from the working directory; if none is there, from the file `named_in`.

    Raises:
        SpecError: ``spec-missing``.
    """
    if os.path.lexists(path):
        return path
    if named_in and os.path.lexists(beside := Path(named_in).parent / path):
        return beside
    found = "no such file" if path.is_absolute() else f"no such file in {Path.cwd()}"
    hint = f"correct the path in {named_in or 'the call'}, or give pyinfra the project's directory with --chdir"
    raise SpecError([Problem("spec-missing", "", found, "a spec", hint)], file=str(path))


def records_of(inventory: pyinfra.api.Inventory, path: str | None) -> Inventory:
    """The hosts of pyinfra's inventory, with the data that shardwright reads."""
    hosts = []
    for host in inventory:
        data = {name: host.data.get(name) for name in variable_names(TOOL)}
        hosts.append(InventoryHost(host.name, tuple(host.groups), data))
    return Inventory(TOOL, tuple(hosts), (path,) if path else ())


def _matched(loaded: Environment, running: Inventory) -> dict[str, InventoryHost]:
    spec = loaded.spec
    field, hosts = ("kubernetes.nodes", spec.kubernetes.nodes) if spec.kubernetes else ("hosts", spec.hosts)
    pool = running.members(loaded.origin.group) if loaded.origin and loaded.origin.running else running.hosts
    matches: dict[str, InventoryHost] = {}
    owners: dict[str, str] = {}
    problems = []
    for host in hosts:
        path = f"{field}[{host.name}]"
        candidates = _candidates(host, pool, loaded.path)
        if not candidates:
            problems += [] if spec.kubernetes else [_missing(host, path, running)]
        elif len(candidates) > 1:
            problems.append(_ambiguous(path, f"it matches {', '.join(sorted(c.name for c in candidates))}", host))
        elif (owner := owners.setdefault(candidates[0].name, host.name)) != host.name:
            problems.append(_ambiguous(path, f"both {owner} and {host.name} match {candidates[0].name}", host))
        else:
            matches[host.name] = candidates[0]
    if problems:
        raise SpecError(problems, file=loaded.name)
    return matches


def _candidates(host: HostSpec, pool: Sequence[InventoryHost], spec_path: Path) -> list[InventoryHost]:
    """The hosts that match by the first rule that has a match. The ssh port tells hosts behind one address apart."""
    usable = [other for other in pool if not _of_another_cluster(other, host, spec_path)]
    for rule in _rules(host):
        if matches := [other for other in usable if rule(other)]:
            same_port = [other for other in matches if number(other.value(TOOL, "port") or 22) == (host.ssh.port or 22)]
            return same_port or matches
    return []


def _rules(host: HostSpec) -> Iterator[Callable[[InventoryHost], bool]]:
    yield lambda other: other.value(TOOL, "name") == host.name
    yield lambda other: name_of(other, TOOL) == host.name
    yield lambda other: host.connect in (other.name.removeprefix("@ssh/"), other.target(TOOL))
    if host.address and not host.is_remote_loopback:
        known_by = {host.announced, *(name for name, address in host.dns_names if address == host.announced)}
        yield lambda other: not known_by.isdisjoint((announced_of(other, TOOL), other.target(TOOL)))


def _of_another_cluster(other: InventoryHost, host: HostSpec, spec_path: Path) -> bool:
    """Whether `load_inventory` made `other` from another spec, for another machine. Equal names mean nothing then."""
    made_from = other.value(TOOL, "spec")
    if made_from is None or Path(made_from).resolve() == spec_path.resolve():
        return False
    same_port = number(other.value(TOOL, "port") or 22) == (host.ssh.port or 22)
    return not (other.target(TOOL) in (host.connect, host.announced) and same_port)


def _missing(host: HostSpec, path: str, running: Inventory) -> Problem:
    names = " or ".join(dict.fromkeys(filter(None, (host.name, host.connect, host.announced))))
    found = f"{running.sources[0] if running.sources else 'the inventory'} has no host {names}"
    hint = f'add it to the inventory, or give the right host there the data  "shardwright_host": "{host.name}"'
    if namesake := next((other for other in running.hosts if name_of(other, TOOL) == host.name), None):
        found = f"{namesake.name} is {namesake.target(TOOL)}, a host of {namesake.value(TOOL, 'spec')}"
        hint = "give different machines different names in the two specs"
    return Problem("host-not-in-inventory", path, found, "each host of the spec in the running inventory", hint)


def _ambiguous(path: str, found: str, host: HostSpec) -> Problem:
    hint = f'give exactly one host of the inventory the data  "shardwright_host": "{host.name}"'
    return Problem("host-ambiguous", path, found, "one host of the inventory for each host of the spec", hint)
