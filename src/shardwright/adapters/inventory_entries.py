"""`entries_of`: completes the hosts of an inventory with their logins and addresses.

A host without `shardwright_address` gets the address that ssh connects to. That takes the ssh configuration and DNS.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from shardwright.adapters import dns, ssh_config
from shardwright.errors import Problem, SpecError
from shardwright.spec.inventory import LOCAL, InventoryHost, Tool, entry_of, in_order, is_ip, number, path_of, truth
from shardwright.spec.model import Ssh

_FLAGS = {"-F": "config", "-J": "jump", "-i": "key", "-l": "user", "-p": "port"}
_OPTIONS = {
    "identityfile": "key",
    "port": "port",
    "proxyjump": "jump",
    "stricthostkeychecking": "strict_host_key",
    "user": "user",
    "userknownhostsfile": "known_hosts",
}
_CONVERSIONS: dict[str, Callable[[Any], Any]] = {
    "port": number,
    "sudo": truth,
    "strict_host_key": truth,
    "user": str,
    "jump": str,
    **dict.fromkeys(("key", "known_hosts", "config"), path_of),
}
"""For each field of `ssh`, what makes its value from the inventory's."""


def entries_of(
    hosts: Sequence[InventoryHost],
    tool: Tool,
    config: str | None,
    configured: Mapping[str, Any],
    stated: Collection[str],
) -> list[dict[str, Any]]:
    """The hosts as entries of a list of `hosts`, sorted by name, so that their order in the inventory has no effect.

    `config` is the ssh configuration of hosts that name none; None: that of the user. `configured` is `Inventory.login`.
    It counts where neither a host's variables nor the fields that are `stated` in the spec's `ssh` say otherwise.

    Raises:
        SpecError: names every host that ssh does not reach, or that has no single address.
    """
    problems = [problem for host in hosts for problem in _other_connection(host, tool)]
    if problems:
        raise SpecError(problems)
    entries = []
    for host in hosts:
        defaults = _fields({name: value for name, value in configured.items() if host.value(tool, name) is None}.get)
        login = {name: value for name, value in defaults.items() if name not in stated} | _login(host, tool)
        entries.append(entry_of(host, tool) | {"ssh": login})
    _add_addresses([entry for entry in entries if "address" not in entry], config)
    return sorted(entries, key=lambda entry: in_order(entry["name"]))


def addresses_of(hosts: Sequence[InventoryHost], tool: Tool, config: str | None) -> list[str]:
    """All IP addresses that these hosts are known by, sorted. For `config`, see `entries_of`.

    Raises:
        SpecError: names every host that has no address.
    """
    names = [(host, name) for host in hosts for name in _known_by(host, tool, config)]
    answers = dns.look_up(name for _, name in names if not is_ip(name))
    addresses: set[str] = set()
    problems = []
    for host, name in names:
        answer = answers.get(name, [name])
        if isinstance(answer, list):
            addresses.update(answer)
            continue
        found, hint = f"{name} has no address: {answer}", f"set shardwright_address of {host.name} in the inventory"
        problems.append(Problem("inventory-address", "", found, f"the IP address of {host.name}", hint))
    if problems:
        raise SpecError(problems)
    return sorted(addresses, key=in_order)


def _known_by(host: InventoryHost, tool: Tool, config: str | None) -> list[str]:
    """The host's addresses in the inventory; without any, the name that ssh connects to."""
    given = [str(value) for name in ("address", "announce") if (value := host.value(tool, name))]
    return given or [_host_name(host.target(tool), _login(host, tool).get("config", config))]


def _other_connection(host: InventoryHost, tool: Tool) -> Iterator[Problem]:
    connection = str(host.value(tool, "connection") or "ssh").rpartition(".")[2]
    if host.name.startswith("@") and not host.value(tool, "target"):
        connection = host.name[1:].partition("/")[0]
    if connection not in ("ssh", "local", "smart", "paramiko", "paramiko_ssh", "libssh"):
        found, hint = f"the connection {connection}", "move the host to another group"
        yield Problem("inventory-connection", f"hosts[{host.name}]", found, "ssh, or this machine", hint)


def _login(host: InventoryHost, tool: Tool) -> dict[str, Any]:
    """The fields of `ssh` that the inventory sets for a host."""
    return _fields(lambda name: host.value(tool, name))


def _fields(value_of: Callable[[str], Any]) -> dict[str, Any]:
    """The fields of `ssh`, from the values of the fields of `VARIABLES`."""
    arguments = map(value_of, ("extra_args", "common_args", "args"))
    login: dict[str, Any] = {}
    for text in filter(None, arguments):
        login |= _ssh_arguments(str(text))
    for name in ("user", "port", "key", "known_hosts", "config", "strict_host_key", "sudo"):
        if (value := value_of(name)) is not None:
            login[name] = value
    if login.get("strict_host_key") in ("accept-new", "ask"):
        login["strict_host_key"] = login["strict_host_key"] == "ask"
    return {name: _CONVERSIONS[name](value) for name, value in login.items()}


def _ssh_arguments(text: str) -> dict[str, str]:
    """The fields of `ssh` in a command line of ssh. As in ssh, the first value of an option counts."""
    try:
        words = iter(shlex.split(text))
    except ValueError:
        return {}
    fields: dict[str, str] = {}
    for word in words:
        flag = word[:2]
        if flag != "-o" and flag not in _FLAGS:
            continue
        value = word[2:] or next(words, "")
        name = _FLAGS.get(flag)
        if flag == "-o":
            option, _, value = value.replace("=", " ", 1).partition(" ")
            name = _OPTIONS.get(option.lower())
        if name:
            fields.setdefault(name, value.strip().strip('"'))
    return fields


def _add_addresses(entries: Sequence[dict[str, Any]], config: str | None) -> None:
    names = [_host_name(entry["connect"], entry["ssh"].get("config", config)) for entry in entries]
    addresses = dns.look_up(name for name in names if not is_ip(name))
    problems = []
    for entry, name in zip(entries, names, strict=True):
        answer = addresses.get(name, [name])
        if isinstance(answer, list) and len(answer) == 1:
            entry["address"] = answer[0]
            continue
        reason = f"has the addresses {', '.join(answer)}" if isinstance(answer, list) else f"has no address: {answer}"
        found = f"ssh connects to {name}, which {reason}"
        hint = f"set shardwright_address of {entry['name']} in the inventory"
        wanted = "one IP address, which the servers announce to each other"
        problems.append(Problem("inventory-address", f"hosts[{entry['name']}]", found, wanted, hint))
    if problems:
        raise SpecError(problems)


def _host_name(target: str, config: str | None) -> str:
    """The HostName that ssh uses for `target`. If the configuration can't be read, the login will say so."""
    if target == LOCAL:
        return "127.0.0.1"
    try:
        return ssh_config.resolve(target, Ssh(config=config), _parsed).hostname
    except OSError, ValueError:
        return target


def _parsed(file: str, name: str) -> ssh_config.Options:
    from shardwright.adapters.ssh_login import parsed_config  # slow to import, and only needed without the ssh program

    return parsed_config(file, name)
