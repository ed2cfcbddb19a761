"""Volumes and StorageClasses of releases up to 0.7 mount NFS with `noresvport`, and stay as they are. Pure."""

from __future__ import annotations

import re
from dataclasses import replace

from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.pods import Object

_FORMER_OPTIONS = ["nfsvers=4.1", "hard", "timeo=600", "retrans=2", "noresvport", "noatime"]


def with_mount_options_of(found: Object | None, manifest: Manifest) -> Manifest:
    """The manifest with the former default options if the object has them, and `cluster.yml` names none."""
    if found is None or not manifest.has_default_mount:
        return manifest
    if found.get("spec", found).get("mountOptions") != _FORMER_OPTIONS:
        return manifest
    text = re.sub(r'^( +- )"noatime"$', r'\1"noresvport"\n\g<0>', manifest.text, flags=re.MULTILINE)
    return replace(manifest, text=text, has_default_mount=False)
