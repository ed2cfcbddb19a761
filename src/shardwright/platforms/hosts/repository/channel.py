"""The repository as one host sees it, and the file that keeps the engine at the installed version. Pure."""

from __future__ import annotations

import base64
from dataclasses import replace

from shardwright.engines.repositories import COMPANIONS
from shardwright.model.signing_keys import SigningKeys
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, PackageSource
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model.repository import Channel, Repository

_SYSTEMS = {"rocky": "rocky", "almalinux": "alma", "amzn": "amzn", "fedora": "fedora"}
"""The names that Valkey gives to systems with dnf, by their ID. All others are ``el``."""


def repository_of(blueprint: Blueprint) -> Repository | None:
    """The repository of the engine; None if it comes from anywhere else."""
    source = blueprint.engine.source
    return source.repository if isinstance(source, PackageSource) else None


def channel_for(repository: Repository, state: HostState) -> Channel:
    """The repository for the host's package manager, without placeholders."""
    channel = repository.apt if state.family == "debian" else repository.dnf
    version, codename = state.release
    major = version.partition(".")[0]
    if state.family == "debian":
        system = state.os_id + version.replace(".", "")
    else:
        system = _SYSTEMS.get(state.os_id, "el") + major

    def filled(text: str) -> str:
        return text.replace("{codename}", codename).replace("{major}", major).replace("{system}", system)

    key = filled(channel.key) if isinstance(channel.key, str) else channel.key
    return replace(
        channel, url=filled(channel.url), key=key, suite=filled(channel.suite), component=filled(channel.component)
    )


def source_line(channel: Channel) -> str:
    """What follows the options in a line of sources.list; for dnf, the URL."""
    return " ".join(filter(None, (channel.url, channel.suite, channel.component)))


def shell_words(channel: Channel, keys: SigningKeys, family: str) -> tuple[str, str]:
    """The first arguments of the functions in `repository.sh`."""
    key = keys.packets if family == "debian" else base64.b64encode(keys.armored.encode()).decode()
    return source_line(channel), key


def companions(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """Packages that must have the server's version if the host has them."""
    return COMPANIONS[blueprint.engine.product] if state.family == "debian" else ()


def pin_paths(cluster: str) -> tuple[str, str]:
    """The path of the pin, for apt and for dnf."""
    return f"/etc/apt/preferences.d/shardwright-{cluster}.pref", f"/etc/yum.repos.d/shardwright-{cluster}.repo"


def pin(blueprint: Blueprint, state: HostState, channel: Channel, packages: tuple[str, ...], version: str) -> File:
    """The file that keeps the host's own upgrades from replacing these packages. It also records their origin."""
    head = (
        f"# Written by shardwright. Cluster: {blueprint.cluster}. To upgrade, change engine.version and deploy.\n"
        f"# Repository: {source_line(channel)}\n"
        f"# Key: {' '.join(sorted(channel.fingerprints))}\n"
    )
    for_apt, for_dnf = pin_paths(blueprint.cluster)
    if state.family == "debian":
        names = " ".join((*packages, *companions(blueprint, state)))
        text = f"Package: {names}\nPin: version {version}\nPin-Priority: 1001\n"
        return File(for_apt, head + text, "root", "root", "0644")
    # Of the packages with one name, dnf sees only those of the repository with the best priority.
    text = (
        f"[shardwright-{blueprint.cluster}]\n"
        f"name=Engine of the cluster {blueprint.cluster}\n"
        f"baseurl={channel.url}\n"
        f"includepkgs={','.join(f'{name}-{version}' for name in packages)}\n"
        "priority=1\nmodule_hotfixes=1\nskip_if_unavailable=1\ngpgcheck=1\n"
        "# Without this line, dnf refuses to install anything on a host that has imported no key yet.\n"
        "gpgkey=file:///dev/null\n"
    )
    return File(for_dnf, head + text, "root", "root", "0644")
