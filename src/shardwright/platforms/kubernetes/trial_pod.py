"""Pods like those of the servers, without data: they try modules or images, or give a copy of the engine. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from shardwright.engines import engine_of
from shardwright.model.process import SERVER
from shardwright.platforms.kubernetes.ownership import INSTANCE, MANAGED_BY, SHARD
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import NO_SHELL, Object, last_end, server_status
from shardwright.platforms.kubernetes.template_changes import pull_policies
from shardwright.platforms.module_trial import trial_script
from shardwright.rendering import render
from shardwright.spec.model import ClusterSpec
from shardwright.spec.text.yaml_lines import load_own

TRIAL = "shardwright/module-trial"
"""The label of the trial pod. It lacks the labels by which Services and deploys find members."""
LOADED = "modules loaded"
STARTED = "started:"
WAIT = "trap exit TERM; while :; do sleep 3600 & wait; done"
_TRY_IMAGE = f"""\
exec >/dev/termination-log 2>&1
has() {{ command -v "$1" >/dev/null; }}
if ! has awk || ! has sed || ! {{ has bash || has busybox || has nc; }}; then
    echo 'it lacks awk, sed, or all of bash, busybox and nc'
    exit
fi
sh -c "$1" sh /tmp && echo {STARTED} && "$2" -v
"""
_TRY_SIDECAR = f"""\
exec >>/dev/termination-log 2>&1
if [ $# = 0 ]; then echo {STARTED} && exit; fi
"$1" "$2" >/dev/null &
program=$!
(sleep 5 && kill "$program") >/dev/null 2>&1 &
wait "$program"
case $? in
126 | 127) ;;
*) echo {STARTED} >/dev/termination-log ;;
esac
"""
"""Only the shell's codes for a program that it can't run count: a user's wrapper may reject the flag, or ignore it."""
_VERSION_FLAGS = {"exporter": "-version", "haproxy": "-v"}
_OUR_VOLUMES = ("config", "secret", "tls", "sidecars", "data")
_OUR_CONTAINERS = ("hosts", "sentinel")
_NOT_FOR_TRIAL = ("startupProbe", "livenessProbe", "readinessProbe", "lifecycle", "ports")


@dataclass(frozen=True, slots=True)
class TriedSidecar:
    """A program beside the servers, with its section in `cluster.yml`. `program` is empty if a volume has it."""

    section: str
    image: str
    program: str


def trial_name(spec: ClusterSpec) -> str:
    """The name of the trial's StatefulSet."""
    return f"{spec.name}-modules"


def trial_set(spec: ClusterSpec, stateful_set: str) -> dict[str, Any]:
    """A StatefulSet with one pod that tries the modules, from the manifest of a shard.

    The pod has the image, the IDs, and the volumes and init containers of patches. It has no data and no passwords. A
    deploy has no right to create pods directly.
    """
    whole = load_own(stateful_set)
    script = trial_script(f"{engine_of(spec.engine.product.value).product}-server", spec.modules, spec.security.needs)
    # The container ends after the trial, with the result as its termination message.
    wrapper = f'{{ mkdir -p /tmp/trial && sh -c "$1" sh /tmp/trial && echo {LOADED}; }} >/dev/termination-log 2>&1'
    fields = {
        "command": ["sh", "-c", wrapper, "sh", script.replace("$", "$$")],
        "terminationMessagePath": "/dev/termination-log",
    }
    return _single_set(spec, trial_name(spec), whole["spec"]["template"], fields)


def image_set(
    spec: ClusterSpec,
    name: str,
    template: Mapping[str, Any],
    images: Sequence[str],
    node: str,
    resources: Mapping[str, Any],
    sidecars: Sequence[TriedSidecar] = (),
) -> dict[str, Any]:
    """A StatefulSet with one pod that starts an empty server, runs the programs of `sidecars`, and pulls `images`.

    It prefers the server's `node`, which then need not pull while the server is down. It has none of the user's volumes
    and init containers: the server may hold the former, and the latter may need its data.
    """
    program = engine_of(spec.engine.product.value).server
    fields = {
        "command": ["sh", "-c", _TRY_IMAGE, "sh", trial_script(program, ()).replace("$", "$$"), program],
        "terminationMessagePath": "/dev/termination-log",
        "resources": resources,
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],  # noqa: S108 - the pod's own
    }
    manifest = _single_set(spec, name, template, fields)
    pod = manifest["spec"]["template"]["spec"]
    pod |= {"initContainers": [], "volumes": [{"name": "tmp", "emptyDir": {}}]}
    server, policies = pod["containers"][0], pull_policies(template)
    for sidecar in sidecars:
        words = [sidecar.program, _VERSION_FLAGS[sidecar.section]] if sidecar.program else []
        command = [word.replace("$", "$$") for word in ("sh", "-c", _TRY_SIDECAR, "sh", *words)]
        image_fields = {"image": sidecar.image, "imagePullPolicy": policies[sidecar.image]}
        pod["containers"].append(server | image_fields | {"name": sidecar.section, "command": command})
    started = [container["image"] for container in pod["containers"]]
    for number, image in enumerate(images):
        if image not in started:  # it is from a patch. Only the pull counts, so it need not have that command
            own = {"name": f"pull-{number}", "image": image, "imagePullPolicy": policies[image], "command": ["true"]}
            pod["containers"].append(server | own)
    on_node = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    affinity = pod.setdefault("affinity", {}).setdefault("nodeAffinity", {})
    affinity["preferredDuringSchedulingIgnoredDuringExecution"] = [{"weight": 100, "preference": on_node}]
    return manifest


def only_on_node(template: Object, node: str) -> dict[str, Any]:
    """The template of pods that run on this node or nowhere. What else it demands of nodes still holds."""
    bound = deepcopy(dict(template))
    affinity = bound["spec"].setdefault("affinity", {}).setdefault("nodeAffinity", {})
    required = affinity.setdefault("requiredDuringSchedulingIgnoredDuringExecution", {"nodeSelectorTerms": [{}]})
    for term in required["nodeSelectorTerms"]:
        term.setdefault("matchFields", []).append({"key": "metadata.name", "operator": "In", "values": [node]})
    return bound


def waiting_set(spec: ClusterSpec, name: str, template: Mapping[str, Any], architecture: str) -> dict[str, Any]:
    """Like `trial_set`, with a small pod that only waits, on a node of this architecture."""
    fields = {
        "command": ["sh", "-c", WAIT],
        "resources": json.loads(pods_of(spec).sidecar_resources),
    }
    manifest = _single_set(spec, name, template, fields)
    manifest["spec"]["template"]["spec"].setdefault("nodeSelector", {})["kubernetes.io/arch"] = architecture
    return manifest


def copy_command(spec: ClusterSpec, directory: str) -> list[str]:
    """The command that copies the engine to `directory`, in a container with the servers' image."""
    product, modules = engine_of(spec.engine.product.value).product, (module.path for module in spec.modules)
    return ["sh", "-c", render("kubernetes/copy-engine.sh", {}), "sh", directory, product, *modules]


def _single_set(
    spec: ClusterSpec, set_name: str, template: Mapping[str, Any], fields: Mapping[str, Any]
) -> dict[str, Any]:
    """`fields` replace those of the server's container."""
    pod = deepcopy(template["spec"])
    server = next(one for one in pod["containers"] if one["name"] == SERVER)
    container = {name: value for name, value in server.items() if name not in _NOT_FOR_TRIAL}
    container["volumeMounts"] = [mount for mount in server["volumeMounts"] if mount["mountPath"] != "/etc/hosts"]
    volumes = [volume for volume in pod["volumes"] if volume["name"] not in _OUR_VOLUMES]
    empty = [{"name": name, "emptyDir": {}} for name in _OUR_VOLUMES]
    pod |= {
        "containers": [{**container, **fields}],
        "initContainers": [one for one in pod.get("initContainers", ()) if one["name"] not in _OUR_CONTAINERS],
        "volumes": [*volumes, *empty],
    }
    pod.pop("topologySpreadConstraints", None)
    pod.get("affinity", {}).pop("podAntiAffinity", None)
    return set_of_one(set_name, template, {TRIAL: spec.name}, pod)


def set_of_one(name: str, template: Object, own: dict[str, str], pod: Object) -> dict[str, Any]:
    """A StatefulSet with one `pod`. It has the labels of the servers' `template`, with its `own` for those of members."""
    members = (INSTANCE, MANAGED_BY, SHARD)
    labels = {key: value for key, value in template["metadata"]["labels"].items() if key not in members} | own
    metadata, spec = template["metadata"] | {"labels": labels}, {**pod, "terminationGracePeriodSeconds": 1}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "serviceName": name,
            "selector": {"matchLabels": own},
            "template": {"metadata": metadata, "spec": spec},
        },
    }


def trial_result(pod: Mapping[str, Any], container: str = SERVER) -> str:
    """The termination message of a container of the trial; empty while it has not ended."""
    status = server_status(pod, container)
    if ended := last_end(status):
        return " ".join(str(ended.get("message", "")).split()) or str(ended.get("reason", "it ended"))
    # Some runtimes look for the command before they create the container, which then never ends.
    message: str = status.get("state", {}).get("waiting", {}).get("message", "")
    return message if NO_SHELL.search(message) else ""
