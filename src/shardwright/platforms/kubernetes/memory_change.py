"""What another limit on memory means for the pods that still have the old one. Pure.

A container keeps its limit until its pod is replaced, but it reads the newest ConfigMap at each start.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import replace

from shardwright.engines.values import bytes_of
from shardwright.errors import EditError
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.pending_files import PendingFiles
from shardwright.platforms.kubernetes.pod_names import declared_seats, pods_of, shards_of
from shardwright.platforms.kubernetes.pods import Object, PodState, server_container
from shardwright.server.config_lines import values_of
from shardwright.server.limits import evictable_keys
from shardwright.server.load import ServerLoad
from shardwright.server.pending_settings import WITH_MAXMEMORY, awaiting_memory
from shardwright.server.replica_buffers import OUTPUT_LIMITS
from shardwright.server.sized_defaults import sized_defaults
from shardwright.spec.memory_room import most
from shardwright.spec.model import ClusterSpec
from shardwright.spec.text.yaml_lines import load_own


def maxmemory_of(spec: ClusterSpec) -> int:
    """The wanted `maxmemory` in bytes; 0 for none."""
    return next((bytes_of(value) or 0 for name, value in spec.settings if name.lower() == "maxmemory"), 0)


def oversized_settings(spec: ClusterSpec, pod: PodState) -> frozenset[str]:
    """The wanted settings for which only the pod that replaces this one has room."""
    kube = pods_of(spec)
    if not pod.memory or 0 < kube.memory <= pod.memory:
        return frozenset()
    names: set[str] = set()
    if not 0 < maxmemory_of(spec) * 100 <= pod.memory * most(saves=spec.persistence.uses_disk):
        names |= WITH_MAXMEMORY
    # Only our default waits. The user's own buffer may be what the full syncs of these restarts need.
    fitting = dict(sized_defaults(replace(spec, kubernetes=replace(kube, memory=pod.memory))))
    if dict(sized_defaults(spec)).get(OUTPUT_LIMITS) != fitting.get(OUTPUT_LIMITS):
        names.add(OUTPUT_LIMITS)
    return frozenset(names)


def lower_limit(spec: ClusterSpec, pod: PodState) -> int:
    """The limit under which the next pod has to load the data of this one, if that is lower; else 0."""
    if pod.serverless or (not spec.persistence.uses_disk and not spec.replicas):
        return 0  # it starts empty
    limit = pods_of(spec).memory
    return limit if not pod.memory or limit < pod.memory else 0


def with_old_limit(stateful_set: Manifest, limit: int, present: Object | None) -> Manifest:
    """The manifest with the resources of the `present` StatefulSet; else with the new request, and this limit or none."""
    whole = load_own(stateful_set.text)
    resources = server_container(whole["spec"]["template"])["resources"]
    resources.setdefault("requests", {}).setdefault("memory", resources["limits"].pop("memory"))
    if present is not None:
        resources.clear()
        resources |= server_container(present["spec"]["template"]).get("resources") or {}
    elif limit:
        resources["limits"]["memory"] = str(limit)
    return replace(stateful_set, text=json.dumps(whole))


def fitted_to_limits(
    pending: PendingFiles,
    spec: ClusterSpec,
    old_pods: Collection[PodState],
    live: Collection[int],
    used: Collection[str],
) -> PendingFiles:
    """`pending` with files under which old and new pods can run.

    Args:
        pending: the files at the start of a deploy.
        spec: the `cluster.yml`.
        old_pods: the pods that the deploy replaces.
        live: the `maxmemory` of the running servers. If somebody has raised it, the file's would evict keys.
        used: the pods that exist, or may have data.
    """
    if any(lower_limit(spec, pod) for pod in old_pods):
        # The old `maxmemory` is too high for new pods, and those of new shards have no keys to lose.
        pending = replace(pending, restarting=_pods_of_new_shards(spec, used))
    written = bytes_of(values_of(pending.before).get("maxmemory", "0")) or 0
    present = max((written, *live)) if written and all(live) else 0
    held: frozenset[str] = frozenset()
    for pod in old_pods:
        # These are replaced at once, and their data may need the higher value.
        if not pod.leaving and pod.reason != "OOMKilled":
            held |= awaiting_memory(oversized_settings(spec, pod), present, maxmemory_of(spec))
    if "maxmemory" in held and present != written:
        lines = [line for line in pending.before.splitlines() if not line.lower().startswith("maxmemory ")]
        pending = replace(pending, before="\n".join((*lines, f"maxmemory {present}", "")))
    return replace(pending, held=held)


def _pods_of_new_shards(spec: ClusterSpec, used: Collection[str]) -> frozenset[str]:
    seats = declared_seats(spec)
    old_shards = {seat.shard for seat in seats if seat.name in used}
    return frozenset(seat.name for seat in seats if seat.shard not in old_shards)


def refuse_outgrown(spec: ClusterSpec, loads: Mapping[PodState, ServerLoad], absent: Collection[str]) -> None:
    """Refuse a lower limit under which a server could not start.

    Args:
        spec: the `cluster.yml`.
        loads: those of the running pods.
        absent: the pods that are down or new, and get the limit before any key is evicted or moved.

    Raises:
        PlanError: ``pod-memory-low``.
    """
    limit = pods_of(spec).memory
    has_more_shards = len(shards_of(spec)) > len({pod.shard for pod, load in loads.items() if load.keys})
    for pod, load in loads.items():
        if load.memory <= limit:
            continue
        # Moves of slots come first, and may take enough. The run checks that before each restart.
        if _lasting_bytes(spec, load) > limit and not has_more_shards:
            text = (
                f"{pod.name} uses {load.memory:,} bytes, and could not load its data under the new limit of {limit:,}"
            )
            hint = "raise kubernetes.resources.limits.memory, or delete keys first"
            raise EditError("pod-memory-low", text, hint=hint)
        for seat in declared_seats(spec):
            if seat.shard == pod.shard and seat.name in absent:
                text = f"{seat.name} would start under a limit of {limit:,} bytes, and copy {load.memory:,} from {pod.name}"
                hint = "deploy with the old kubernetes.resources.limits.memory first, and lower it afterwards"
                if spec.memory_share:
                    hint += f". For that first deploy, write  maxmemory: {maxmemory_of(spec) >> 20}mb"
                raise EditError("pod-memory-low", text, hint=hint)


def _lasting_bytes(spec: ClusterSpec, load: ServerLoad) -> float:
    """The memory that no eviction frees."""
    if not maxmemory_of(spec) or not load.keys:
        return load.memory
    evictable = evictable_keys({name.lower(): value for name, value in spec.settings}, load.keys, load.expiring)
    return load.memory * (1 - evictable / load.keys)
