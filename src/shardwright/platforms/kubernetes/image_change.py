"""Refuses an image that could not read the data of the running one, or that would reject its settings and rules. Pure.

That is before any pod gets it, so only the names of the images are known. Names without a product and a version are not
judged: the first replica that restarts with such an image shows whether it works.

All pods share the ConfigMap and the Secret. So after a wrong line there, no container that ends would start again.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import replace

from shardwright.engines import Version, VersionRange, blocked, engine_of, tables_in
from shardwright.engines.listpack_fault import Release, listpack_warning
from shardwright.engines.settings import setting_faults
from shardwright.engines.upgrade_paths import product_switch
from shardwright.errors import PlanError
from shardwright.model.consent import require_allowed
from shardwright.model.report import Finding
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.server.config_lines import values_of
from shardwright.server.rejected_lines import rejected_lines
from shardwright.spec.model import ClusterSpec

_NAMED = re.compile(r"(?:^|/)(redis|valkey):v?((?:[6-9]|[1-9]\d)\.\d+)(\.\d+)?\b")


def version_of_image(image: str) -> Version | None:
    """The release series in the name of an image; None if it has none."""
    return Version.parse(named[2]) if (named := _NAMED.search(image)) else None


def product_of_image(image: str) -> str:
    """``redis`` or ``valkey``, if the name of an image has that and a version; else empty."""
    return named[1] if (named := _NAMED.search(image)) else ""


def unknown_settings(spec: ClusterSpec, pods: Iterable[PodState]) -> dict[tuple[str, str], frozenset[str]]:
    """For each pod with another image than `spec`, and its release series: the settings that it would not start with."""
    unknown = {}
    for pod in pods:
        named = _NAMED.search(pod.image)
        if named is None or pod.leaving or pod.has_image(pods_of(spec).image):
            continue
        engine, version, names = engine_of(named[1]), Version.parse(named[2]), set()
        for name, value in spec.settings:
            if setting_faults(engine, version, name, value):
                names.add(name.lower())
        if names:
            unknown[pod.name, named[2]] = frozenset(names)
    return unknown


def refuse_image_change(pods: Collection[PodState], image: str, allowed: Collection[str]) -> None:
    """Check that `image` can replace those of the running pods. An upgrade that is not finished may be rolled back.

    Raises:
        PlanError: ``downgrades``, ``upgrade-path`` or ``hazard-not-allowed``.
    """
    new, running = _NAMED.search(image), {pod.image for pod in pods if pod.running}
    if new is None or image in running:
        return
    for old in filter(None, map(_NAMED.search, sorted(running))):
        if reason := blocked(old[1], Version.parse(old[2]), new[1], Version.parse(new[2]), field="kubernetes.image"):
            text = f"the pods run {old.string}, and cluster.yml asks for {image}: {reason.reason}"
            raise PlanError(reason.code, text, hint=reason.way)
    for old in filter(None, map(_NAMED.search, sorted(running or {pod.image for pod in pods}))):
        require_allowed(product_switch(f"the image {old.string}", old[1], new[1]), allowed, "the change")


def listpack_warnings(pods: Iterable[PodState], image: str) -> list[Finding]:
    """A warning for each image of the pods whose data `image` may misread. A node may have any release of a series' tag."""
    new, warnings = _NAMED.search(image), []
    for old in map(_NAMED.search, sorted({pod.image for pod in pods})):
        if old is None or new is None or blocked(old[1], Version.parse(old[2]), new[1], Version.parse(new[2])):
            continue
        if warning := listpack_warning(_release(old), _release(new)):
            warnings.append(warning)
    return warnings


def _release(named: re.Match[str]) -> Release:
    return named[1], VersionRange.parse(named[2] + (named[3] or ""))


def with_new_settings(spec: ClusterSpec, before: str, pods: Collection[PodState]) -> ClusterSpec:
    """The spec with only those settings that its image has yet to start with. `before` is the deployed configuration.

    A late patch may have a setting that its table lacks. What is deployed with this image must not stop a repair.
    """
    if not any(pod.running and pod.image == pods_of(spec).image for pod in pods):
        return spec
    deployed = values_of(before)
    return replace(spec, settings=tuple(line for line in spec.settings if deployed.get(line[0].lower()) != line[1]))


def depends_on_version(spec: ClusterSpec) -> bool:
    """Whether some version of the engine would reject a line."""
    tables = tables_in(engine_of(spec.engine.product.value).product, VersionRange())
    return any(any(rejected_lines(spec, table.version, pods_of(spec).image)) for table in tables)


def rejected_by_version(spec: ClusterSpec, version: Version) -> list[PlanError]:
    """The errors for the image of `spec`, which has this version."""
    image, engine = pods_of(spec).image, engine_of(spec.engine.product.value)
    errors = [*rejected_lines(spec, version, f"{image} ({engine.product} {version.major}.{version.minor})")]
    hint = "remove it, or write an image that has it into kubernetes.image"
    return [PlanError(error.code, error.message, hint=hint) for error in errors]
