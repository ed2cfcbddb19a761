"""Keeps the eviction limit on the volume claims, from a removal until the next deploy has written a ConfigMap.

Without it, that deploy could not know that its servers would evict keys at their start.
"""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.server.pending_settings import assumed_file, eviction_limit
from shardwright.spec.model import ClusterSpec

EVICTS_FROM = "shardwright/evicts-from"


def note_eviction_limit(api: Api, spec: ClusterSpec) -> None:
    """Call this before the ConfigMap is deleted."""
    files = (api.get("ConfigMap", spec.name) or {}).get("data") or {}
    if SHARED not in files:
        return
    note = {EVICTS_FROM: str(eviction_limit(files[SHARED]))}
    api.run_parallel(lambda name: api.mark("PersistentVolumeClaim", name, annotations=note), read_claims(api, spec))


def file_before_removal(claims: Mapping[str, Object], wanted: str, *, has_directories: bool = False) -> str:
    """See `assumed_file`. Empty if no volume can have data. With `has_directories`, data outlasts its claim."""
    limits = _noted_limits(claims)
    has_unnoted_volume = any(claim["spec"].get("volumeName") for name, claim in claims.items() if name not in limits)
    if has_unnoted_volume or (has_directories and not limits):
        return assumed_file(wanted, 0)  # any limit may be a lower one
    return max((assumed_file(wanted, limit) for limit in limits.values()), default="")


def drop_eviction_notes(api: Api, claims: Mapping[str, Object]) -> None:
    """Call this once the ConfigMap exists. Later deploys would make the notes untrue."""
    for name in _noted_limits(claims):
        api.mark("PersistentVolumeClaim", name, annotations={EVICTS_FROM: None})


def _noted_limits(claims: Mapping[str, Object]) -> dict[str, int]:
    limits = {}
    for name, claim in claims.items():
        note = (claim["metadata"].get("annotations") or {}).get(EVICTS_FROM, "")
        if note.isdecimal():
            limits[name] = int(note)
    return limits
