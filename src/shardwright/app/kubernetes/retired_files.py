"""Moves the data files out of the way that running pods no longer write. See `retire` in `templates/sh/survey.sh.j2`.

Once the ConfigMap is gone, or turns persistence on again, they would pass for the data.
"""

from __future__ import annotations

import shlex

from shardwright.app.kubernetes.disks import CONNECT_SECONDS, LOOK_SECONDS
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.storage.restores import is_closed
from shardwright.platforms.kubernetes.disk_pod import data_directory
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.platforms.kubernetes.pod_names import SENTINEL
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.server.appendonly import saves_nothing


def retire_files(session: Session, platform: KubernetesPlatform) -> None:
    """If the ConfigMap says that the servers save nothing, move their files. A failure is only a warning."""
    api, cluster = platform.api, platform.spec.name
    files = (api.get("ConfigMap", cluster) or {}).get("data") or {}
    if not saves_nothing(files.get(SHARED, "")) or is_closed(api, cluster):
        return
    data = data_directory(platform.spec)
    # A pod gets a changed ConfigMap late, so its own file is not asked.
    script = shlex.join(disk_command(DiskVerb.RETIRE, data, "", settings="appendonly no"))

    def retire(pod: PodState) -> None:
        try:
            lines = PodStreams(api).script(pod.name, script, CONNECT_SECONDS, LOOK_SECONDS)
        except (OSError, ShardwrightError) as error:
            lines = [str(error)]
        if "retired" not in lines:
            session.warn(
                f"{pod.name} may keep old data files in {data} ({' '.join(lines)[-200:]}). It would load them if you "
                "turn persistence on again: delete them before that"
            )

    pods = read_pods(api, cluster).values()
    api.run_parallel(retire, [pod for pod in pods if pod.running and not pod.empty_dir and pod.shard != SENTINEL])
