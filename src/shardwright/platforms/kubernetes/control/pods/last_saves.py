"""Asks pods that are ending how far the last saves of their servers are, for `Wait.work`. Read-only."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.work import Work
from shardwright.platforms.file_work import SECONDS, parse_work, work_script
from shardwright.platforms.kubernetes.containers import VOLUME
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams

CONNECT_SECONDS = 2.0


def last_saves(api: Api, pods: Iterable[str]) -> list[Work]:
    """The work of these pods. One that can't be entered shows none."""

    def read(pod: str) -> list[Work]:
        try:
            return parse_work(pod, PodStreams(api).script(pod, work_script(VOLUME), CONNECT_SECONDS, SECONDS))
        except OSError:
            return []

    return [work for works in api.run_parallel(read, pods) for work in works]
