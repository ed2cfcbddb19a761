"""Asks inside running pods what the API server can't tell. Read-only."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from functools import lru_cache

from shardwright.errors import ShardwrightError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.start_state import started_without_watcher
from shardwright.model.work import Work
from shardwright.platforms.file_work import SECONDS as SAVE_SECONDS
from shardwright.platforms.file_work import parse_work, work_script
from shardwright.platforms.kubernetes.containers import VOLUME
from shardwright.platforms.kubernetes.control.client.api import SECONDS, Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.pods import POD_SCRIPT, PodState

SCRIPTS = "/etc/shardwright"
"""Where a server's container has the cluster's ConfigMap."""
_MOST_BYTES = 2**21
_MOST_PODS = 2
_ASIDE_SECONDS = 5.0
SAVE_CONNECT_SECONDS = 2.0
_CAUSE_CONNECT_SECONDS, _CAUSE_SECONDS = 5.0, 20.0
"""A dead node uses up the first limit; a busy one needs the second."""


def mounted_files(api: Api, pods: Iterable[PodState], directory: str, pattern: str = "*") -> dict[str, str]:
    """The files of a directory in the server's container, by name; none if no pod tells.

    A kubelet keeps the files of a ConfigMap or Secret after that is deleted.
    """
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


def link_age(api: Api, pod: str) -> float | None:
    """Seconds since its server last heard from a primary, by the pod's clock; None if it has no note, or can't be asked.

    A server forgets that when it takes over, so its probe notes it.
    """
    try:
        line = PodStreams(api).output(pod, (*POD_SCRIPT, "link-age"), SECONDS).strip()
    except OSError:
        return None
    return float(line) if line.isdigit() else None


def without_watcher(api: Api, pods: Iterable[PodState], port: int) -> set[str]:
    """The pods whose server was started without the guard's watcher. Leaves out those that can't be asked."""

    def lacks_watcher(pod: PodState) -> bool:
        try:
            return started_without_watcher(_start_token(api, pod.name, port, (pod.uid, pod.started)))
        except OSError, ShardwrightError:
            return False

    asked = [pod for pod in pods if pod.ready and pod.answers and not pod.serverless]
    return {pod.name for pod, lacks in zip(asked, api.run_parallel(lacks_watcher, asked), strict=True) if lacks}


@lru_cache(maxsize=512)
def _start_token(api: Api, pod: str, port: int, _start: tuple[str, str]) -> str:
    """The first line of the guard's mark `running`. A run needs it often, so it is read once for each start."""
    command = ("head", "-n", "1", f"{VOLUME}/{port}/.shardwright-running")
    return PodStreams(api).output(pod, command, _CAUSE_CONNECT_SECONDS).decode("ascii", "replace")


def last_saves(api: Api, pods: Iterable[str]) -> list[Work]:
    """How far the last saves of these ending pods are, for `Wait.work`. One that can't be entered shows none."""

    def read(pod: str) -> list[Work]:
        try:
            return parse_work(pod, PodStreams(api).script(pod, work_script(VOLUME), SAVE_CONNECT_SECONDS, SAVE_SECONDS))
        except OSError:
            return []

    return [work for works in api.run_parallel(read, pods) for work in works]


def any_files_aside(api: Api, pods: Iterable[PodState], data: str) -> bool:
    """Whether a running server has a set of files aside that may not expire yet. It costs one shell in each pod.

    Nothing else about a pod shows them: a primary that was cut off keeps its files without a restart.
    """
    script = f'for set in {data}/aside/*; do [ ! -f "$set/facts" ] || [ -e "$set/reported" ] || echo kept; done'

    def has_files(pod: str) -> bool:
        try:
            return "kept" in PodStreams(api).script(pod, script, _ASIDE_SECONDS, _ASIDE_SECONDS)
        except OSError:  # the files stay, and the next run asks again
            return False

    return any(api.run_parallel(has_files, [pod.name for pod in pods if pod.answers and not pod.serverless]))


def silence_cause(api: Api, pod: str) -> Finding | None:
    """Why its server does not answer, as `templates/kubernetes/liveness.sh` finds it; None if that is not known."""
    try:
        lines = PodStreams(api).script(pod, " ".join((*POD_SCRIPT, "cause")), _CAUSE_CONNECT_SECONDS, _CAUSE_SECONDS)
    except OSError, ShardwrightError:
        return None
    cause = lines[-1] if lines else ""
    log = f"kubectl logs -n {api.namespace} {pod} -c server"
    match cause:
        case "ca":
            text = "its server shows a certificate of another CA than that in tls.secret, or one that has expired"
            hint = f"shardwright deploy {ENVIRONMENT}  makes the servers load the files of the Secret"
            return Finding("tls-wrong-ca", Severity.ERROR, pod, text, hint)
        case "disk":
            hint = (
                "bring back its disk or NFS server, and it resumes by itself. A restart would lose unsaved writes. "
                f"To see its volume:  kubectl describe pod -n {api.namespace} {pod}"
            )
            return Finding("storage-silent", Severity.ERROR, pod, "its server waits for its disk", hint)
        case "full":
            hint = "stop the client that holds the most connections. If all are needed, then raise maxclients"
            return Finding("clients-full", Severity.ERROR, pod, "its server drops new connections (maxclients)", hint)
        case "busy":
            text = "its server is busy with one long task, or gets too little CPU"
            return Finding("node-silent", Severity.ERROR, pod, text, f"wait, and read its log:  {log}")
        case "stopped" | "stuck":
            hint = f"its liveness probe restarts it. Read its log:  {log}"
            return Finding("node-silent", Severity.ERROR, pod, f"its server process is {cause}", hint)
    return None
