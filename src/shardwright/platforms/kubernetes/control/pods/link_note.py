"""Reads when the server of a pod last heard from a primary. It forgets that when it takes over, so its probe notes it."""

from __future__ import annotations

from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.pods import POD_SCRIPT

SECONDS = 15.0


def link_age(api: Api, pod: str) -> float | None:
    """Seconds since then, by the pod's own clock; None if it has no note, or can't be asked."""
    try:
        line = PodStreams(api).output(pod, (*POD_SCRIPT, "link-age"), SECONDS).strip()
    except OSError:
        return None
    return float(line) if line.isdigit() else None
