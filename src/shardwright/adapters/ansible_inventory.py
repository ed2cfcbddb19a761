"""Reads hosts from an Ansible inventory, for `hosts: {inventory: PATH}` and `shardwright init --from-ansible`.

It runs Ansible's own programs, because only Ansible knows its plugins, groups, ranges, templates and vaults. The output
is untrusted. The hosts that are made from it are checked like those in a file.
"""

from __future__ import annotations

import base64
import json
import os
import re
import shlex
import shutil
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from shardwright.adapters import ansible_config, inventory_program
from shardwright.errors import ApplyError, Problem, SpecError, choices
from shardwright.spec.inventory import VARIABLES, Inventory, InventoryHost, Tool, is_ip, variable_names
from shardwright.spec.writing.scaffold import FoundHost

TOOL = Tool.ANSIBLE
_SETTINGS = {
    "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "true",  # else the hosts of a broken source are silently missing
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "true",
    "ANSIBLE_INVENTORY_EXPORT": "false",
    "ANSIBLE_LOG_PATH": os.devnull,
    "ANSIBLE_LOAD_CALLBACK_PLUGINS": "false",
    "ANSIBLE_NO_LOG": "false",
    "ANSIBLE_VERBOSITY": "0",
    "ANSIBLE_FORCE_COLOR": "false",
}
_TEMPLATE = (
    "{% for host in groups[shardwright_group] %}{% for name in shardwright_names if name in hostvars[host] %}"
    " value={{ [host, name, hostvars[host][name] | default(none)] | to_json(vault_to_text=true) | b64encode }}"
    "{% endfor %}{% endfor %}"
)


def list_hosts(source: str, group: str) -> Inventory:
    """Return all hosts of an inventory. Templates and vault values are resolved for the hosts of `group`.

    Args:
        source: file, directory, or anything else that `ansible-inventory -i` accepts.
        group: name of a group.

    Raises:
        ApplyError: ``ansible-missing`` or ``ansible-inventory-failed``.
    """
    try:
        listed = json.loads(_output("ansible-inventory", source, ["-i", source, "--list"]))
    except ValueError:
        raise _failed(source, "its output is not JSON") from None
    groups: dict[str, list[str]] = defaultdict(list)
    for name in sorted(listed, key=lambda name: name != "all"):
        for host in dict.fromkeys(_members(listed, name)):
            groups[host].append(name)
    if not groups:
        raise _failed(source, "it is empty")
    hostvars, known = listed.get("_meta", {}).get("hostvars", {}), variable_names(TOOL)
    variables = {host: {k: v for k, v in hostvars.get(host, {}).items() if k in known} for host in groups}
    unresolved = [
        (host, name)
        for host in dict.fromkeys(_members(listed, group))
        for name, value in variables[host].items()
        if _needs_ansible(value)
    ]
    resolved = _resolved(source, group, unresolved) if unresolved else {}
    hosts = (
        InventoryHost(host, tuple(groups[host]), {k: resolved.get((host, k), _plain(v)) for k, v in values.items()})
        for host, values in variables.items()
    )
    return Inventory(TOOL, tuple(hosts), (source,), _configured_login(source))


def _configured_login(source: str) -> dict[str, Any]:
    if not ansible_config.is_configured():
        return {}
    try:
        dump = json.loads(_output("ansible-config", source, ansible_config.DUMP))
        return ansible_config.login_of(ansible_config.settings_in(dump))
    except ValueError, KeyError, TypeError, AttributeError:
        raise _failed(source, "ansible-config gave no list of settings") from None


def _needs_ansible(value: Any) -> bool:
    if isinstance(value, dict):
        return "__ansible_vault" in value
    if isinstance(value, list):
        return any(_needs_ansible(item) for item in value)
    return isinstance(value, str) and ("{{" in value or "{%" in value)


def _resolved(source: str, group: str, wanted: Sequence[tuple[str, str]]) -> dict[tuple[str, str], Any]:
    """The values of (host, variable). ansible-inventory leaves templates as they are; `debug` connects to no host."""
    extra = {"shardwright_group": group, "shardwright_names": sorted({name for _, name in wanted})}
    arguments = ["-i", source, "localhost", "-m", "ansible.builtin.debug", "-a", json.dumps({"msg": _TEMPLATE})]
    output = _output("ansible", source, [*arguments, "-e", json.dumps(extra)])
    rows = (json.loads(base64.b64decode(text)) for text in re.findall(r" value=([A-Za-z0-9+/=]+)", output))
    values = {(host, name): value for host, name, value in rows}
    for host, name in wanted:
        value = values.get((host, name))
        if value is not None and not _needs_ansible(value):
            continue
        if name not in VARIABLES[TOOL]["sudo_password"]:
            error = _failed(source, f"{name} of {host} uses a variable or fact that the inventory does not have")
            written = f"write the value of {name} into the inventory"
            raise error.amended(
                hint=choices(written, "set fact_caching in ansible.cfg, and let a play gather the facts")
            )
        values[host, name] = None  # a playbook may supply it, and most commands don't need it
    return values


def _output(program: str, source: str, arguments: Sequence[str]) -> str:
    beside = Path(sys.executable).with_name(program)
    path = str(beside) if beside.exists() else shutil.which(program)
    if path is None:
        hint = "install ansible-core, or list the hosts: shardwright init NAME --host NAME=ADDRESS@ZONE"
        raise ApplyError("ansible-missing", f"{program} is not installed, so {source} can't be read", hint=hint)
    try:
        done = inventory_program.run([path, *arguments], _SETTINGS)
    except TimeoutError as error:
        raise _failed(source, str(error)) from None
    if done.returncode == 0:
        return done.stdout
    if re.search(r"(?i)vault secret|decryption failed|vault password", done.stderr + done.stdout):
        raise _failed(source, "its vault can't be opened; set ANSIBLE_VAULT_PASSWORD_FILE")
    raise _failed(source, f"{program} ended with exit code {done.returncode}")


def _failed(source: str, reason: str) -> ApplyError:
    hint = f"to see the error: ansible-inventory -i {shlex.quote(source)} --list"
    return ApplyError("ansible-inventory-failed", f"Ansible gave no list of hosts for {source} ({reason})", hint=hint)


def _members(listed: Mapping[str, Any], group: str) -> Iterator[str]:
    entry = listed.get(group)
    if isinstance(entry, dict):
        yield from map(_plain, entry.get("hosts", []))
        for child in entry.get("children", []):
            yield from _members(listed, _plain(child))


def _plain(value: Any) -> Any:
    """Unwrap a value: Ansible wraps text that must not be templated."""
    if isinstance(value, list):
        return [_plain(item) for item in value]
    return value.get("__ansible_unsafe", value) if isinstance(value, dict) else value


def read_inventory(inventory: str, group: str = "all") -> tuple[FoundHost, ...]:
    """Return the hosts of a group and its child groups for a new spec, in the inventory's order.

    Raises:
        ApplyError: see `list_hosts`.
        SpecError: ``ansible-group-unknown``; or ``ansible-address-missing``, which names every host without an address.
    """
    listed = list_hosts(inventory, group)
    members = listed.members(group)
    if not members:
        known = ", ".join(listed.groups)
        problem = Problem("ansible-group-unknown", "", f"no host in {group!r}", f"a group with hosts: {known}")
        raise SpecError([problem], file=inventory)
    if problems := [_missing_address(host) for host in members if not _address(host)]:
        raise SpecError(problems, file=inventory)
    return tuple(_found(host, listed.login) for host in members)


def _address(host: InventoryHost) -> str:
    if given := host.value(TOOL, "address"):
        return str(given)
    candidates = (host.value(TOOL, "target"), host.name)
    return next((str(text) for text in candidates if is_ip(str(text))), "")


def _missing_address(host: InventoryHost) -> Problem:
    name, target = host.name, host.value(TOOL, "target")
    found = f"{name}: ansible_host is {target}" if target else f"{name}: no ansible_host"
    hint = f"set shardwright_address of {name} in the inventory, to an IP address or a DNS name"
    return Problem("ansible-address-missing", name, found, "the IP address of the host", hint)


def _found(host: InventoryHost, configured: Mapping[str, Any]) -> FoundHost:
    target, address = str(host.value(TOOL, "target") or host.name), _address(host)
    by_group = (group.removeprefix("zone_") for group in host.groups if group.startswith("zone_"))
    zone = str(host.value(TOOL, "zone") or next(by_group, ""))
    announce = str(host.value(TOOL, "announce") or "")
    connect = target if target != (announce or address) else ""
    login = {name: str(configured[name]) for name in ("user", "port", "key") if name in configured}
    return FoundHost(host.name.lower(), address, zone, connect, login | host.login_texts(TOOL), announce)
