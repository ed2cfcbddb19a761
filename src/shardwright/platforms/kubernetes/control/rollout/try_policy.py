"""Carries out a `PolicyTrial`. Each function raises `ShardwrightError` if the API server rejects a request."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass
from uuid import uuid4

from shardwright.errors import ApplyError, choices
from shardwright.model.progress import Progress, reporting
from shardwright.platforms.kubernetes.control.client.api import MANAGER, Api, Object
from shardwright.platforms.kubernetes.control.pods.trial_sets import LIMIT, end_trials, watch_trial
from shardwright.platforms.kubernetes.control.pods.watch_pods import GRACE
from shardwright.platforms.kubernetes.pods import HOPELESS, last_warnings, pod_state, remedy
from shardwright.platforms.kubernetes.policy_trial import (
    APPLY_SECONDS,
    BusPort,
    PolicyTrial,
    trial_policy,
    trial_prefix,
)
from shardwright.platforms.kubernetes.trial_pod import TRIAL, trial_result
from shardwright.ports import Clock
from shardwright.waiting import Wait

PHASE = "try the NetworkPolicy"
GONE_LIMIT = 30.0
"""Seconds for the pods to end. Until then, they count against the quota that the servers need."""
CREATE_LIMIT = 15.0
"""Seconds for which the namespace may refuse a pod. A quota may still count pods that have just ended."""


def try_policy(api: Api, clock: Clock, trial: PolicyTrial, progress: Progress) -> None:
    """Return if a NetworkPolicy keeps one pod from the bus port of another. Leaves no object.

    Raises:
        PlanError: ``bus-unprotected``.
        ApplyError: ``policy-untried``.
    """
    cluster, policy, suffix = trial.spec.name, trial.policy, uuid4().hex[:6]
    pods = _TrialPods(api, clock, cluster, progress)
    with reporting(progress, PHASE) as phase:
        try:
            # An apply, because a Role can limit that to one name.
            query = {"fieldManager": MANAGER, "force": "true"}
            api.call("PATCH", api.path(policy.kind, policy.name), policy.text, kind="apply-patch+yaml", query=query)
            address = pods.run(trial.listener(suffix), _address)
            result = pods.run(trial.prober(suffix, address), trial_result)
            if result == BusPort.OPEN:
                raise trial.refusal()
            if result != BusPort.CLOSED:
                raise _without_answer(api, trial, result)
        finally:
            end_policy_trial(api, clock, cluster)
        phase.result = "it closes the bus"


def end_policy_trial(api: Api, clock: Clock, cluster: str) -> None:
    """Delete the objects of a trial, also those that a killed run has left."""
    prefix = trial_prefix(cluster)
    end_trials(api, cluster, prefix)

    def remaining() -> list[Object]:
        return [pod for pod in api.objects("Pod", f"{TRIAL}={cluster}") if pod["metadata"]["name"].startswith(prefix)]

    Wait(clock, GONE_LIMIT).still_missing(remaining)
    api.delete("NetworkPolicy", trial_policy(cluster))


@dataclass(frozen=True, slots=True)
class _TrialPods:
    api: Api
    clock: Clock
    cluster: str
    progress: Progress

    def run(self, stateful_set: Object, answer_of: Callable[[Object], str]) -> str:
        """Create a StatefulSet, and wait until its pod has an answer. It gets as long as a server's pod would."""
        api, name = self.api, stateful_set["metadata"]["name"]
        created = api.call("POST", api.path("StatefulSet"), json.dumps(stateful_set))
        assert created is not None
        wait = Wait(self.clock, LIMIT, longest_pause=2.0, progress=self.progress, phase=PHASE)
        reason = words = ""
        for pod in watch_trial(api, wait, self.cluster, created["metadata"]["uid"]):
            if pod is not None and (answer := answer_of(pod)):
                return answer
            if pod is not None:
                state = pod_state(pod)
                reason, words = "running" if state.running else state.reason, state.words
            elif wait.waited > CREATE_LIMIT:
                events = api.objects("Event", fieldSelector=f"involvedObject.name={name}")
                reason, words = last_warnings(events).get(name, ("", ""))
            if reason in HOPELESS and wait.waited > GRACE:
                break
            wait.tell(f"{name}-0: {reason or 'starting'} {words[:120]}".strip())
        way = remedy(reason, words, api.namespace, f"{name}-0")
        if name in way:  # that pod is about to be deleted
            way = f"see  kubectl events -n {api.namespace}"
        raise _untried(f"after {wait.waited:.0f} s, its pod says {reason or 'starting'}: {words or 'no details'}", way)


def _address(pod: Object) -> str:
    state = pod_state(pod)
    return state.address if state.running else ""


def _without_answer(api: Api, trial: PolicyTrial, result: str) -> ApplyError:
    """A silent bus port shows nothing while the control port is silent, too."""
    way = "check that the image has the server, a shell, and bash, busybox or nc"
    if result != BusPort.UNREACHED:
        return _untried(f"its second pod has ended with: {result}", way)
    label = f"{TRIAL}={trial.spec.name}"
    for pod in api.objects("Pod", label):
        if (words := pod_state(pod).words) not in ("", result):
            return _untried(f"its server has ended: {words}", way)
    found = (
        f"for {APPLY_SECONDS} s, one pod has not reached the other on port {trial.ports[0]}, which the policy admits"
    )
    return _untried(
        found, f"let pods with the label {label} reach each other there, also in policies of Calico or Cilium"
    )


def _untried(found: str, way: str) -> ApplyError:
    hint = choices(
        f"{way}; then deploy again",
        "if you know that only the members reach the bus, set  security.trusted_network: true",
    )
    return ApplyError("policy-untried", f"the trial of the NetworkPolicy has no result: {found}", hint=hint)
