"""Applies `server.pending_settings` to the ConfigMap. Pure.

All pods share `server.conf`. So a pod that is to start with newer settings than the others gets a file of its own,
`POD.conf`, until the others may have them, too.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from shardwright.engines import VersionRange, engine_of
from shardwright.platforms.kubernetes.image_change import version_of_image
from shardwright.platforms.kubernetes.pod_names import is_serverless, pods_of
from shardwright.server.pending_settings import FileChange
from shardwright.spec.model import ClusterSpec

SHARED = "server.conf"


@dataclass(frozen=True, slots=True)
class PendingFiles:
    """How far a deploy has come with the settings.

    Attributes:
        before: the shared file before the deploy.
        stopped: the pods whose servers did not run then.
        restarting: the pods that the plan restarts. They get all settings that are not `held`.
        taken: see `FileChange.text`.
        held: the settings that no file gets while a pod has too little memory for them.
        unknown: see `unknown_settings`. Such a pod gets `POD.SERIES.conf` without them, which its successor ignores.
    """

    before: str
    stopped: frozenset[str]
    restarting: frozenset[str] = frozenset()
    taken: frozenset[str] | None = frozenset()
    held: frozenset[str] = frozenset()
    unknown: Mapping[tuple[str, str], frozenset[str]] = field(default_factory=dict)

    def texts(self, spec: ClusterSpec, wanted: str) -> dict[str, str]:
        """The configuration files for the ConfigMap, by name."""
        version = version_of_image(pods_of(spec).image) or VersionRange.parse(spec.engine.version)
        engine = engine_of(spec.engine.product.value)
        change = FileChange(self.before, wanted, engine, version, running=True, held=self.held)
        shared = change.text(self.taken)
        by_pod = dict.fromkeys(self.stopped, replace(change, running=False).text(self.taken))
        before_restart = dict(by_pod)
        by_pod |= dict.fromkeys(self.restarting, change.text(None))
        own = {f"{pod}.conf": text for pod, text in sorted(by_pod.items()) if text != shared and not is_serverless(pod)}
        for (pod, series), names in sorted(self.unknown.items()):
            lines = before_restart.get(pod, shared).splitlines(keepends=True)
            text = "".join(line for line in lines if line.partition(" ")[0].lower() not in names)
            if text != by_pod.get(pod, shared) and not is_serverless(pod):
                own[f"{pod}.{series}.conf"] = text
        # A comparison ignores surplus keys. By this line, any later run sees that it has to remove them.
        note = f"# A deploy is not finished: some pods read {', '.join(own)}\n" if own else ""
        return {SHARED: note + shared, **own}
