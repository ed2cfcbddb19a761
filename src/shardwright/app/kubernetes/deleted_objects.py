"""`DeletedObjects`: creates the objects that somebody has deleted, without the rest of a deploy."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Any

from shardwright.app.kubernetes.skipped_pods import TIMEOUT
from shardwright.app.session import Session
from shardwright.members.replication.silence_remedies import unreached
from shardwright.model.frozen import frozen
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform, Rollout
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import ObjectChange
from shardwright.platforms.kubernetes.control.rollout.outdated_pods import read_templates
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.pod_names import set_name
from shardwright.spec.text.yaml_lines import read_yaml
from shardwright.waiting import Wait

ROUTE_LIMIT = 60.0
"""Seconds for a new Service to lead to its pod."""


@frozen
class DeletedObjects:
    """`rollout` is the last inspection."""

    session: Session
    platform: KubernetesPlatform
    rollout: Rollout

    def restore_addresses(self) -> bool:
        """See `Healing.restore_addresses`."""
        platform, changes = self.platform, self.rollout.changes
        running = {name for name, pod in self.rollout.pods.items() if pod.answers} - {*platform.skipped()}
        services = {
            one.manifest.name: one
            for one in changes
            if not one.fields and one.manifest.kind == "Service" and one.manifest.name in running
        }
        if not services or all(one.manifest.kind != "StatefulSet" for one in changes):
            return False
        platform.apply([*services.values()])
        self.session.find_servers()
        seats = [seat for seat in platform.running() if seat.name in services]
        for _ in Wait(platform.clock, ROUTE_LIMIT, pause=0.5):
            if self._are_reached(seats):
                break
        return True

    def _are_reached(self, seats: Collection[Seat]) -> bool:
        with closing(self.session.transport()) as transport:
            answers = transport.ask(dict.fromkeys(seats, (("PING",),)), timeout=TIMEOUT)
        return not unreached([answer for answer in answers.values() if isinstance(answer, Silence)])

    def find(self) -> list[Manifest]:
        """Those that can be created now."""
        missing = self.rollout.missing_objects(self.session.site.new_processes())
        # The ConfigMap and the certificate need the outer addresses, which the next deploy finds.
        if any(one.exposes for one in missing):
            return [one for one in missing if not one.configures_servers]
        return missing

    def create(self, objects: Sequence[Manifest]) -> None:
        """Create these objects. Pods that have outlived their StatefulSet keep their template."""
        manifests = [self._with_old_template(one) if one.kind == "StatefulSet" else one for one in objects]
        # An outer Service must not be open before its NetworkPolicy is there.
        manifests.sort(key=lambda one: one.kind != "NetworkPolicy")
        self.platform.apply([ObjectChange(one) for one in manifests])

    def _with_old_template(self, manifest: Manifest) -> Manifest:
        cluster = self.platform.spec.name
        templates = read_templates(self.platform.api, cluster)
        pods = [pod for pod in self.rollout.pods.values() if set_name(cluster, pod.shard) == manifest.name]
        # In an unfinished upgrade, the newest pod may have data that the older image can't read.
        newest = max((pod for pod in pods if pod.answers), key=lambda pod: pod.created, default=None)
        if newest is None or newest.revision not in templates:
            return manifest
        stateful_set: Any = read_yaml(manifest.text, spec=False).data
        stateful_set["spec"]["template"] = {part: templates[newest.revision][part] for part in ("metadata", "spec")}
        return replace(manifest, text=json.dumps(stateful_set))
