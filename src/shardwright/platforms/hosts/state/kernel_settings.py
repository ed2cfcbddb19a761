"""Compares the kernel settings of a host with its blueprint, and finds those that a deploy can't change. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.platforms.hosts.blueprint.model import Blueprint, KernelSetting
from shardwright.platforms.hosts.state.model import HostState

USER_NAMESPACES = "/proc/sys/user/max_user_namespaces"


def allows_user_namespaces(state: HostState) -> bool:
    """Whether a unit can have a user namespace, now and after the next boot."""
    limits = [value for path, value, _ in state.boot if path == USER_NAMESPACES]
    limits += [setting.value for path, setting in state.kernel if path == USER_NAMESPACES]
    return "0" not in limits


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
    for setting in blueprint.kernel:
        now = dict(state.kernel).get(setting.path)
        if now is None:
            yield "kernel-setting-missing", f"{setting.name}: this kernel has no {setting.path}; wanted {setting.value}"
        elif is_unchangeable(setting, state):
            command = f"echo {setting.value} > {setting.path}"
            text = f"{setting.name} is {now.value}, wanted {setting.value}, and can't be set from here; "
            yield "kernel-setting-refused", f"{text}run on the machine itself, as root: {command}"
