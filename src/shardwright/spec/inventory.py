"""`hosts: {inventory: PATH, group: NAME}`: turns the hosts of an inventory into the entries of a list of `hosts`.

Pure: it neither runs an inventory nor resolves a name. The entries then get the same checks as those in a file. Only
the variables in `VARIABLES` are read, so the rest of an inventory, with its secrets, never enters shardwright.
"""

from __future__ import annotations

import ipaddress
import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from shardwright.model.secret import Secret

LOCAL = "@local"


class Tool(StrEnum):
    """The program that an inventory is written for."""

    PYINFRA = "pyinfra"
    ANSIBLE = "ansible"


_FIELDS = {
    "name": ("shardwright_host",),
    "address": ("shardwright_address",),
    "announce": ("shardwright_announce",),
    "hostname": ("shardwright_hostname",),
    "zone": ("shardwright_zone", "zone"),
    "rack": ("shardwright_rack", "rack"),
    "instances": ("shardwright_instances",),
    "ports": ("shardwright_ports",),
    "leaving": ("shardwright_leaving",),
    "sentinel": ("shardwright_sentinel",),
    "spec": ("shardwright_spec",),
}
VARIABLES: Mapping[Tool, Mapping[str, tuple[str, ...]]] = {
    Tool.PYINFRA: {
        **_FIELDS,
        "target": ("ssh_hostname",),
        "user": ("ssh_user",),
        "port": ("ssh_port",),
        "key": ("ssh_key",),
        "known_hosts": ("ssh_known_hosts_file",),
        "strict_host_key": ("ssh_strict_host_key_checking",),
        "config": ("ssh_config_file",),
        "sudo": ("_sudo",),
        "sudo_password": ("_sudo_password",),
    },
    Tool.ANSIBLE: {
        **_FIELDS,
        "connection": ("ansible_connection",),
        "target": ("ansible_ssh_host", "ansible_host"),
        "user": ("ansible_ssh_user", "ansible_user"),
        "port": ("ansible_ssh_port", "ansible_port"),
        "key": ("ansible_ssh_private_key_file", "ansible_private_key_file"),
        "strict_host_key": ("ansible_ssh_host_key_checking", "ansible_host_key_checking"),
        "args": ("ansible_ssh_args",),
        "common_args": ("ansible_ssh_common_args",),
        "extra_args": ("ansible_ssh_extra_args",),
        "sudo": ("ansible_become",),
        "sudo_password": ("ansible_sudo_pass", "ansible_become_pass", "ansible_become_password"),
    },
}
"""For each tool and field, the variables that give it. The first one that is set counts, as in the tool itself."""
_TRUE, _FALSE = ("true", "yes", "on", "1"), ("false", "no", "off", "0")


def variable_names(tool: Tool) -> tuple[str, ...]:
    """All variables that shardwright reads from an inventory of `tool`."""
    return tuple(name for names in VARIABLES[tool].values() for name in names)


@dataclass(frozen=True, slots=True)
class InventoryHost:
    """A host as its inventory has it: its name there, its groups with their parents, and its variables (data)."""

    name: str
    groups: tuple[str, ...] = ()
    variables: Mapping[str, Any] = field(default_factory=dict, repr=False)

    def value(self, tool: Tool, field_name: str) -> Any:
        """The value of a field of `VARIABLES`; None if no variable sets it."""
        values = (self.variables.get(name) for name in VARIABLES[tool].get(field_name, ()))
        return next((value for value in values if value is not None and value != ""), None)

    def target(self, tool: Tool) -> str:
        """The name or address that is given to ssh; `LOCAL` for this machine."""
        connection = str(self.value(tool, "connection") or "")
        if self.name == LOCAL or connection.rpartition(".")[2] == "local":
            return LOCAL
        return str(self.value(tool, "target") or self.name.removeprefix("@ssh/"))

    def login_texts(self, tool: Tool) -> dict[str, str]:
        """The fields of `ssh` that `shardwright init` copies, as the text of their values."""
        values = ((name, self.value(tool, name)) for name in ("user", "port", "key", "sudo"))
        return {name: str(v).lower() if isinstance(v, bool) else str(v) for name, v in values if v is not None}


@dataclass(frozen=True, slots=True)
class Inventory:
    """All hosts of an inventory.

    `sources` are the paths that the tool was given; empty if they are not known. `login` has the fields of `VARIABLES`
    that the tool's configuration sets for all hosts.
    """

    tool: Tool
    hosts: tuple[InventoryHost, ...]
    sources: tuple[str, ...] = ()
    login: Mapping[str, Any] = field(default_factory=dict)

    def members(self, group: str) -> tuple[InventoryHost, ...]:
        """The hosts of a group; ``all`` means every host."""
        return tuple(host for host in self.hosts if group == "all" or group in host.groups)

    @property
    def groups(self) -> list[str]:
        """The groups that have hosts, sorted."""
        return sorted({group for host in self.hosts for group in host.groups})


def name_of(host: InventoryHost, tool: Tool) -> str:
    """The host's name in the spec: `shardwright_host`, else its name in the inventory as a valid host name."""
    if given := host.value(tool, "name"):
        return str(given)
    name = host.name.removeprefix("@ssh/").lower()
    return re.sub(r"[^a-z0-9.-]+", "-", name).strip("-.")


def announced_of(host: InventoryHost, tool: Tool) -> str | None:
    """The address by which others know the host, as its variables give it; None if they give none."""
    given = host.value(tool, "announce") or host.value(tool, "address")
    return str(given) if given else None


def entry_of(host: InventoryHost, tool: Tool) -> dict[str, Any]:
    """The host as an entry of `hosts`, without the fields of `ssh`. It has an `address` only if a variable sets one."""
    entry: dict[str, Any] = {"name": name_of(host, tool), "connect": host.target(tool)}
    for name, convert in (
        ("address", str),
        ("announce", str),
        ("hostname", str),
        ("zone", _label),
        ("rack", _label),
        ("instances", number),
        ("ports", _numbers),
        ("leaving", truth),
        ("sentinel", truth),
    ):
        if (value := host.value(tool, name)) is not None:
            entry[name] = convert(value)
    if (password := host.value(tool, "sudo_password")) is not None:
        entry["sudo_password"] = Secret(str(password))
    return entry


def number(value: Any) -> Any:
    """Digits as a number, because INI inventories and templates give text. Other values stay, for the checks."""
    if isinstance(value, str) and re.fullmatch(r"[0-9]{1,9}", value.strip()):
        return int(value)
    return value


def truth(value: Any) -> Any:
    """Ansible's words for true and false as a truth value. Other values stay, for the checks."""
    word = str(value).lower()
    return word in _TRUE if word in _TRUE + _FALSE else value


def _numbers(value: Any) -> Any:
    if isinstance(value, str):
        value = re.split(r"[\s,]+", value.strip("[] "))
    if isinstance(value, int):
        value = [value]
    return [number(item) for item in value] if isinstance(value, Iterable) and not isinstance(value, Mapping) else value


def _label(value: Any) -> Any:
    """Zones and racks are often numbers."""
    return str(value) if isinstance(value, int | str) and not isinstance(value, bool) else value


def path_of(value: Any) -> str:
    """A path from an inventory. Both tools start relative paths at the working directory."""
    return os.path.abspath(os.path.expanduser(str(value)))


def is_ip(text: str) -> bool:
    """Whether the text is an IP address."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def in_order(name: str) -> list[tuple[int, str]]:
    """Sort key for host names: cache-2 comes before cache-10."""
    parts = re.split(r"([0-9]{1,18})", name)
    return [(int(part), part) if n % 2 else (0, part) for n, part in enumerate(parts)]
