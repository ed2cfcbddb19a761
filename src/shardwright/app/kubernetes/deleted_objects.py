"""`DeletedObjects`: creates the objects that somebody has deleted, without the rest of a deploy."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import closing

from shardwright.app.kubernetes.skipped_pods import TIMEOUT
from shardwright.app.session import Session
from shardwright.members.replication.silence_remedies import unreached
from shardwright.model.frozen import frozen
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.mounted_files import mounted_files
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.platforms.kubernetes.plan import Rollout
from shardwright.platforms.kubernetes.repairs import missing_objects, with_files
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
        running = {name for name, pod in self.rollout.snapshot.pods.items() if pod.answers} - {*platform.skips.names()}
        services = {
            one.manifest.name: one
            for one in changes
            if not one.fields and one.manifest.kind == "Service" and one.manifest.name in running
        }
        changes_servers = self.rollout.rewrites_servers or any(one.manifest.kind == "StatefulSet" for one in changes)
        if not services or not changes_servers:
            return False
        platform.writer.apply([*services.values()])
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

    def restore(self, *, with_sets: bool, before_new_secret: Callable[[], object] | None) -> None:
        """Create the objects of the rollout's repairs that are still missing. The others stay as they are.

        Args:
            with_sets: whether servers may start.
            before_new_secret: makes the servers accept the passwords of `cluster.yml`. None if the files of
                `cluster.yml` must not be written, even if no pod can tell the old ones.
        """
        api, snapshot, repairs = self.platform.api, self.rollout.snapshot, self.rollout.repairs
        # The ConfigMap and the certificate need the outer addresses, which the next deploy finds.
        lacks_addresses = any(one.exposes for one in missing_objects(self.rollout.blueprint, snapshot))
        manifests = []
        for manifest in repairs.objects:
            if (manifest.kind == "StatefulSet" and not with_sets) or api.get(manifest.kind, manifest.name) is not None:
                continue
            directory = repairs.directories.get(str(manifest))
            if directory and (files := mounted_files(api, snapshot.pods.values(), directory)):
                manifests.append(with_files(manifest, files))
            elif not manifest.configures_servers:
                manifests.append(manifest)
            elif before_new_secret is not None and not lacks_addresses:
                if str(manifest) == f"Secret {manifest.cluster}":  # a pod that restarts will have only the new password
                    before_new_secret()
                manifests.append(manifest)
        self.platform.writer.apply([ObjectChange(manifest) for manifest in manifests])
