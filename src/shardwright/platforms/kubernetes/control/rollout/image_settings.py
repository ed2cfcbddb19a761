"""Refuses settings and rules that the server in the image would reject, before the ConfigMap and the Secret get them.

All pods share these files. So after a wrong line, no container that ends would start again.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.engines import Version, VersionRange, engine_of, identify_binary, tables_in
from shardwright.errors import PlanError, ShardwrightError
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.image_change import version_of_image
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.server.config_lines import values_of
from shardwright.server.rejected_lines import rejected_lines
from shardwright.spec.model import ClusterSpec

CONNECT_SECONDS, ANSWER_SECONDS = 5.0, 10.0


def rejected_by_image(api: Api, spec: ClusterSpec, before: str, pods: Collection[PodState]) -> list[PlanError]:
    """The errors for the image of `spec`; none if its version is unknown. `before` is the deployed configuration."""
    assert spec.kubernetes is not None
    image, engine = spec.kubernetes.image, engine_of(spec.engine.product.value)
    running = [pod.name for pod in pods if pod.running and pod.image == image]
    if running:
        # A late patch may have a setting that its table lacks. What is deployed with this image must not stop a repair.
        deployed = values_of(before)
        changed = tuple((name, value) for name, value in spec.settings if deployed.get(name.lower()) != value)
        spec = replace(spec, settings=changed)

    candidates = tables_in(engine.product, VersionRange())
    if not any(any(rejected_lines(spec, candidate.version, image)) for candidate in candidates):
        return []  # the version does not matter, so no pod is asked for it
    version = version_of_image(image)
    if version is None and running and (found := engine_in(api, running[0], engine.server)):
        version = found[1]
    return [] if version is None else rejected_by_version(spec, version)


def rejected_by_version(spec: ClusterSpec, version: Version) -> list[PlanError]:
    """The errors for the image of `spec`, which has this version."""
    assert spec.kubernetes is not None
    image, engine = spec.kubernetes.image, engine_of(spec.engine.product.value)
    errors = [*rejected_lines(spec, version, f"{image} ({engine.product} {version.major}.{version.minor})")]
    hint = "remove it, or write an image that has it into kubernetes.image"
    return [PlanError(error.code, error.message, hint=hint) for error in errors]


def engine_in(api: Api, pod: str, server: str) -> tuple[str, Version] | None:
    """Product and version of the program `server` in a pod; None if the pod can't be asked."""
    try:
        output = PodStreams(api).script(pod, f"{server} --version", CONNECT_SECONDS, ANSWER_SECONDS)
        return identify_binary("\n".join(output))
    except (OSError, ShardwrightError):
        return None
