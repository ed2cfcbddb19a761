"""What the tests of `reboot` read on lab hosts, past ssh and without the code under test."""

from __future__ import annotations

from collections.abc import Iterable

from tests.kit.lab import LabHost
from tests.kit.projects.environments import client

COUNT = "echo ran >>/root/patched"
"""A command that `patches` counts."""


def boot_ids(hosts: Iterable[LabHost]) -> dict[str, str]:
    """The boot ID of each host."""
    return {host.name: host.exec("cat /proc/sys/kernel/random/boot_id").stdout for host in hosts}


def rebooted(hosts: Iterable[LabHost], earlier: dict[str, str]) -> set[str]:
    """The hosts that have booted since `boot_ids` returned `earlier`."""
    return {name for name, boot in boot_ids(hosts).items() if boot != earlier[name]}


def patches(hosts: Iterable[LabHost]) -> dict[str, int]:
    """How often `COUNT` has run on each host."""
    return {host.name: host.exec("cat /root/patched 2>/dev/null; true").stdout.count("ran") for host in hosts}


def primaries(hosts: Iterable[LabHost]) -> list[LabHost]:
    """The hosts whose server is a primary."""
    return [host for host in hosts if client(host.address, 6379).role()[0] == "master"]
