"""Which version of the engine a host gets from its package manager, or why it gets none and what would work. Pure.

The package manager decides. What is known of the distribution (`engines.systems`) only serves the hints, and a plan
for which the package manager gave no answer.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.engines import Version, VersionRange, engine_of, identify_binary
from shardwright.engines.advisories import advisable, lacks_fixes
from shardwright.engines.repositories import is_doubtful, oldest_series
from shardwright.engines.systems import Release, releases_of
from shardwright.errors import ObservationError, PlanError, SpecError, about
from shardwright.platforms.hosts.blueprint.model import EngineInstall, PackageSource
from shardwright.platforms.hosts.state.model import HostState

OTHER_SOURCE = "another source of the engine:  shardwright explain engines"
"""The last resort of a hint. It does not name the bundled engine, which may lack security fixes."""
_COMMANDS = {
    "debian": ("apt", "apt-cache policy", "apt-get remove"),
    "redhat": ("dnf", "dnf repoquery", "dnf remove"),
    "alpine": ("apk", "apk policy", "apk del"),
}
"""By family: the package manager, and its commands that list the versions of a package and remove it."""
SHOWN = 4
"""How many of the offered versions a message lists."""


def coming_version(state: HostState) -> Version | None:
    """The version of the engine that the package manager would install; None if it was not asked, or has none."""
    return _version(state.coming)


def install_text(engine: EngineInstall, packages: tuple[str, ...], state: HostState) -> str:
    """The installation of the engine's packages, as a line of a plan."""
    assert isinstance(engine.source, PackageSource)
    suite = engine.source.suite if state.family == "debian" else None
    text = f"install {' '.join(packages)}" + (f" from {suite}" if suite else "")
    if version := coming_version(state):
        stream = f", with the module stream {state.offers.stream}" if state.offers.stream else ""
        text += f" ({engine_of(engine.product).title} {version}{stream})"
    elif state.offers.obstacle == "busy":
        expected = "".join(f"; expected: {_described(release)}" for release in _fitting(engine, state)[-1:])
        text += f" (version unknown: {_manager(state)} is busy or slow{expected})"
    if state.upgrades:
        text += ", which upgrades " + ", ".join(f"{name} {old} to {new}" for name, old, new in state.upgrades)
    return text


def offer_refusals(who: str, engine: EngineInstall, packages: tuple[str, ...], state: HostState) -> Iterator[PlanError]:
    """Errors if the package manager would not install the wanted engine.

    Without this check, it would fail only after other hosts have the new engine.
    """
    obstacle = state.offers.obstacle
    if kept_back := [
        *_kept_back_by_apt(who, engine, packages, state),
        *_kept_back_by_dnf(who, engine, packages, state),
    ]:
        yield from kept_back
    elif obstacle == "manager":
        yield _no_manager(who, engine, state)
    elif obstacle == "conflict":
        text = about(who, f"dnf can't install {_wanted(engine)}: {state.offers.error}")
        yield PlanError("dnf-failed", text, hint=f"see there: dnf install {packages[0]}; or {OTHER_SOURCE}")
    elif obstacle in ("suite", "version"):
        yield _not_offered(who, engine, packages[0], state)


def package_downgrades(
    who: str, engine: EngineInstall, packages: tuple[str, ...], state: HostState
) -> Iterator[PlanError]:
    """An error if the installed package is newer than the one that would replace it. apt refuses that, dnf does not."""
    coming = coming_version(state)
    try:
        product, installed = identify_binary(state.engine)
    except ObservationError, SpecError:
        return
    if coming and product == engine.product and coming < installed and packages[0] in dict(state.packages):
        _, _, remove = _COMMANDS[state.family]
        yield PlanError(
            "downgrades",
            about(
                who,
                f"{packages[0]} {installed} is installed, wanted {_wanted(engine)}: {coming} may not read its files",
            ),
            hint=f'write ">={installed}" into engine.version; or, if nothing there needs it: {remove} {" ".join(packages)}',
        )


def _kept_back_by_apt(
    who: str, engine: EngineInstall, packages: tuple[str, ...], state: HostState
) -> Iterator[PlanError]:
    wanted = f"{engine.product} {engine.versions}"
    if held := " ".join(name for name in packages if name in state.held):
        text = about(who, f"apt is told to hold {held} ({state.engine or 'not installed'}), wanted {wanted}")
        yield PlanError("package-held", text, hint=f"apt-mark unhold {held}; deploy; then hold it again, if you want")
    if state.pinned:
        text = about(who, f"a pin forbids apt to install {', '.join(state.pinned)}, wanted {wanted}")
        hint = f"see apt-cache policy {packages[0]}, and remove the pin from /etc/apt/preferences.d"
        yield PlanError("package-pinned", text, hint=hint)


def _kept_back_by_dnf(
    who: str, engine: EngineInstall, packages: tuple[str, ...], state: HostState
) -> Iterator[PlanError]:
    name, obstacle = packages[0], state.offers.obstacle
    what = f"dnf from installing {name} {_offered(state)}, wanted {_wanted(engine)}"
    if obstacle == "lock":
        hint = f"dnf versionlock delete {name}; deploy; then lock it again, if you want"
        yield PlanError("package-held", about(who, f"a version lock keeps {what}"), hint=hint)
    elif obstacle == "exclude":
        hint = f"remove {name} from exclude or excludepkgs in /etc/dnf/dnf.conf and /etc/yum.repos.d"
        yield PlanError("package-pinned", about(who, f"an exclude keeps {what}"), hint=hint)
    elif obstacle == "stream":
        text = about(who, f"the module {name} is disabled or has another stream enabled, which keeps {what}")
        yield PlanError("package-pinned", text, hint=f"dnf -y module reset {name}; then deploy")


def _no_manager(who: str, engine: EngineInstall, state: HostState) -> PlanError:
    found = f"has {state.engine}" if state.engine else f"has no {engine.server}"
    return PlanError(
        "os-unsupported",
        about(who, f"{state.os_name} {found}, wanted {_wanted(engine)}; it has no dnf to ask for a version"),
        hint=f"install dnf on the host; or {OTHER_SOURCE}",
    )


def _not_offered(who: str, engine: EngineInstall, package: str, state: HostState) -> PlanError:
    assert isinstance(engine.source, PackageSource)
    manager, error, suite = _manager(state), state.offers.error.strip(), engine.source.suite
    if error and not state.offers.versions:
        text = about(who, f"{manager} has no package {package}, and can't read a repository: {error}")
        if manager == "apt":
            return PlanError("apt-failed", text, hint=f"repair /etc/apt/sources.list there; or {OTHER_SOURCE}")
        return PlanError("dnf-failed", text, hint=f"repair /etc/yum.repos.d there; or {OTHER_SOURCE}")
    failure = f"; a repository failed: {error}" if error else ""
    if state.offers.obstacle == "suite":
        hint = "add its line to /etc/apt/sources.list, or take engine.suite out of cluster.yml"
        return PlanError("suite-missing", about(who, f"no source of apt offers the suite {suite}{failure}"), hint=hint)
    found = f"offers {package} {_offered(state)}" if state.offers.versions else f"has no package {package}"
    wanted = _wanted(engine) + (f" of the suite {suite}" if suite and manager == "apt" else "")
    _, see, _ = _COMMANDS[state.family]
    return PlanError(
        "engine-not-offered",
        about(who, f"on {state.os_name or state.os_id}, {manager} {found}; wanted {wanted}{failure}"),
        hint="; or ".join((*_ways(engine, state), f"see: {see} {package}", OTHER_SOURCE)),
    )


def _ways(engine: EngineInstall, state: HostState) -> Iterator[str]:
    """What would work instead, the smallest change first. It leaves out what is known to lack security fixes."""
    product, known = engine.product, releases_of(state.os_id, state.release[0])
    offered = [version for text in state.offers.versions if (version := _version(text))]
    builds = (state.process(pid) for pid, _ in state.origins)
    if own := next((one.binary for one in builds if one and not one.binary.startswith("/usr/bin/")), ""):
        yield f"engine: {{product: {product}, program: {own}}}, which runs there now"
    if not offered:
        fitting = [release for release in _fitting(engine, state) if _is_maintained(release)]
        yield from (f"enable the repository with {_described(release)}" for release in fitting[-1:])
    if maker := _from_maker(engine, state):
        yield f"engine: {maker}, for the upstream packages"
    if usable := [one for one in offered if engine_of(product).supports(one) and not lacks_fixes(product, one)]:
        newest = max(usable)
        yield f'engine: {{product: {product}, version: "{newest.major}.{newest.minor}"}}'
    others = [release for release in known if release.product != product and _is_maintained(release)]
    yield from (f"engine: {release.product}, for {_described(release)}" for release in others[:1])


def _from_maker(engine: EngineInstall, state: HostState) -> str:
    """The value of `engine` that asks the makers' repository for the wanted version; empty if that can't have it."""
    product, wanted = engine.product, VersionRange.parse(advisable(engine.product, engine.versions))
    oldest = oldest_series(product, state.family, state.os_id)
    fitting = [series for series in engine_of(product).series if oldest and series >= oldest and wanted.touches(series)]
    if not fitting or is_doubtful(product, state.os_id, state.release[0]):
        return ""
    by_series = product == "valkey" and wanted.touches((wanted.low.major, wanted.low.minor + 1))
    version = "{}.{}".format(*fitting[-1]) if by_series else wanted.text
    return f'{{product: {product}, version: "{version}", repository: {product}}}'


def _fitting(engine: EngineInstall, state: HostState) -> list[Release]:
    """The wanted releases that the host's distribution is known to have, oldest first."""
    wanted = VersionRange.parse(engine.versions)
    own = [release for release in releases_of(state.os_id, state.release[0]) if release.product == engine.product]
    return [release for release in own if _is_supported(release) and wanted.touches(release.series)]


def _is_maintained(release: Release) -> bool:
    return _is_supported(release) and advisable(release.product, release.number) == release.number


def _is_supported(release: Release) -> bool:
    return engine_of(release.product).supports(Version(*release.series))


def _described(release: Release) -> str:
    return f"{engine_of(release.product).title} {release.number} ({release.source})"


def _wanted(engine: EngineInstall) -> str:
    product = engine_of(engine.product)
    major, minor = product.series[0]
    if engine.versions == "any":
        return f"{product.title} {major}.{minor} or newer"
    return f"{product.title} {engine.versions}"


def _offered(state: HostState) -> str:
    versions = [version.removeprefix("0:") for version in state.offers.versions]
    return ", ".join(versions[:SHOWN]) + (f" and {len(versions) - SHOWN} older" if len(versions) > SHOWN else "")


def _manager(state: HostState) -> str:
    return _COMMANDS[state.family][0]


def _version(package_version: str) -> Version | None:
    try:
        return Version.parse(package_version)
    except SpecError:
        return None
