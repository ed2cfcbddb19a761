"""Keeps the images of a Helm release whose values name none, and the security patches that runs have brought.

The chart's defaults count only for a first install, so a new chart changes no engine's series. An annotation of the status
has the last images that worked, for when the StatefulSets don't tell: after a removal, or in the rollback of an upgrade
that has not finished.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import replace

from shardwright.model.stored_json import Stored
from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.records.reconciler_status import IMAGES, status_name
from shardwright.platforms.kubernetes.image_change import product_of_image
from shardwright.platforms.kubernetes.ownership import MARK
from shardwright.platforms.kubernetes.patched_images import follows_registry, is_open, with_kept_patch
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.template_changes import containers_of
from shardwright.spec.model import ClusterSpec

ENGINE, EXPORTER, HAPROXY = "kubernetes.image", "exporter.image", "haproxy.image"
_FIELDS = {"server": ENGINE, "server-exporter": EXPORTER, "haproxy": HAPROXY}
"""The field with the image of each container."""


def deployed_images(api: Api, cluster: str) -> dict[str, str]:
    """The images that the cluster has, by field; empty for a new cluster."""
    sets = read_objects(api, "StatefulSet", cluster)
    if images := _working_images(sets) or _noted_images(api, cluster):
        return images
    # The templates win: a webhook may have given the pods a mirror or a digest.
    return dict(_images_in(read_objects(api, "Pod", cluster))) | dict(_template_images(sets))


def with_kept_images(spec: ClusterSpec, fields: Collection[str], deployed: Mapping[str, str]) -> ClusterSpec:
    """The spec with the `deployed` images in these fields, which have the chart's defaults."""
    kept = {field: image for field, image in deployed.items() if field in fields}
    # Another product is the user's wish. The deploy then asks, or refuses.
    if ENGINE in kept and product_of_image(kept[ENGINE]) in ("", spec.engine.product):
        image = _in_registry_of(pods_of(spec).image, kept[ENGINE])
        spec = replace(spec, kubernetes=replace(pods_of(spec), image=image, has_default_image=True))
    if EXPORTER in kept and spec.exporter is not None:
        spec = replace(
            spec, exporter=replace(spec.exporter, image=_in_registry_of(spec.exporter.image, kept[EXPORTER]))
        )
    if HAPROXY in kept and spec.haproxy is not None:
        spec = replace(spec, haproxy=replace(spec.haproxy, image=_in_registry_of(spec.haproxy.image, kept[HAPROXY])))
    return spec


def with_deployed_patch(api: Api, spec: ClusterSpec) -> ClusterSpec:
    """See `with_kept_patch`. A run that may not list StatefulSets writes none, so it needs no patch."""
    if not is_open(spec) or follows_registry(spec):
        return spec
    sets = if_allowed(lambda: api.objects("StatefulSet", f"{MARK}={spec.name}"))
    pods = if_allowed(lambda: read_objects(api, "Pod", spec.name))
    return with_kept_patch(spec, sets or (), pods or ())


def note_working_images(api: Api, cluster: str) -> None:
    """Before a deploy: note the images, if all pods have them. Somebody may have deployed by hand since the last proof."""
    if images := _working_images(read_objects(api, "StatefulSet", cluster)):
        _note(api, cluster, images)


def note_proved_images(api: Api, cluster: str) -> None:
    """After a proof: note the images. The status of the StatefulSets may still lag."""
    _note(api, cluster, dict(_template_images(read_objects(api, "StatefulSet", cluster))))


def _note(api: Api, cluster: str, images: Mapping[str, str]) -> None:
    if images != _noted_images(api, cluster):
        api.mark("ConfigMap", status_name(cluster), annotations={IMAGES: json.dumps(images, sort_keys=True)})


def _noted_images(api: Api, cluster: str) -> dict[str, str]:
    metadata = (api.get("ConfigMap", status_name(cluster)) or {}).get("metadata", {})
    try:
        return Stored.parse((metadata.get("annotations") or {}).get(IMAGES, "{}")).texts_by_name
    except ValueError:
        return {}


def _working_images(sets: Collection[Object]) -> dict[str, str]:
    """The images of the templates, if no pod has an older template, and they are known to start; else none."""
    for one in sets:
        status = one.get("status") or {}
        is_observed = status.get("observedGeneration") == one["metadata"].get("generation")
        has_older_pods = status.get("updatedReplicas", 0) < status.get("replicas", 0)
        if not is_observed or has_older_pods or not status.get("readyReplicas"):
            return {}
    pairs = _template_images(sets)
    images = dict(pairs)
    # A deploy may have ended between two StatefulSets, or only that of a Sentinel may be left.
    return images if len(images) == len(pairs) and ENGINE in images else {}


def _template_images(sets: Collection[Object]) -> list[tuple[str, str]]:
    return _images_in([one["spec"]["template"] for one in sets])


def _images_in(pods: Collection[Object]) -> list[tuple[str, str]]:
    """Each pair of a field and an image once. `pods` may be templates."""
    pairs = set()
    for pod in pods:
        for container in containers_of(pod):
            if container["name"] in _FIELDS:
                pairs.add((_FIELDS[container["name"]], container["image"]))
    return sorted(pairs)


def _in_registry_of(default: str, image: str) -> str:
    """If `image` is another tag of `default`, it follows ``global.imageRegistry``, as that does."""
    registry, owner, name = default.rsplit("/", 2)
    repository = f"/{owner}/{name.partition(':')[0]}:"
    own_registry, found, tag = f"/{image}".rpartition(repository)
    is_short_name = not own_registry and registry == "docker.io"  # the full one would only restart the pods
    return f"{registry}{repository}{tag}" if found and not is_short_name else image
