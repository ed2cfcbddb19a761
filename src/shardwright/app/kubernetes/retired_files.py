"""Moves the data files out of the way that running pods no longer write. See `retire` in `templates/sh/survey.sh.j2`.

At a restart, or once persistence is on again, they would pass for the data. Only a script in a pod can see them, and an
operator may save a snapshot at any time. So each deploy runs the script, as on hosts.
"""

from __future__ import annotations

from shardwright.app.session import Session
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.storage.restores import is_closed
from shardwright.platforms.kubernetes.control.storage.retire_files import retire_in_pod
from shardwright.platforms.kubernetes.control.storage.volumes import read_configuration
from shardwright.platforms.kubernetes.disk_pod import data_directory
from shardwright.server.appendonly import saves_nothing


def retire_files(session: Session, platform: KubernetesPlatform) -> None:
    """If the ConfigMap says that the servers save nothing, move their files, whoever has written them.

    A failure is only a warning.
    """
    api, cluster = platform.api, platform.spec.name
    # The snapshots of an unfinished restore are meant to be loaded.
    if not saves_nothing(read_configuration(api, platform.spec)) or is_closed(api, cluster):
        return
    data = data_directory(platform.spec)

    def retire(pod: str) -> None:
        if failure := retire_in_pod(api, platform.spec, pod):
            session.warn(
                f"{pod} may keep old data files in {data} ({failure}). It could load them at a restart, "
                "and serve deleted keys. The next deploy tries again to move them"
            )

    names = []
    for name, pod in read_pods(api, cluster).items():
        # The files of a member that is down may be the only copy of its keys.
        if pod.serverless or not pod.running or pod.leaving:
            continue
        # Such a pod never gets persistence, and its guard loads no old snapshot: see `drop_old_snapshot`.
        if pod.empty_dir and platform.spec.replicas:
            continue
        names.append(name)
    api.run_parallel(retire, platform.skips.living(names))
