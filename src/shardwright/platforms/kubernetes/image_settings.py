"""Refuses settings and rules that the server in the image would reject, before the ConfigMap and the Secret get them.

All pods share these files. So after a wrong line, no container that ends would start again.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.engines import Version, VersionRange, engine_of, tables_in
from shardwright.errors import PlanError
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.server.config_lines import values_of
from shardwright.server.rejected_lines import rejected_lines
from shardwright.spec.model import ClusterSpec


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
