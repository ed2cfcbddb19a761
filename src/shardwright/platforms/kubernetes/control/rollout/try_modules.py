"""`try_modules`: loads the modules in a pod of its own, before the members get a new template."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack

from shardwright.errors import ApplyError
from shardwright.model.progress import Progress, reporting
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api, Status
from shardwright.platforms.kubernetes.control.pods.trial_sets import START_LIMIT, end_trials, running_trial, watch_trial
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.platforms.kubernetes.trial_pod import LOADED, trial_name, trial_result, trial_set
from shardwright.platforms.module_trial import HINT
from shardwright.ports import Clock
from shardwright.spec.model import ClusterSpec
from shardwright.waiting import Wait

PHASE = "try the modules"


def try_modules(
    api: Api, clock: Clock, spec: ClusterSpec, changes: Sequence[ObjectChange], progress: Progress
) -> tuple[Finding, ...]:
    """Try the modules if `changes` give pods a new template. Returns a warning if the trial pod does not run.

    Raises:
        ApplyError: ``module-unloadable``.
    """
    change = next(filter(_has_new_template, changes), None)
    if change is None or not spec.modules:
        return ()
    with reporting(progress, PHASE) as phase:
        warnings = _run_trial(api, clock, spec, change)
        if warnings:
            phase.result = "skipped, because the trial pod did not run"
    return warnings


def _run_trial(api: Api, clock: Clock, spec: ClusterSpec, change: ObjectChange) -> tuple[Finding, ...]:
    end_trials(api, spec.name)
    with ExitStack() as trial:
        # Only a rejected StatefulSet is a warning. A later error could hide modules that did not load.
        try:
            owner = trial.enter_context(running_trial(api, trial_set(spec, change.manifest.text)))
        except Status as status:
            return (_untried(spec, str(status)),)
        result = _await_result(api, clock, spec, owner)
    if not result:
        return (_untried(spec, "it found no node, no image or no quota in time"),)
    if result != LOADED:
        text = f"the pods can't load their modules; a trial server says: {result}"
        raise ApplyError("module-unloadable", text, hint=HINT)
    return ()


def _has_new_template(change: ObjectChange) -> bool:
    paths = [field.path for field in change.fields] or ["spec.template"]
    return change.manifest.kind == "StatefulSet" and any(path.startswith("spec.template") for path in paths)


def _await_result(api: Api, clock: Clock, spec: ClusterSpec, owner: str) -> str:
    """The result of the pod whose StatefulSet has the ID `owner`; empty if there is none in time."""
    for pod in watch_trial(api, Wait(clock, START_LIMIT, pause=0.5), spec.name, owner):
        if pod is not None and (result := trial_result(pod)):
            return result
    return ""


def _untried(spec: ClusterSpec, why: str) -> Finding:
    text = f"the modules were not tried before the pods got them: {trial_name(spec)} did not run ({why})"
    return Finding("modules-untried", Severity.WARNING, spec.name, text, "leave room for one more pod like a server's")
