"""Which patch of its engine a host should get although `cluster.yml` is satisfied, and the changes that install it. Pure.

A patch stays within the installed series and within `engine.version`. So it can be undone, and hosts with and without it
can be members side by side. `members.settings.optional_roll` says in which run it is installed.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from shardwright.engines import Version, VersionRange, engine_of
from shardwright.engines.advisories import fixed_patch
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource, PackageSource
from shardwright.platforms.hosts.changes.actions import InstallPackages
from shardwright.platforms.hosts.changes.plan import (
    Change,
    Stage,
    engine_changes,
    engine_fits,
    keeps_bundle,
    packages_for,
)
from shardwright.platforms.hosts.repository.changes import upstream
from shardwright.platforms.hosts.state.model import HostState


@dataclass(frozen=True, slots=True)
class Updates:
    """What apt or dnf says of the engine's package. See `patches.sh`."""

    coming: str = ""
    security: str = ""
    stale: str = ""


@dataclass(frozen=True, slots=True)
class Patch:
    """A patch for one host.

    Attributes:
        name: in words.
        versions: a value of `engine.version` that asks for it; empty for a distribution's package.
        package_version: that of a distribution's package; empty if the package manager keeps it back.
    """

    name: str
    versions: str = ""
    package_version: str = ""


def patchable_range(blueprint: Blueprint, state: HostState, lowest: Version | None = None) -> str:
    """The versions to which the host's packages may move, from `lowest` on; empty if they stay as they are."""
    engine, wanted = blueprint.engine, VersionRange.parse(blueprint.engine.versions)
    # Without a system user, the servers only borrow a program of somebody's own machine.
    manages_packages = state.uid == 0 and blueprint.user is not None and state.family in ("debian", "redhat")
    if not isinstance(engine.source, PackageSource) or not manages_packages or wanted.is_exact:
        return ""
    installed = state.installed_version(engine.product)
    has_packages = all(name in dict(state.packages) for name in packages_for(engine.source, state))
    if installed is None or not has_packages or not engine_fits(blueprint, state):
        return ""
    end = Version(installed.major, installed.minor + 1)
    if wanted.high is not None and wanted.high < end:
        end = wanted.high
    return f">={replace(lowest or installed, candidate=None)},<{replace(end, candidate=None)}"


def known_patch(blueprint: Blueprint, state: HostState) -> Patch | None:
    """The patch of the bundled engine or of `engine.repository`. No host must be asked for these."""
    source, title = blueprint.engine.source, engine_of(blueprint.engine.product).title
    if isinstance(source, BundleSource) and keeps_bundle(blueprint, state):
        return Patch(f"the new build of the bundled {title} {source.version}", source.version)
    if not isinstance(source, PackageSource) or source.repository is None or not patchable_range(blueprint, state):
        return None
    if (fix := _fix(blueprint, state, VersionRange.parse(blueprint.engine.versions))) is None:
        return None
    return Patch(f"the security fixes of {title} {fix}", patchable_range(blueprint, state, fix))


def distribution_patch(blueprint: Blueprint, state: HostState, updates: Updates) -> Patch | None:
    """The patch among a distribution's updates. Not all mark their security updates, so our table counts, too."""
    has_known_fix = False
    if (coming := upstream(updates.coming)) is not None:
        has_known_fix = _fix(blueprint, state, VersionRange.parse(f"<={replace(coming, candidate=None)}")) is not None
    if not updates.security and not has_known_fix:
        return None
    packages = engine_packages(blueprint, state)
    name = f"the security update {packages[0]} {(updates.coming or updates.security).removeprefix('0:')}"
    is_held = any(package in state.held for package in packages)
    return Patch(name, package_version="" if is_held else updates.coming)


def engine_packages(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """The names of the engine's packages, that of the server first; empty if it has another source."""
    source = blueprint.engine.source
    return packages_for(source, state) if isinstance(source, PackageSource) else ()


def asking_for(patch: Patch, blueprint: Blueprint) -> Blueprint:
    """The blueprint of a `cluster.yml` that asks for this patch."""
    return replace(blueprint, engine=replace(blueprint.engine, versions=patch.versions))


def patch_changes(patch: Patch, blueprint: Blueprint, state: HostState) -> tuple[Change, ...]:
    """The changes that install a patch, and move our pin. With `engine.repository`, the state must have its offer."""
    if patch.versions:
        return tuple(engine_changes(asking_for(patch, blueprint), state))
    source, packages = blueprint.engine.source, engine_packages(blueprint, state)
    assert isinstance(source, PackageSource)
    versions, planned = patchable_range(blueprint, state), (patch.package_version, "")
    action = InstallPackages(packages, source.suite, versions, planned=planned)
    return (Change(Stage.ENGINE, f"install {patch.name}", action),)


def _fix(blueprint: Blueprint, state: HostState, wanted: VersionRange) -> Version | None:
    installed = state.installed_version(blueprint.engine.product)
    assert installed is not None
    has_bus = any(server.endpoint.bus_port for server in blueprint.servers)
    return fixed_patch(blueprint.engine.product, installed, wanted, cluster=has_bus)
