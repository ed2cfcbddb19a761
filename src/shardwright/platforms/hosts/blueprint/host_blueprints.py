"""`HostBlueprints`: the blueprints of all hosts of a spec, one for each possible service manager.

With `auto`, the host decides which service manager to use. So it has a blueprint for each one, and the first inspection
of the host asks for the paths of all of them. That saves a round trip to find out the service manager first.

The directory of a bundle has a hash of its content in its name, so that a new bundle never overwrites the one that
servers run from.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from shardwright.engines import Engine, engine_of
from shardwright.errors import Problem, SpecError
from shardwright.model.certificates import Certificates
from shardwright.model.process import Process, server_of
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.model import (
    Blueprint,
    BundleSource,
    EngineInstall,
    PackageSource,
    ProgramSource,
)
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.bundle.facts import BundleFacts
from shardwright.platforms.hosts.firewall.wanted import as_far_as_possible
from shardwright.platforms.hosts.state.kernel_settings import allows_user_namespaces, forbids_huge_pages
from shardwright.platforms.hosts.state.lacked_rules import lacked_rules
from shardwright.platforms.hosts.state.model import HostState
from shardwright.server.start_lines import start_lines
from shardwright.spec.model import ClusterSpec, HostSpec, ServiceManager
from shardwright.spec.model.sidecars import EXPORTER

__all__ = ["BundleFacts", "engine_install"]


class _Traits(NamedTuple):
    """What only the inspection of a host tells. See `blueprint`."""

    selinux: bool = False
    user_namespaces: bool = True
    huge_pages: bool = True
    version: str = ""
    kept_certificate: str = ""
    lacked_rules: frozenset[str] = frozenset()


class HostBlueprints:
    """The blueprints of the hosts of `spec`. Each is built once."""

    def __init__(
        self,
        spec: ClusterSpec,
        processes: Mapping[Seat, Sequence[Process]],
        certificates: Certificates | None = None,
    ) -> None:
        self._spec = spec
        self._processes = processes
        self._certificates = certificates
        self._made: dict[tuple[str, ServiceManager, _Traits], Blueprint] = {}

    def of(self, host: HostSpec) -> dict[ServiceManager, Blueprint]:
        """The blueprints of a host that is not inspected yet, by service manager."""
        return {manager: self._blueprint(host, manager, _Traits()) for manager in self._specs}

    def fitting(self, host: HostSpec, state: HostState, without_rules: frozenset[str] = frozenset()) -> Blueprint:
        """The blueprint for the service manager and the engine that the host has, and for the way it is hardened.

        The files follow the installed engine, not the wanted one: that reads them if a server restarts now. Their
        users lack the `without_rules`, too.
        """
        installed = state.installed_version(engine_of(self._spec.engine.product.value).product)
        # Few lines depend on the version, and that of the bundle is the default. This spares a rendering.
        depends_on_version = bool(host.zone or self._spec.security.needs)
        version = str(installed) if installed is not None and depends_on_version else ""
        if self._bundle is not None and version == self._bundle.version:
            version = ""
        traits = _Traits(bool(state.selinux), allows_user_namespaces(state), not forbids_huge_pages(state), version)
        traits = traits._replace(kept_certificate=self._kept_certificate(host, state))
        manager = state.manager if state.manager in self._specs else next(iter(self._specs))
        if self._spec.security.needs:
            lacked = lacked_rules(self._blueprint(host, manager, _Traits()), state)
            traits = traits._replace(lacked_rules=lacked | without_rules)
        return as_far_as_possible(self._blueprint(host, manager, traits), state.firewall)

    def _kept_certificate(self, host: HostSpec, state: HostState) -> str:
        """The host's certificate, if another checkout has issued it and it may stay. Its key never leaves the host."""
        wanted, certificate = self._certificates, state.trust[1]
        if wanted is None or certificate == wanted.hosts[host.name].certificate:
            return ""
        if state.wrong_key or state.path(HostPaths.of(self._spec).certificate).kind != "file":
            return ""
        from shardwright.server.certificates import keeps  # slow to import, and rarely needed

        return certificate if keeps(wanted, host.name, certificate) else ""

    def _blueprint(self, host: HostSpec, manager: ServiceManager, traits: _Traits) -> Blueprint:
        key, spec = (host.name, manager, traits), self._specs[manager]
        if key not in self._made:
            engine = engine_install(spec, self._bundle, watched=server_of(self._processes).needs.watchers is not None)
            self._made[key] = blueprint(
                spec, self._processes, host.name, engine, self._certificates, **traits._asdict()
            )
        return self._made[key]

    def configurations(self) -> dict[Seat, dict[str, str]]:
        """The directives in the configuration file of each server, without secrets."""
        found: dict[Seat, dict[str, str]] = {}
        for host in self._spec.hosts:
            blueprint = next(iter(self.of(host).values()))
            contents = {file.path: file.content for file in blueprint.files}
            found |= {instance.seat: start_lines(contents[instance.config]) for instance in blueprint.servers}
        return found

    @cached_property
    def _bundle(self) -> BundleFacts | None:
        """The bundle on this control machine, with its script; None if the engine comes from elsewhere."""
        if not self._spec.engine.from_bundle:
            return None
        from shardwright.platforms.hosts.bundle.lookup import facts_for  # only deploys with a bundle need it

        return facts_for(self._spec.engine)

    @cached_property
    def _specs(self) -> dict[ServiceManager, ClusterSpec]:
        """The spec with each service manager that a host may turn out to have."""
        wanted = self._spec.service_manager
        managers = [m for m in ServiceManager if m is not ServiceManager.AUTO]
        return {
            m: replace(self._spec, service_manager=m) for m in (managers if wanted is ServiceManager.AUTO else [wanted])
        }


def engine_install(spec: ClusterSpec, bundle: BundleFacts | None = None, *, watched: bool = False) -> EngineInstall:
    """Where the hosts of `spec` get their engine from.

    Args:
        spec: has the product and the range of versions.
        bundle: the archive of a bundled engine; ignored for engines from packages.
        watched: whether the servers have watchers, whose port the Sentinel service of a package would take.

    Raises:
        ValueError: the engine is bundled and `bundle` is None.
        SpecError: ``engine-without-tls``.
    """
    engine = engine_of(spec.engine.product.value)
    if program := spec.engine.program:  # it may be built without libsystemd
        return EngineInstall(
            engine.product, spec.engine.version, ProgramSource(), program, _exporter(spec), notify=False
        )
    if not spec.engine.from_bundle:
        return _from_packages(spec, engine, watched=watched)
    if bundle is None:
        raise ValueError("a bundled engine needs its bundle")
    if spec.tls is not None and not bundle.tls:
        hint = "make one with TLS: shardwright bundle build, and name it: engine: {product: bundled, bundle: PATH}"
        found = f"{bundle.name} {bundle.version}, which is built without TLS"
        raise SpecError([Problem("engine-without-tls", "engine", found, "an engine with TLS", hint)])
    target = f"{spec.paths.prefix}/{bundle.name}-{bundle.version}-{(bundle.content or bundle.sha256)[:8]}"
    current = f"{spec.paths.prefix}/{spec.name}/current"
    source = BundleSource(
        bundle.archive, bundle.sha256, target, current, bundle.install_script, bundle.version, spec.runs_bundled_engine
    )
    server = f"{current}/{bundle.server}"
    return EngineInstall(engine.product, spec.engine.version, source, server, _exporter(spec), notify=bundle.notify)


def _from_packages(spec: ClusterSpec, engine: Engine, *, watched: bool) -> EngineInstall:
    packages = tuple((family.value, names) for family, names in engine.packages.items())
    source = PackageSource(packages, spec.engine.suite, spec.engine.repository)
    openrc = spec.service_manager is ServiceManager.OPENRC
    services = [*engine.services.values(), *(engine.sentinel_services.values() if watched else ())]
    named = [unit for names in services for unit in names if unit.endswith(".service") is not openrc]
    units = (*dict.fromkeys(named), *_exporter(spec))
    return EngineInstall(engine.product, spec.engine.version, source, f"/usr/bin/{engine.server}", units)


def _exporter(spec: ClusterSpec) -> tuple[str, ...]:
    """The service of Debian's exporter. It starts itself, and listens on all addresses."""
    known = spec.exporter is not None and spec.exporter.program == EXPORTER
    return ("prometheus-redis-exporter.service",) if known and spec.service_manager is not ServiceManager.OPENRC else ()
