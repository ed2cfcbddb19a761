"""`mounted_files`: reads a ConfigMap or Secret from a running pod. A kubelet keeps its files after it is deleted."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from shardwright.platforms.kubernetes.control.client.api import SECONDS, Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.pods import PodState

SCRIPTS = "/etc/shardwright"
"""Where a server's container has the cluster's ConfigMap."""
_MOST_BYTES = 2**21
_MOST_PODS = 2


def mounted_files(api: Api, pods: Iterable[PodState], directory: str, pattern: str = "*") -> dict[str, str]:
    """The files of a directory in the server's container, by name; none if no pod tells."""
    script = (
        f"""cd {directory} && for f in {pattern}; do echo "$f" && sed 's/^/ /' "$f" && echo || exit; done && echo ."""
    )
    answering = sorted((pod for pod in pods if pod.answers), key=lambda pod: not pod.ready)
    for pod in answering[:_MOST_PODS]:
        with suppress(OSError):
            lines = PodStreams(api).script(pod.name, script, SECONDS, SECONDS, most_bytes=_MOST_BYTES)
            if lines[-1:] == ["."]:
                return _by_name(lines[:-1])
    return {}


def _by_name(lines: Iterable[str]) -> dict[str, str]:
    files: dict[str, str] = {}
    name = ""
    for line in filter(None, lines):
        if line.startswith(" "):
            files[name] += f"{line[1:]}\n"
        else:
            name, files[line] = line, ""
    return files
