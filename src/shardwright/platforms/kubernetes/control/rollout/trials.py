"""Tries new images and modules in a pod of their own, before the members get a new template.

The engine's image is tried only for a server without a replica. Elsewhere, the first replica that restarts is the trial.
Sidecars are tried everywhere. A namespace without room for the pod gets a warning, because a refusal would block each of
its upgrades. A rolling restart that nobody has asked for is stricter: see `engine_on_node`.
"""

from __future__ import annotations

import re
import shlex
from base64 import b64decode
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from uuid import uuid4

from shardwright.engines import Version, blocked, engine_of, identify_binary
from shardwright.errors import ApplyError, PlanError, ShardwrightError
from shardwright.model.process import SERVER
from shardwright.model.progress import Progress, reporting
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.containers import sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import Api, Object, Status, if_allowed
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.pods.trial_sets import START_LIMIT, end_trials, running_trial, watch_trial
from shardwright.platforms.kubernetes.control.rollout.outdated_pods import read_templates
from shardwright.platforms.kubernetes.image_change import rejected_by_version
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.platforms.kubernetes.plan import Rollout
from shardwright.platforms.kubernetes.pod_names import is_serverless, pods_of, set_name
from shardwright.platforms.kubernetes.pods import (
    HOPELESS,
    NO_SHELL,
    PodState,
    last_warnings,
    pod_state,
    remedy,
    server_container,
)
from shardwright.platforms.kubernetes.template_changes import new_images
from shardwright.platforms.kubernetes.trial_pod import (
    LOADED,
    STARTED,
    TriedSidecar,
    image_set,
    only_on_node,
    trial_name,
    trial_result,
    trial_set,
)
from shardwright.platforms.module_trial import HINT
from shardwright.ports import Clock
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.sidecars import IMAGES
from shardwright.spec.text.yaml_lines import load_own
from shardwright.waiting import Wait

CONNECT_SECONDS, ANSWER_SECONDS = 5.0, 10.0
PULL_PATIENCE = 45.0
"""Seconds after which a pull that fails ends the trial. The kubelet has tried it three times by then."""
_SMALL = {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"}}
_CORRECT = "correct the image in cluster.yml"


class _NoRoom(Exception):
    """The trial's pod was not created, or has found no node."""


def try_images(api: Api, clock: Clock, rollout: Rollout, progress: Progress) -> tuple[Finding, ...]:
    """Try new sidecars, and the images that the only server of a shard is to get. Warns if there is no room for that.

    Raises:
        ApplyError: ``image-unusable``.
        PlanError: its version can't take the data or the settings.
    """
    spec = rollout.blueprint.spec
    # A server that is down has nothing to lose, and the image may repair it.
    servers = [pod for pod in rollout.snapshot.pods.values() if pod.answers and not pod.serverless]
    serving = Counter(pod.shard for pod in servers)
    if 1 not in serving.values() and not (servers and (spec.exporter or spec.haproxy)):
        return ()
    end_trials(api, spec.name, _prefix(spec))
    sets = {one.name: one.text for one in rollout.blueprint.first if one.kind == "StatefulSet"}
    templates = read_templates(api, spec.name) if 1 in serving.values() else rollout.snapshot.templates
    new_programs = _new_programs(api, rollout)
    one_of_each_shard = {pod.shard: pod for pod in servers}
    # The servers without a replica come first, because more is tried for them.
    for pod in sorted(one_of_each_shard.values(), key=lambda pod: serving[pod.shard]):
        name, is_alone = set_name(spec.name, pod.shard), serving[pod.shard] == 1
        is_written = any(change.manifest.name == name for change in rollout.changes)
        if name not in sets or not (is_alone or is_written or new_programs):
            continue
        stateful_set = load_own(sets[name])
        template = stateful_set["spec"]["template"]
        old = rollout.snapshot.sets.get(name, stateful_set)["spec"]["template"]
        if is_alone or name not in rollout.snapshot.sets:  # not the pod itself: webhooks may have rewritten its images
            old = templates.get(pod.revision, old)
        images = new_images(old, template)
        sidecars = _new_sidecars(rollout, old, template, new_programs)
        if sidecars or (images and is_alone):
            with reporting(progress, "try the image") as phase:
                try:
                    trial = _run_images(api, clock, spec, template, images, sidecars, pod.node)
                except _NoRoom as obstacle:
                    phase.result = "skipped, because the trial pod did not run"
                    message = f"the new image was not tried before {pod.name} got it: {obstacle}"
                    hint = "leave room for one more small pod"
                    return (Finding("image-untried", Severity.WARNING, spec.name, message, hint),)
                if is_alone:
                    _judge_image(api, spec, pod, trial_result(trial))
                for sidecar in sidecars:
                    _judge_sidecar(sidecar, trial_result(trial, sidecar.section))
            break  # all shards have the same images
    return ()


def engine_on_node(
    api: Api, clock: Clock, spec: ClusterSpec, template: Object, node: str, meanwhile: Callable[[], object]
) -> tuple[str, Version] | str:
    """Product and version of the server that this node starts from the template; or why it starts none, in words.

    The first pull that fails ends the trial. `meanwhile` is called at each look, and may end it by an error.
    """
    end_trials(api, spec.name, _prefix(spec))
    try:
        trial = _run_images(api, clock, spec, only_on_node(template, node), (), (), node, 0.0, meanwhile)
    except _NoRoom as obstacle:
        return f"a trial pod does not run on node {node}: {obstacle}"
    except ApplyError as failure:
        return failure.message
    result = trial_result(trial)
    return identify_binary(result) if result.startswith(STARTED) else f"it starts no server on node {node}: {result}"


def _programs(spec: ClusterSpec) -> dict[str, str]:
    """The program of each sidecar, by its section in `cluster.yml`."""
    sections = {"exporter": spec.exporter, "haproxy": spec.haproxy}
    return {section: sidecar.program for section, sidecar in sections.items() if sidecar}


def _new_programs(api: Api, rollout: Rollout) -> list[str]:
    """The sections whose program no deployed script starts. Only those scripts name it, and no template."""
    spec = rollout.blueprint.spec
    name = sidecar_secret(spec.name)
    if not any(str(change.manifest) == f"Secret {name}" for change in rollout.changes):
        return []
    # Without that Secret, either the containers are new, or it has to come back without delay.
    if (secret := api.get("Secret", name)) is None:
        return []
    scripts = "\n".join(b64decode(text).decode() for text in (secret.get("data") or {}).values())
    sections = []
    for section, program in _programs(spec).items():
        if not re.search(rf"^(exec |program=){re.escape(shlex.quote(program))}\s", scripts, re.MULTILINE):
            sections.append(section)
    return sections


def _new_sidecars(rollout: Rollout, old: Object, template: Object, new_programs: Collection[str]) -> list[TriedSidecar]:
    """The sidecars of a template that have a new program, or another image than in the `old` one."""
    old_images = {container["name"]: container["image"] for container in old["spec"]["containers"]}
    containers = {container["name"]: container for container in template["spec"]["containers"]}
    programs = _programs(rollout.blueprint.spec)
    sidecars = {}
    for process in rollout.blueprint.processes:
        section, container = process.program, containers.get(process.name)
        if not process.sidecar or container is None:
            continue
        if container["image"] != old_images.get(process.name) or section in new_programs:
            program = programs[section]
            # A patch may bring it on a volume, which the trial lacks.
            directories = [mount["mountPath"].rstrip("/") for mount in container["volumeMounts"]]
            is_mounted = any(f"{program}/".startswith(f"{directory}/") for directory in directories)
            sidecars[section] = TriedSidecar(section, container["image"], "" if is_mounted else program)
    return [*sidecars.values()]


def _run_images(
    api: Api,
    clock: Clock,
    spec: ClusterSpec,
    template: Object,
    images: Sequence[str],
    sidecars: Sequence[TriedSidecar],
    node: str,
    patience: float = PULL_PATIENCE,
    meanwhile: Callable[[], object] = tuple,
) -> Object:
    """Returns the pod of the trial, when all its containers have a result."""
    obstacles = []
    # A LimitRange or a quota may ask for more than a small pod has.
    for resources in (_SMALL, server_container(template).get("resources") or {}):
        name = _prefix(spec) + uuid4().hex[:6]
        manifest = image_set(spec, name, template, images, node, resources, sidecars)
        try:
            with running_trial(api, manifest) as owner:
                tried = [SERVER, *(one.section for one in sidecars)]
                return _await_images(api, clock, spec, name, owner, tried, patience, meanwhile)
        except (Status, _NoRoom) as obstacle:
            obstacles.append(str(obstacle))
    if any(image in obstacles[0] for image in images):  # a policy would turn down the server's pod, too
        raise _unusable(obstacles[0], _CORRECT)
    raise _NoRoom(obstacles[0])


def _await_images(
    api: Api,
    clock: Clock,
    spec: ClusterSpec,
    name: str,
    owner: str,
    tried: Collection[str],
    patience: float,
    meanwhile: Callable[[], object],
) -> Object:
    wait = Wait(clock, 2 * START_LIMIT, pause=0.3, longest_pause=1.0)
    refusals = f"involvedObject.name={name},reason=FailedCreate"
    pod = None
    for found in watch_trial(api, wait, spec.name, owner):
        meanwhile()
        if found is None:
            # An event only shortens the wait.
            events = if_allowed(lambda: api.objects("Event", fieldSelector=refusals))
            if warning := last_warnings(events or ()).get(name):
                raise _NoRoom(warning[1])
            continue
        pod = pod_state(found)
        containers = found["status"].get("containerStatuses") or ()
        for container in containers:
            waiting = container["state"].get("waiting") or {}
            reason, words = waiting.get("reason", ""), waiting.get("message", "")
            if "Image" in reason and (reason in HOPELESS or wait.waited >= patience):
                hint = f"{_CORRECT}; or {remedy(reason, words, api.namespace, pod.name)}"
                raise _unusable(f"{reason}: {words}, on node {pod.node}", hint)
        are_pulled = all(container.get("imageID") or container["name"] in tried for container in containers)
        if are_pulled and all(trial_result(found, container) for container in tried):
            return found
    if pod is None or not pod.node:
        raise _NoRoom(pod.words if pod is not None else "Kubernetes has not created its pod")
    text = f"its pod has not run after {wait.waited:.0f} s on node {pod.node}: {pod.words or 'it still starts'}"
    raise _unusable(text, f"see  kubectl events -n {api.namespace}; then deploy again")


def _judge_sidecar(sidecar: TriedSidecar, result: str) -> None:
    if result == STARTED:
        return
    section, image = sidecar.section, sidecar.image
    if NO_SHELL.search(result):
        why = f"{image} has no shell, which the pods need to start the {section}"
        raise _unusable(why, f"name an image with a shell in {section}.image, such as {_with_shell(sidecar)}")
    hint = f"set {section}.program to the path of the program in that image, or correct {section}.image"
    raise _unusable(f"{image} can't start the {section}: {result}", hint)


def _with_shell(sidecar: TriedSidecar) -> str:
    """The `-alpine` tag of an official image, also in a mirror. For any other image, the official one."""
    official = IMAGES[sidecar.section][0]
    path, slash, last = sidecar.image.partition("@")[0].rpartition("/")
    name, _, tag = last.partition(":")
    if name != official.rpartition("/")[2].partition(":")[0] or "alpine" in tag:
        return official
    return f"{path}{slash}{name}:{'alpine' if tag in ('', 'latest') else f'{tag}-alpine'}"


def _judge_image(api: Api, spec: ClusterSpec, pod: PodState, result: str) -> None:
    """A tag such as `latest`, or a digest, tells the version only now."""
    image = pods_of(spec).image
    if not result.startswith(STARTED):
        raise _unusable(f"{image} starts no server: {result}", _CORRECT)
    new, old = identify_binary(result), engine_in(api, pod.name, engine_of(spec.engine.product.value).server)
    if new == old:
        return
    # With replicas, this may be the way back from an upgrade that is not finished: see `refuse_image_change`.
    if old is not None and not spec.replicas and (reason := blocked(*old, *new, field="kubernetes.image")):
        raise PlanError(reason.code, f"{pod.name} can't get the image {image}: {reason.reason}", hint=reason.way)
    if errors := rejected_by_version(spec, new[1]):
        raise errors[0]


def engine_in(api: Api, pod: str, server: str) -> tuple[str, Version] | None:
    """Product and version of the program `server` in a pod; None if the pod can't be asked."""
    try:
        output = PodStreams(api).script(pod, f"{server} --version", CONNECT_SECONDS, ANSWER_SECONDS)
        return identify_binary("\n".join(output))
    except OSError, ShardwrightError:
        return None


def _unusable(why: str, hint: str) -> ApplyError:
    return ApplyError("image-unusable", f"a new image has failed its trial, so no server was stopped: {why}", hint=hint)


def _prefix(spec: ClusterSpec) -> str:
    return f"{spec.name[:38]}-trial-"


def changes_to_try(rollout: Rollout) -> Sequence[ObjectChange]:
    """The changes for `try_modules`. If no server can judge new rules for modules, all StatefulSets count as new."""
    has_rules = any(need.modules and not need.of_role for need in rollout.blueprint.spec.security.needs)
    has_new_secret = any(change.manifest.kind == "Secret" for change in rollout.changes)
    has_server = any(pod.answers and not pod.serverless for pod in rollout.snapshot.pods.values())
    if has_rules and has_new_secret and not has_server:
        return [ObjectChange(manifest) for manifest in rollout.blueprint.first]
    return rollout.changes


def try_modules(
    api: Api, clock: Clock, spec: ClusterSpec, changes: Sequence[ObjectChange], progress: Progress
) -> tuple[Finding, ...]:
    """Try the modules if `changes` give pods a new template. Returns a warning if the trial pod does not run.

    Raises:
        ApplyError: ``module-unloadable``.
    """
    change = next(
        (one for one in changes if one.has_new_template and not is_serverless(f"{one.manifest.name}-0")), None
    )
    if change is None or not spec.modules:
        return ()
    with reporting(progress, "try the modules") as phase:
        if obstacle := _run_modules(api, clock, spec, change):
            phase.result = "skipped, because the trial pod did not run"
            text = f"the modules were not tried before the pods got them: {trial_name(spec)} did not run ({obstacle})"
            hint = "leave room for one more pod like a server's"
            return (Finding("modules-untried", Severity.WARNING, spec.name, text, hint),)
    return ()


def _run_modules(api: Api, clock: Clock, spec: ClusterSpec, change: ObjectChange) -> str:
    """Returns why the trial pod did not run; empty if it did."""
    end_trials(api, spec.name)
    with ExitStack() as trial:
        # Only a rejected StatefulSet is a warning. A later error could hide modules that did not load.
        try:
            owner = trial.enter_context(running_trial(api, trial_set(spec, change.manifest.text)))
        except Status as status:
            return str(status)
        result = _await_modules(api, clock, spec, owner)
    if result and result != LOADED:
        text = f"the pods can't load their modules; a trial server says: {result}"
        raise ApplyError("module-unloadable", text, hint=HINT)
    return "" if result else "it found no node, no image or no quota in time"


def _await_modules(api: Api, clock: Clock, spec: ClusterSpec, owner: str) -> str:
    """The result of the pod whose StatefulSet has the ID `owner`; empty if there is none in time."""
    for pod in watch_trial(api, Wait(clock, START_LIMIT, pause=0.5), spec.name, owner):
        if pod is not None and (result := trial_result(pod)):
            return result
    return ""
