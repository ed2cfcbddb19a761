"""Lets one reconciler of a cluster act: the holder of the Lease ``NAME-reconciler``.

Kubernetes starts the next pod without waiting for the end of the last one, whose node may be dead or only cut off. The
lock of a deploy alone would let two reconcilers take turns, each with its own spec.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager

from shardwright.errors import PlanError
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.client.credentials import Login
from shardwright.platforms.kubernetes.control.records.lease import RENEW_SECONDS, LeaseLock
from shardwright.ports import Clock, Lock


class _HolderApi(Api):
    """Sends requests only for the holder. Each deploy, status and label begins with one."""

    def __init__(self, log_in: Callable[[], Login], namespace: str, clock: Clock, lease: Lock, lease_api: Api) -> None:
        super().__init__(log_in, namespace, clock)
        self._lease, self._lease_api = lease, lease_api

    def use_login(self, login: Login) -> None:
        self._lease_api.use_login(login)
        super().use_login(login)

    def send(
        self, method: str, path: str, body: str = "", *, query: Mapping[str, str] | None = None, kind: str = "json"
    ) -> Object:
        self._lease.require()
        return super().send(method, path, body, query=query, kind=kind)


@contextmanager
def holding(
    log_in: Callable[[], Login], namespace: str, clock: Clock, cluster: str, log: Callable[[str], object]
) -> Iterator[Api]:
    """Wait until no other reconciler acts. Provides an API whose requests fail once another one has taken over.

    Raises:
        ShardwrightError: the API server rejects a request.
    """
    with closing(Api(log_in, namespace, clock)) as own:
        lease = LeaseLock(own, clock, cluster, unattended=True, purpose="reconciler")
        _stand_by(lease, clock, log)
        try:
            with closing(_HolderApi(log_in, namespace, clock, lease, own)) as api:
                yield api
        finally:
            lease.release()


def is_deposed(error: Exception) -> bool:
    """Whether a request of `holding` has failed because another reconciler has taken over."""
    return isinstance(error, PlanError) and error.code == "lock-lost"


def _stand_by(lease: Lock, clock: Clock, log: Callable[[str], object]) -> None:
    """There is no limit: a second reconciler is there to take over whenever the first one ends."""
    last_message = ""
    while True:
        try:
            lease.take()
        except PlanError as error:
            if error.code != "locked":
                raise
            if error.message != last_message:
                log(f"standing by: {error.message}")
            last_message = error.message
            clock.sleep(RENEW_SECONDS)  # paces the tries
        else:
            return
