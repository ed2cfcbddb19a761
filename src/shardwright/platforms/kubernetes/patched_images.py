"""The image with a security patch that stands in for one whose name leaves the patch number open. Pure.

A node keeps what it has once pulled as ``valkey:9.1``. So a patch needs a tag of its own, such as ``valkey:9.1.5``. The pods
that get it have the label `PATCH_OF`. That tells it from an exact image that the user has named, and has taken back since.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import replace

from shardwright.engines import Version, VersionRange
from shardwright.platforms.kubernetes.ownership import labels_of
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import Object, PodState, pod_state, server_container
from shardwright.spec.model import ClusterSpec

PATCH_OF = "shardwright/patch-of"
_REPOSITORY = r"(?P<repository>(?:.*/)?(?:redis|valkey))"
_NUMBERED = re.compile(
    rf"{_REPOSITORY}:(?P<prefix>v?)(?P<numbers>\d+(?:\.\d+){{0,2}})(?P<variant>-(?!rc)[a-z][\w.-]*)?"
)
_UNNUMBERED = re.compile(rf"{_REPOSITORY}(?::latest|:(?P<variant>alpine))?")


def is_open(spec: ClusterSpec) -> bool:
    """Whether the user has left the patch number of the image open, so that it can get another."""
    kube = pods_of(spec)
    if tag := _NUMBERED.fullmatch(kube.image):
        return kube.has_default_image or bool(kube.patch_of) or tag["numbers"].count(".") < 2
    return _UNNUMBERED.fullmatch(kube.image) is not None


def follows_registry(spec: ClusterSpec) -> bool:
    """Whether each new pod pulls a tag that moves. It needs no other tag, and one would keep later patches from it."""
    kube = pods_of(spec)
    return kube.pull_policy == "Always" and is_open(spec) and _exact_version(kube.image) is None


def patched_image(spec: ClusterSpec, version: Version) -> str:
    """The image with this version, in the same repository and variant; empty if the spec does not admit that version."""
    kube = pods_of(spec)
    if not is_open(spec) or not VersionRange.parse(spec.engine.version).contains(version):
        return ""
    if tag := _UNNUMBERED.fullmatch(kube.image):
        return f"{tag['repository']}:{version}" + (f"-{tag['variant']}" if tag["variant"] else "")
    tag = _NUMBERED.fullmatch(kube.image)
    assert tag is not None
    numbers = [int(number) for number in tag["numbers"].split(".")]
    series = numbers[:2]
    if series != [*version.series][: len(series)] or version < Version(*numbers, *[0] * (3 - len(numbers))):
        return ""
    return f"{tag['repository']}:{tag['prefix']}{version}{tag['variant'] or ''}"


def with_patch(spec: ClusterSpec, image: str) -> ClusterSpec:
    """The spec with a `patched_image`."""
    kube = pods_of(spec)
    return replace(spec, kubernetes=replace(kube, image=image, patch_of=kube.patch_of or _promise(kube.image)))


def with_kept_patch(spec: ClusterSpec, sets: Collection[Object], pods: Collection[Object]) -> ClusterSpec:
    """The spec with the patch that an earlier run has given these StatefulSets or pods, if it still admits that."""
    templates = [one["spec"]["template"] for one in sets]
    states = [pod_state(pod) for pod in pods]
    versions = set()
    for pod, state in zip(pods, states, strict=True):
        if state.ready and (version := _patch_of(spec, pod)):
            versions.add(version)
    for template in templates:
        if (version := _patch_of(spec, template)) and not _is_in_the_way(patched_image(spec, version), states):
            versions.add(version)
    if not versions:
        return spec
    image = patched_image(spec, max(versions))
    # Webhooks may give pods another registry. Only templates show that the user has chosen one, which may lack the tag.
    repositories = {server_container(template)["image"].rpartition(":")[0] for template in templates}
    if templates and image.rpartition(":")[0] not in repositories:
        return spec
    return with_patch(spec, image)


def _patch_of(spec: ClusterSpec, pod: Object) -> Version | None:
    """The version of the patch in a pod or template; None if it has none for the image of the spec."""
    found = server_container(pod)["image"].partition("@")[0]
    version = _exact_version(found)
    if version is None or labels_of(pod).get(PATCH_OF) != _promise(pods_of(spec).image):
        return None
    image = patched_image(spec, version)
    return version if image and image.rpartition("/")[2] == found.rpartition("/")[2] else None


def _is_in_the_way(image: str, pods: Collection[PodState]) -> bool:
    """Whether a patch has to leave the templates: a pod needs a repair, and only older images are known to work."""
    has_older = any(pod.ready and not pod.has_image(image) for pod in pods)
    for pod in pods:
        is_starting = pod.has_image(image) and not pod.reason
        if has_older and not pod.ready and not pod.leaving and not is_starting:
            return True
    return False


def _promise(image: str) -> str:
    """What an open image says of the version: its series, only its major number, or ``latest``."""
    tag = _NUMBERED.fullmatch(image)
    return ".".join(tag["numbers"].split(".")[:2]) if tag else "latest"


def _exact_version(image: str) -> Version | None:
    tag = _NUMBERED.fullmatch(image)
    return Version.parse(tag["numbers"]) if tag and tag["numbers"].count(".") == 2 else None
