"""Keeps the eviction limit on the volume claims, from a removal until the next deploy has written a ConfigMap.

Without it, that deploy could not know that its servers would evict keys at their start.
"""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.platforms.kubernetes.pods import Object
from shardwright.platforms.kubernetes.volumes import EVICTS_FROM, noted_limits
from shardwright.server.pending_settings import eviction_limit
from shardwright.spec.model import ClusterSpec


def note_eviction_limit(api: Api, spec: ClusterSpec) -> None:
    """Call this before the ConfigMap is deleted."""
    files = (api.get("ConfigMap", spec.name) or {}).get("data") or {}
    if SHARED not in files:
        return
    note = {EVICTS_FROM: str(eviction_limit(files[SHARED]))}
    api.run_parallel(lambda name: api.mark("PersistentVolumeClaim", name, annotations=note), read_claims(api, spec))


def drop_eviction_notes(api: Api, claims: Mapping[str, Object]) -> None:
    """Call this once the ConfigMap exists. Later deploys would make the notes untrue."""
    for name in noted_limits(claims):
        api.mark("PersistentVolumeClaim", name, annotations={EVICTS_FROM: None})
