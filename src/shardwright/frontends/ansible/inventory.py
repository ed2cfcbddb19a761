"""Ansible's hosts, made from cluster.yml, with the variables that Ansible needs to connect. Imports no Ansible.

Host keys are checked strictly unless the spec says otherwise. Connections detect a dead peer within seconds; ssh alone
would wait for minutes.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from shardwright.app import environment
from shardwright.errors import unchanged
from shardwright.spec.model import HostSpec
from shardwright.spec.values.jump_host import jump_of, strictness, through

GROUP = "shardwright"
_OPTIONS = {"ConnectTimeout": "10", "ServerAliveInterval": "5", "ServerAliveCountMax": "4"}


@dataclass(frozen=True, slots=True)
class InventoryHost:
    """A host with its groups and variables."""

    name: str
    groups: tuple[str, ...]
    variables: dict[str, Any]


def hosts(spec: str) -> tuple[InventoryHost, ...]:
    """The hosts of a cluster.yml. All are in `GROUP`; hosts with a zone or rack are also in ``zone_<name>``,
    ``rack_<name>``.

    Raises:
        SpecError: the file has problems; the error lists all of them.
    """
    path = Path(spec).resolve()
    with unchanged():
        found = environment.read(path, passwords=False).spec.hosts
    return tuple(InventoryHost(host.name, tuple(_groups(host)), _variables(path, host)) for host in found)


def _groups(host: HostSpec) -> Iterator[str]:
    yield GROUP
    for kind, name in (("zone", host.zone), ("rack", host.rack)):
        if name:
            yield f"{kind}_{''.join(c if c.isascii() and c.isalnum() else '_' for c in name)}"


def _variables(path: Path, host: HostSpec) -> dict[str, Any]:
    ours = {"shardwright_spec": str(path), "shardwright_host": host.name}
    if host.connect == "@local":
        return ours | {"ansible_connection": "local", "ansible_become": host.ssh.sudo}
    ssh = host.ssh
    found = ours | {
        "ansible_host": host.connect or host.address,
        "ansible_port": ssh.port,
        "ansible_become": ssh.sudo,
        "ansible_ssh_common_args": _ssh_options(host),
        "ansible_ssh_private_key_file": ssh.key,
        "ansible_user": ssh.user,
    }
    return {name: value for name, value in found.items() if value is not None}


def _ssh_options(host: HostSpec) -> str:
    ssh = host.ssh
    options = {"StrictHostKeyChecking": strictness(host)} | _OPTIONS
    if ssh.known_hosts:
        options["UserKnownHostsFile"] = ssh.known_hosts
    words = [f"-o {shlex.quote(f'{name}={value}')}" for name, value in options.items()]
    if ssh.config:
        words.append(f"-F {shlex.quote(ssh.config)}")
    if ssh.jump and not jump_of(host):
        words.append("-o ProxyJump=none")
    elif ssh.jump:
        command = shlex.join(through(host, "[%h]:%p"))
        words.append(f"-o {shlex.quote(f'ProxyCommand={command}')}")
    return " ".join(words)
