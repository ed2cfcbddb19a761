"""Compares the kernel settings of a host with its blueprint, and finds those that a deploy can't change. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.platforms.hosts.blueprint.model import Blueprint, KernelSetting
from shardwright.platforms.hosts.state.model import HostState

USER_NAMESPACES = "/proc/sys/user/max_user_namespaces"
HUGE_PAGES = "/sys/kernel/mm/transparent_hugepage/enabled"
_LATE_ADDRESS = "a server does not listen on an optional address of bind that appears after its start"
_RISKS = {
    "vm.overcommit_memory": "saves and full syncs to replicas can fail when memory is short",
    "vm.swappiness": "data that is swapped out stalls clients",
    "net.core.somaxconn": "connections can be dropped when many clients connect at once",
    "net.ipv4.ip_nonlocal_bind": _LATE_ADDRESS,
    "net.ipv6.ip_nonlocal_bind": _LATE_ADDRESS,
}


def allows_user_namespaces(state: HostState) -> bool:
    """Whether a unit can have a user namespace, now and after the next boot."""
    limits = [value for path, value, _ in state.boot if path == USER_NAMESPACES]
    limits += [setting.value for path, setting in state.kernel if path == USER_NAMESPACES]
    return "0" not in limits


def forbids_huge_pages(state: HostState) -> bool:
    """Whether the host's owner has turned them off altogether. That suits the servers as well as our value."""
    return any(path == HUGE_PAGES and setting.value == "never" for path, setting in state.kernel)


def _overrides(blueprint: Blueprint, state: HostState) -> dict[KernelSetting, tuple[str, str]]:
    """The settings to which the host's own files give another value, with that value and its file."""
    overrides = {}
    for setting in blueprint.kernel:
        for path, value, file in state.boot:
            if path == setting.path and not meets(setting, value):
                overrides[setting] = value, file
    return overrides


def own_settings(blueprint: Blueprint, state: HostState) -> list[KernelSetting]:
    """The settings that a deploy keeps at its value. Other programs on the host may depend on the rest."""
    overrides = _overrides(blueprint, state)
    return [setting for setting in blueprint.kernel if setting not in overrides]


def meets(setting: KernelSetting, value: str) -> bool:
    """Whether the host's value satisfies the setting."""
    if setting.at_least and value.isdigit() and setting.value.isdigit():
        return int(value) >= int(setting.value)
    return value == " ".join(setting.value.split())


def is_unchangeable(setting: KernelSetting, state: HostState) -> bool:
    """Whether the host has the setting with another value, and does not let us change it."""
    now = dict(state.kernel).get(setting.path)
    return now is not None and not now.writable and not meets(setting, now.value)


def kernel_warnings(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, str]]:
    """(code, text) of each setting that differs and that we can't change, for example in a container."""
    for setting, (value, file) in _overrides(blueprint, state).items():
        if setting.name == "vm.swappiness" and value == "0":  # it swaps even less
            continue
        text = f"{file} sets {setting.name} to {value}, and a deploy leaves that to you; "
        text += f"without {setting.value}, {_RISKS[setting.name]}"
        now = dict(state.kernel).get(setting.path)
        if now is not None and now.value != value:
            text += f". It is {now.value} now; to apply your value: sysctl -p {file}"
        yield "kernel-setting-kept", text
    for setting in own_settings(blueprint, state):
        now = dict(state.kernel).get(setting.path)
        if now is None:
            yield "kernel-setting-missing", f"{setting.name}: this kernel has no {setting.path}; wanted {setting.value}"
        elif is_unchangeable(setting, state):
            command = f"echo {setting.value} > {setting.path}"
            text = f"{setting.name} is {now.value}, wanted {setting.value}, and can't be set from here; "
            yield "kernel-setting-refused", f"{text}run on the machine itself, as root: {command}"
