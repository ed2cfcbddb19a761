"""Decides which inventory gives the hosts of a spec: the one that pyinfra or Ansible runs with, or the one it names."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from shardwright.adapters.inventory_entries import entries_of
from shardwright.errors import Problem, SpecError
from shardwright.spec.inventory import Inventory
from shardwright.spec.names import nearest
from shardwright.spec.schema import InventorySection
from shardwright.spec.spec_text import spec_text
from shardwright.spec.yaml_lines import read_yaml


@dataclass(frozen=True, slots=True)
class Origin:
    """Where the hosts of a spec come from.

    Attributes:
        inventory: the inventory as its tool takes it, usually an absolute path; empty if it is not known.
        group: the group in it.
        running: whether pyinfra or Ansible runs with this inventory now.
    """

    inventory: str
    group: str
    running: bool


@dataclass
class HostFinder:
    """`spec.draft.FindHosts` for the spec at `path`. After a call, `origin` says where the hosts came from."""

    path: Path
    running: Inventory | None
    origin: Origin | None = None

    def __call__(self, section: InventorySection, ssh_config: str) -> list[dict[str, Any]]:
        """The hosts of the section's group, as entries of a list of `hosts`.

        Raises:
            SpecError: the inventory or the group can't be used.
            ApplyError: the inventory's tool is missing or failed.
        """
        source = source_of(section.inventory, self.path.absolute().parent) if section.inventory else ""
        inventory = self._running(source) or self._stored(source, section)
        self.origin = Origin(source or next(iter(inventory.sources), ""), section.group, inventory is self.running)
        members = inventory.members(section.group)
        if not members:
            found = f"no host in the group {section.group} of {_shown(self.origin.inventory)}"
            wanted = f"a group with hosts: {', '.join(inventory.groups) or 'there is none'}"
            hint = nearest(section.group, inventory.groups)
            raise SpecError([Problem("inventory-group-empty", "hosts.group", found, wanted, hint)])
        config = os.path.join(self.path.absolute().parent, os.path.expanduser(ssh_config)) if ssh_config else None
        return entries_of(members, inventory.tool, section, config)

    def _running(self, source: str) -> Inventory | None:
        """The running inventory, if it counts. One that shardwright made from specs only repeats their hosts."""
        running = self.running
        if running is None:
            return None
        if not source or any(_same(source, other) for other in running.sources):
            return running
        if _generated(running):
            return None
        if not running.sources:
            return running
        found = f"{_shown(source)}, but {running.tool} runs with {', '.join(running.sources)}"
        hint = f"run {running.tool} with {_shown(source)}; or remove hosts.inventory to use the group of any inventory"
        raise SpecError([Problem("inventory-differs", "hosts.inventory", found, "the running inventory", hint)])

    def _stored(self, source: str, section: InventorySection) -> Inventory:
        if not source:
            hint = "add  inventory: PATH  beside group; only a run of pyinfra or Ansible has an inventory of its own"
            raise SpecError([Problem("inventory-missing", "hosts.inventory", "nothing", "an inventory", hint)])
        from shardwright.adapters.inventory_files import read_inventory

        return read_inventory(source, section, self.path.absolute().parent)


def takes_hosts_from(path: Path, inventory: str) -> bool:
    """Whether the spec at `path` takes its hosts from this running inventory. Neither checks the spec nor runs anything.

    Raises:
        SpecError: the file can't be read.
    """
    data = read_yaml(spec_text(path)).data
    hosts = data.get("hosts") if isinstance(data, dict) else None
    if not isinstance(hosts, dict) or "group" not in hosts:
        return False
    named = hosts.get("inventory")
    return not named or _same(source_of(str(named), path.absolute().parent), inventory)


def source_of(text: str, directory: Path) -> str:
    """The absolute path of an inventory. pyinfra's ``module:function`` and ``@connector`` stay as they are."""
    path = os.path.normpath(directory / os.path.expanduser(text))
    is_path = os.path.lexists(path) or not (text.startswith("@") or ":" in text)
    return path if is_path else text


def _generated(inventory: Inventory) -> bool:
    tool, hosts = inventory.tool, inventory.hosts
    return bool(hosts) and all(host.value(tool, "spec") and host.value(tool, "name") for host in hosts)


def _same(source: str, other: str) -> bool:
    if not os.path.isabs(source):
        return source.replace(":", ".") == other.replace(":", ".")
    return os.path.realpath(source) == os.path.realpath(other)


def _shown(source: str) -> str:
    return os.path.relpath(source) if os.path.isabs(source) else source or "the running inventory"
