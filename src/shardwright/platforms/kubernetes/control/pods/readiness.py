"""Waits until pods are Ready, or no longer are, and reports the kubelet's reason for those that are not.

A kubelet probes every 5 s. But it probes a container that is not ready at once when anything changes in its pod. So an
annotation ends the wait as early as shorter periods would, and costs no CPU between deploys.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from functools import partial
from uuid import uuid4

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import SECONDS, Api, if_allowed
from shardwright.platforms.kubernetes.control.pods.refresh_files import Output
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait, read_pods
from shardwright.platforms.kubernetes.manifests import LINGER
from shardwright.platforms.kubernetes.pods import NO_SHELL, POD_SCRIPT, PodState, last_warnings, remedy
from shardwright.waiting import Wait

LIMIT = 60.0
"""Time limit in seconds for the pods of a healthy cluster. A new replica waits up to 30 s for peers that are gone."""
WITHDRAW_LIMIT = 30.0
"""Time limit in seconds for two failed probes, which usually take up to 10 s, and for the nodes to learn of them."""


def await_ready(waiter: PodWait, names: Collection[str], limit: float, *, prompt: bool) -> dict[str, PodState]:
    """Wait until these pods are Ready, for at most `limit` seconds. Returns all pods of the cluster.

    With `prompt`, it annotates pods to have them probed at once.
    """
    wait = Wait(waiter.clock, limit, pause=0.1, longest_pause=1.0, progress=waiter.progress, phase="pods")
    next_prompt = 0.0
    for _ in wait:
        pods = read_pods(waiter.api, waiter.cluster)
        waited = wait.waited
        late = [name for name in names if not is_ready(pods.get(name))]
        if not late or waited >= limit:  # no pod is annotated after the last look
            break
        if prompt and waited >= next_prompt:
            waiter.api.run_parallel(partial(_prompt, waiter.api), late)
            next_prompt = 2 * waited + 0.7  # each failed probe is an Event, and a kubelet drops frequent ones
        if waited > 1:
            wait.tell(f"{late[0]} is not Ready yet", len(names) - len(late), len(names))
    return pods


def _prompt(api: Api, pod: str) -> None:
    if_allowed(lambda: api.mark("Pod", pod, annotations={"shardwright/probe": uuid4().hex}))


def unready_findings(api: Api, unready: Collection[PodState]) -> Iterator[Finding]:
    """An error for each of these pods, with the message of its last failed probe."""
    events = if_allowed(lambda: api.objects("Event", fieldSelector="reason=Unhealthy")) if unready else ()
    probes = last_warnings(events or ())
    for pod in unready:
        _, probe = probes.get(pod.uid, ("", ""))
        reasons = ["it is being deleted"] if pod.leaving else [pod.unready, *map(str, pod.stopped), probe]
        words = " ".join("; ".join(filter(None, reasons)).split()) or "no details"
        text = f"pod {pod.name} is not Ready, so the Service sends no clients to it: {words}"
        hint = f"kubectl describe pod -n {api.namespace} {pod.name}"
        if pod.stopped and not pod.leaving:
            sidecar = pod.stopped[0]
            if NO_SHELL.search(sidecar.words):
                hint = remedy(sidecar.reason, sidecar.words, api.namespace, pod.name)
            elif sidecar.reason == "CrashLoopBackOff":
                hint = f"kubectl logs -n {api.namespace} {pod.name} -c {sidecar.name}"
        if "no member" in probe:
            hint = f"shardwright deploy {ENVIRONMENT}  adds it"
        yield Finding("pod-not-ready", Severity.ERROR, pod.name, text, hint)


def withdraw(waiter: PodWait, names: Iterable[str], output: Output) -> None:
    """Take these pods out of the Service for clients, and wait for that. Leaves those that can't be entered.

    That includes pods that are not Ready: a probe may be about to pass, or a node may still send them clients.
    """
    pods = read_pods(waiter.api, waiter.cluster)

    def withdrawn(name: str) -> str:
        with suppress(OSError):
            return name if output(name, (*POD_SCRIPT, "withdraw"), SECONDS) == b"withdrawn" else ""
        return ""

    running = (name for name in names if name in pods and pods[name].running)
    leaving = [*filter(None, waiter.api.run_parallel(withdrawn, running))]
    if not leaving:
        return
    # The wait ends when none of them has been Ready for `LINGER` seconds.
    wait = Wait(waiter.clock, LINGER, pause=0.5, progress=waiter.progress, phase="pods")
    for _ in wait:
        pods = read_pods(waiter.api, waiter.cluster)
        if ready := [name for name in leaving if is_ready(pods.get(name))]:
            wait.limit = min(wait.waited + LINGER, WITHDRAW_LIMIT)
            wait.tell(f"{ready[0]} leaves the Service", len(leaving) - len(ready), len(leaving))


def is_ready(pod: PodState | None) -> bool:
    """Whether Services send clients to the pod."""
    return pod is not None and pod.ready and not pod.leaving
