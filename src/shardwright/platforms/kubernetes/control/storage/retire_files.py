"""Runs the verb `retire` of `templates/sh/survey.sh.j2` in a pod whose server saves nothing."""

from __future__ import annotations

import shlex

from shardwright.errors import ShardwrightError
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams, StreamDenied
from shardwright.platforms.kubernetes.disk_pod import data_directory
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.spec.model import ClusterSpec

CONNECT_SECONDS, SECONDS = 10.0, 20.0


def retire_in_pod(api: Api, spec: ClusterSpec, pod: str, *, ignores_denial: bool = False) -> str:
    """Move all data files of this pod to `retired`. Returns why that failed; empty if it succeeded.

    With `ignores_denial`, it is no failure if the user's rights or a policy forbid commands in the pod.
    """
    # A pod gets a changed ConfigMap late, so its own file is not asked.
    command = disk_command(DiskVerb.RETIRE, data_directory(spec), "", settings="appendonly no")
    try:
        lines = PodStreams(api).script(pod, shlex.join(command), CONNECT_SECONDS, SECONDS)
    except (OSError, ShardwrightError) as error:
        if ignores_denial and isinstance(error, StreamDenied):
            return ""
        lines = [str(error)]
    if "retired" in lines:
        return ""
    return " ".join(lines)[-200:] or "no answer"
