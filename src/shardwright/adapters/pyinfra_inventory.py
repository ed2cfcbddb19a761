"""Reads hosts from a pyinfra inventory, for `hosts: {inventory: PATH}` and `shardwright init --from-pyinfra`.

pyinfra itself reads it, in a separate process, because an inventory is a Python program with group data beside it.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import sys
from pathlib import Path

from shardwright.adapters import inventory_program
from shardwright.errors import ApplyError, Problem, SpecError
from shardwright.spec.inventory import Inventory, InventoryHost, Tool, is_ip
from shardwright.spec.writing.scaffold import FoundHost

TOOL = Tool.PYINFRA
LISTING = "SHARDWRIGHT_LISTING"
"""Environment variable with the inventories that the parents of this process are waiting for, one a line."""
_PROGRAM = "shardwright.frontends.pyinfra.list_hosts"


def list_hosts(source: str, directory: Path | None = None) -> Inventory:
    """Return all hosts of an inventory.

    Args:
        source: anything that pyinfra takes as an inventory.
        directory: another place for the module of ``module:function``, beside the working directory.

    Raises:
        ApplyError: ``pyinfra-inventory-failed``.
    """
    waiting = os.environ.get(LISTING, "").splitlines()
    if source in waiting:
        raise _failed(source, "it loads a spec that takes its hosts from this inventory")
    env = {LISTING: "\n".join([*waiting, source])}
    if directory is not None and not os.path.isabs(source):
        env["PYTHONPATH"] = os.pathsep.join(filter(None, (os.environ.get("PYTHONPATH"), str(directory))))
    try:
        done = inventory_program.run([sys.executable, "-P", "-m", _PROGRAM, source], env)
    except TimeoutError as error:
        raise _failed(source, str(error)) from None
    try:
        answer = json.loads(done.stdout)
    except ValueError:
        answer = {}
    if "hosts" not in answer:
        raise _failed(source, answer.get("error") or f"exit code {done.returncode}")
    hosts = (InventoryHost(host["name"], tuple(host["groups"]), host["variables"]) for host in answer["hosts"])
    return Inventory(TOOL, tuple(hosts), (source,))


def _failed(source: str, reason: str) -> ApplyError:
    hint = f"to see the error: pyinfra {shlex.quote(source)} debug-inventory"
    return ApplyError("pyinfra-inventory-failed", f"pyinfra gave no list of hosts for {source} ({reason})", hint=hint)


def read_inventory(inventory: str, group: str = "all") -> tuple[FoundHost, ...]:
    """Return the hosts of a group for a new spec, in the inventory's order; ``all`` means every host.

    Raises:
        ApplyError: ``pyinfra-inventory-failed``.
        SpecError: ``pyinfra-group-unknown``; or ``pyinfra-address-missing``, which names every host without an address.
    """
    listed = list_hosts(inventory)
    members = listed.members(group)
    if not members:
        known = ", ".join(listed.groups) or "none"
        problem = Problem("pyinfra-group-unknown", "", f"no host in {group!r}", f"a group with hosts: {known}")
        raise SpecError([problem], file=inventory)
    if problems := [_missing_address(host) for host in members if not _address(host)]:
        raise SpecError(problems, file=inventory)
    return tuple(_found(host) for host in members)


def _address(host: InventoryHost) -> str:
    if given := host.value(TOOL, "address"):
        return str(given)
    candidates = (host.target(TOOL), host.name)
    return next((str(text) for text in candidates if is_ip(str(text))), "")


def _missing_address(host: InventoryHost) -> Problem:
    name, target = host.name, host.value(TOOL, "target")
    found = f"{name}: ssh_hostname is {target}" if target else f"{name}: no ssh_hostname"
    hint = f"set shardwright_address of {name} in the inventory, to an IP address or a DNS name"
    return Problem("pyinfra-address-missing", name, found, "the IP address of the host", hint)


def _found(host: InventoryHost) -> FoundHost:
    target, address, name = host.target(TOOL), _address(host), host.name.lower()
    name = "h-" + re.sub(r"[^a-z0-9]+", "-", name) if is_ip(name) else name
    zone = str(host.value(TOOL, "zone") or "")
    announce = str(host.value(TOOL, "announce") or "")
    connect = target if target != (announce or address) else ""
    return FoundHost(name, address, zone, connect, host.login_texts(TOOL), announce)
