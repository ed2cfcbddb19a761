"""`engine_install`: which engine the hosts of a spec need, and where it comes from.

It reads no files: the caller describes the bundle's archive. The directory of a bundle has a hash of its content in its
name, so that a new bundle never overwrites the one that servers run from.
"""

from __future__ import annotations

from shardwright.engines import Engine, engine_of
from shardwright.errors import Problem, SpecError
from shardwright.platforms.hosts.blueprint.model import BundleSource, EngineInstall, PackageSource
from shardwright.platforms.hosts.bundle.facts import BundleFacts
from shardwright.spec.model import ClusterSpec, Product, ServiceManager
from shardwright.spec.sidecars import EXPORTER

__all__ = ["BundleFacts", "engine_install"]


def engine_install(spec: ClusterSpec, bundle: BundleFacts | None = None) -> EngineInstall:
    """Where the hosts of `spec` get their engine from.

    Args:
        spec: has the product and the range of versions.
        bundle: the archive of a bundled engine; ignored for engines from packages.

    Raises:
        ValueError: the engine is bundled and `bundle` is None.
        SpecError: ``engine-without-tls``.
    """
    engine = engine_of(spec.engine.product.value)
    if spec.engine.product is not Product.BUNDLED:
        return _from_packages(spec, engine)
    if bundle is None:
        raise ValueError("a bundled engine needs its bundle")
    if spec.tls is not None and not bundle.tls:
        hint = "make one with TLS: shardwright bundle build, and name it: engine: {product: bundled, bundle: PATH}"
        found = f"{bundle.name} {bundle.version}, which is built without TLS"
        raise SpecError([Problem("engine-without-tls", "engine", found, "an engine with TLS", hint)])
    target = f"{spec.paths.prefix}/{bundle.name}-{bundle.version}-{(bundle.content or bundle.sha256)[:8]}"
    current = f"{spec.paths.prefix}/{spec.name}/current"
    source = BundleSource(bundle.archive, bundle.sha256, target, current, bundle.install_script)
    server = f"{current}/{bundle.server}"
    return EngineInstall(engine.product, spec.engine.version, source, server, _exporter(spec), notify=bundle.notify)


def _from_packages(spec: ClusterSpec, engine: Engine) -> EngineInstall:
    packages = tuple((family.value, names) for family, names in engine.packages.items())
    source = PackageSource(packages, spec.engine.suite)
    openrc = spec.service_manager is ServiceManager.OPENRC
    services = [*engine.services.values(), *(engine.sentinel_services.values() if spec.sentinel is not None else ())]
    named = [unit for names in services for unit in names if unit.endswith(".service") is not openrc]
    units = (*dict.fromkeys(named), *_exporter(spec))
    return EngineInstall(engine.product, spec.engine.version, source, f"/usr/bin/{engine.server}", units)


def _exporter(spec: ClusterSpec) -> tuple[str, ...]:
    """The service of Debian's exporter. It starts itself, and listens on all addresses."""
    known = spec.exporter is not None and spec.exporter.program == EXPORTER
    return ("prometheus-redis-exporter.service",) if known and spec.service_manager is not ServiceManager.OPENRC else ()
