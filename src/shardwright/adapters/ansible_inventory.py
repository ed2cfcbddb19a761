"""Reads hosts from an Ansible inventory, for `shardwright init --from-ansible`.

It runs Ansible's own program `ansible-inventory`, because only Ansible knows its plugins, groups and ranges. The output
is untrusted. The spec that is made from it is checked like any other before it is written.
"""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from shardwright.errors import ApplyError, Problem, SpecError
from shardwright.spec.scaffold import FoundHost

LIMIT = 120
"""Seconds for `ansible-inventory`: dynamic inventories query other services."""
_ADDRESSES = ("shardwright_address", "ansible_host", "ansible_ssh_host")
_SSH = {
    "user": ("ansible_user", "ansible_ssh_user"),
    "port": ("ansible_port", "ansible_ssh_port"),
    "key": ("ansible_ssh_private_key_file", "ansible_private_key_file"),
    "sudo": ("ansible_become",),
}


def read_inventory(inventory: str, group: str = "all") -> tuple[FoundHost, ...]:
    """Return the hosts of a group, in the inventory's order.

    Args:
        inventory: file, directory, or anything else that `ansible-inventory -i` accepts.
        group: name of the group; hosts of its child groups are included.

    Raises:
        ApplyError: ``ansible-missing`` or ``ansible-inventory-failed``.
        SpecError: ``ansible-group-unknown``; or ``ansible-address-missing``, which names every host without an address.
    """
    return hosts_of(_listed(inventory), group, inventory)


def _listed(inventory: str) -> Mapping[str, Any]:
    beside = Path(sys.executable).with_name("ansible-inventory")
    program = str(beside) if beside.exists() else shutil.which("ansible-inventory")
    if program is None:
        hint = "install ansible-core, or name the hosts: shardwright init NAME --host NAME=ADDRESS@ZONE"
        raise ApplyError(
            "ansible-missing", "ansible-inventory is not installed, so the inventory can't be read", hint=hint
        )
    words = [program, "-i", inventory, "--list"]
    try:
        done = subprocess.run(
            words, capture_output=True, text=True, timeout=LIMIT, stdin=subprocess.DEVNULL, check=False
        )
        listed, said = json.loads(done.stdout) if done.returncode == 0 else None, done.stderr
    except (subprocess.TimeoutExpired, ValueError) as error:
        listed, said = None, str(error)
    if not isinstance(listed, dict) or not any(_members(listed, "all")):  # a file that it can't read is only a warning
        first = (said.strip().splitlines() or ["no words"])[0]
        raise ApplyError(
            "ansible-inventory-failed",
            f"ansible-inventory found no host in {inventory} ({first})",
            hint=f"for the full output: ansible-inventory -i {shlex.quote(inventory)} --list",
        )
    return listed


def hosts_of(listed: Mapping[str, Any], group: str, inventory: str) -> tuple[FoundHost, ...]:
    """Return the hosts of a group from the output of ``ansible-inventory --list``. For errors, see `read_inventory`."""
    names = list(dict.fromkeys(_members(listed, group)))
    if not names:
        known = ", ".join(sorted(name for name in listed if any(_members(listed, name))))
        problem = Problem("ansible-group-unknown", "", f"no host in {group!r}", f"a group with hosts: {known}")
        raise SpecError([problem], file=inventory)
    hostvars = listed.get("_meta", {}).get("hostvars", {})
    found, problems = [], []
    for name in names:
        variables = {key: _plain(value) for key, value in hostvars.get(name, {}).items()}
        where = [str(variables[key]) for key in _ADDRESSES if variables.get(key)]
        address = next((text for text in (*where, name) if is_ip(text)), "")
        if not address:
            seen = f"{name}: ansible_host is {where[-1]}" if where else f"{name}: no ansible_host"
            hint = (
                f"set shardwright_address of {name} in the inventory; servers announce their IP addresses to each other"
            )
            problems.append(Problem("ansible-address-missing", name, seen, "the IP address of the host", hint))
            continue
        target = where[-1] if where else name
        connect = target if target != address else ""
        zone = str(variables.get("shardwright_zone") or variables.get("zone") or _zone_by_group(listed, name))
        found.append(FoundHost(name.lower(), address, zone, connect, _ssh(variables)))
    if problems:
        raise SpecError(problems, file=inventory)
    return tuple(found)


def _members(listed: Mapping[str, Any], group: str) -> Iterator[str]:
    entry = listed.get(group)
    if isinstance(entry, dict):
        yield from entry.get("hosts", [])
        for child in entry.get("children", []):
            yield from _members(listed, child)


def _zone_by_group(listed: Mapping[str, Any], name: str) -> str:
    groups = (group for group in listed if group.startswith("zone_") and name in set(_members(listed, group)))
    return next(groups, "").removeprefix("zone_")


def _ssh(variables: Mapping[str, Any]) -> dict[str, str]:
    found = {}
    for field_name, keys in _SSH.items():
        value = next((variables[key] for key in keys if variables.get(key) is not None), None)
        if value is not None:
            found[field_name] = str(value).lower() if isinstance(value, bool) else str(value)
    return found


def _plain(value: Any) -> Any:
    """Unwrap a value: Ansible wraps text that must not be templated."""
    return value.get("__ansible_unsafe", value) if isinstance(value, dict) else value


def is_ip(text: str) -> bool:
    """Whether the text is an IP address."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
