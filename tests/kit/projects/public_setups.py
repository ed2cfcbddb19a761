"""The specs of `tests/cases/public`. Their addresses are placeholders."""

from __future__ import annotations

from collections.abc import Sequence

from tests.kit.lab import LabHost
from tests.kit.projects.environments import ROOT

DIRECTORY = ROOT / "tests/cases/public"
NAMES = sorted(file.stem for file in DIRECTORY.glob("*.yml"))
_NETWORK = "192.0.2."


def host_count(name: str) -> int:
    return (DIRECTORY / f"{name}.yml").read_text().count(_NETWORK)


def on_lab_hosts(name: str, hosts: Sequence[LabHost]) -> str:
    """The spec, with the addresses and the login of these hosts."""
    text = (DIRECTORY / f"{name}.yml").read_text()
    for number, host in enumerate(hosts, 1):
        text = text.replace(f"{_NETWORK}{number}", host.address)
    assert _NETWORK not in text
    return f"{text}ssh: {{user: {hosts[0].ssh_user}, key: {hosts[0].ssh_key}, known_hosts: {hosts[0].known_hosts}}}\n"
