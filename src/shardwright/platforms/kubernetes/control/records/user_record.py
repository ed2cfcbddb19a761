"""`PodUserRecord`: the users that deploys have written into the servers' Secret.

Those that are joining or leaving its files are in an annotation. No manifest has that, so it is no drift.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass

from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX
from shardwright.platforms.kubernetes.containers import servers_secret
from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.own_objects import files_in
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.server.deployed_file import DeployedFile
from shardwright.spec.model import ClusterSpec

CHANGING_USERS = "shardwright/changing-users"


@dataclass(frozen=True, slots=True)
class PodUserRecord:
    """A `ports.UserRecord`. Each method raises `ShardwrightError` if the API server rejects a request."""

    api: Api
    spec: ClusterSpec
    refresh_files: Callable[[], object] = tuple

    def read(self) -> set[str]:
        """See `ports.UserRecord.read`."""
        secret = self._secret()
        return _noted(secret) | _in_files(secret)

    def note(self, declared: Collection[str]) -> None:
        """See `ports.UserRecord.note`. It also notes the users that the Secret is about to lose."""
        secret = self._secret()
        noted, changing = _noted(secret), _in_files(secret).symmetric_difference(declared)
        if secret and not changing <= noted:
            self._annotate(" ".join(sorted(noted | changing)))

    def forget(self, declared: Collection[str]) -> None:  # noqa: ARG002 - the files have those
        """See `ports.UserRecord.forget`."""
        if _noted(self._secret()):
            self._annotate(None)
            self.refresh_files()  # the Secret has a new version, so the next deploy would take the pods for outdated

    @property
    def _name(self) -> str:
        return servers_secret(self.spec.name, name_taken=pods_of(self.spec).name_taken)

    def _secret(self) -> Object:
        return if_allowed(lambda: self.api.get("Secret", self._name)) or {}

    def _annotate(self, names: str | None) -> None:
        self.api.mark("Secret", self._name, annotations={CHANGING_USERS: names})


def _noted(secret: Object) -> set[str]:
    annotations = secret.get("metadata", {}).get("annotations") or {}
    return {*annotations.get(CHANGING_USERS, "").split()}


def _in_files(secret: Object) -> set[str]:
    in_file = DeployedFile.of(files_in(secret).get(SHARED, "")).users or {}
    return {name for name in in_file if name != DEFAULT and not name.startswith(MEMBER_PREFIX)}
