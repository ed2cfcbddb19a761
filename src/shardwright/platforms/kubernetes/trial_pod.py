"""The pod that tries the modules before the members get them. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from shardwright.engines import engine_of
from shardwright.model.process import SERVER
from shardwright.platforms.kubernetes.ownership import INSTANCE, MANAGED_BY
from shardwright.platforms.module_trial import trial_script
from shardwright.spec.model import ClusterSpec
from shardwright.spec.yaml_lines import read_yaml

TRIAL = "shardwright/module-trial"
"""The label of the trial pod. It lacks the labels by which Services and deploys find members."""
LOADED = "modules loaded"
_OUR_VOLUMES = ("config", "secret", "tls", "sidecars")
_OUR_CONTAINERS = ("hosts", "sentinel")
_NOT_FOR_TRIAL = ("startupProbe", "livenessProbe", "readinessProbe", "lifecycle", "ports")


def trial_name(spec: ClusterSpec) -> str:
    """The name of the trial's StatefulSet."""
    return f"{spec.name}-modules"


def trial_set(spec: ClusterSpec, stateful_set: str) -> dict[str, Any]:
    """A StatefulSet with one pod that tries the modules, from the manifest of a shard.

    The pod has the image, the IDs, and the volumes and init containers of patches. It has no data and no passwords. A
    deploy has no right to create pods directly.
    """
    whole: Any = read_yaml(stateful_set, spec=False).data
    template = whole["spec"]["template"]
    pod, own = template["spec"], {TRIAL: spec.name}
    members = (INSTANCE, MANAGED_BY, "shardwright/shard")
    labels = {name: value for name, value in template["metadata"]["labels"].items() if name not in members}
    volumes = [volume for volume in pod["volumes"] if volume["name"] not in _OUR_VOLUMES]
    empty = [{"name": name, "emptyDir": {}} for name in (*_OUR_VOLUMES, "data")]
    pod |= {
        "containers": [_trial_container(spec, next(one for one in pod["containers"] if one["name"] == SERVER))],
        "initContainers": [one for one in pod.get("initContainers", ()) if one["name"] not in _OUR_CONTAINERS],
        "volumes": [*volumes, *empty],
        "terminationGracePeriodSeconds": 1,
    }
    pod.pop("topologySpreadConstraints", None)
    pod.get("affinity", {}).pop("podAntiAffinity", None)
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": trial_name(spec), "labels": labels | own},
        "spec": {
            "serviceName": trial_name(spec),
            "selector": {"matchLabels": own},
            "template": {"metadata": template["metadata"] | {"labels": labels | own}, "spec": pod},
        },
    }


def _trial_container(spec: ClusterSpec, server: Mapping[str, Any]) -> dict[str, Any]:
    """It ends after the trial, with the result as its termination message."""
    script = trial_script(f"{engine_of(spec.engine.product.value).product}-server", spec.modules)
    wrapper = f'{{ mkdir -p /tmp/trial && sh -c "$1" sh /tmp/trial && echo {LOADED}; }} >/dev/termination-log 2>&1'
    container = {name: value for name, value in server.items() if name not in _NOT_FOR_TRIAL}
    return container | {
        "command": ["sh", "-c", wrapper, "sh", script.replace("$", "$$")],
        "volumeMounts": [mount for mount in server["volumeMounts"] if mount["mountPath"] != "/etc/hosts"],
        "terminationMessagePath": "/dev/termination-log",
    }


def trial_result(pod: Mapping[str, Any]) -> str:
    """The termination message of the trial; empty while it has not ended."""
    for status in (pod.get("status") or {}).get("containerStatuses") or ():
        for state in (status.get("state"), status.get("lastState")):
            if status["name"] == SERVER and (ended := (state or {}).get("terminated")):
                return " ".join(str(ended.get("message", "")).split()) or str(ended.get("reason", "it ended"))
    return ""
