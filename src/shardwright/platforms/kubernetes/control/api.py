"""`Api`: sends requests to a Kubernetes API server. All access to Kubernetes goes through it.

It uses Python's own HTTP client. The official package takes a second to import, as long as a whole run without changes,
and 126 MB of disk space. We would use only a dozen of its requests.

Every request can be repeated without harm. So `Api` sends it again if the connection breaks or the server restarts.
"""

from __future__ import annotations

import http.client
import json
import threading
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar
from urllib.parse import urlencode

from shardwright.errors import ApplyError, ObservationError, PlanError, ShardwrightError
from shardwright.platforms.kubernetes.control.connection import ApiConnection
from shardwright.platforms.kubernetes.control.kubeconfig import Login
from shardwright.ports import Clock

SECONDS = 15.0
"""Time limit for one request, in seconds."""
PATIENCE = 60.0
"""Time limit in seconds for a known API server to restart."""
_STARTING = (
    http.client.UNAUTHORIZED,
    http.client.FORBIDDEN,
    http.client.INTERNAL_SERVER_ERROR,
    http.client.SERVICE_UNAVAILABLE,
)
"""Status codes of ``/readyz`` while a server starts."""
WORKERS = 8
MANAGER = "shardwright"

_LONGEST_TEXT = 1_000
"""Bytes that are kept of an answer that is not JSON, such as a proxy's error page or a log."""

Object = dict[str, Any]
A = TypeVar("A")
B = TypeVar("B")
COLLECTIONS = {
    "ConfigMap": "api/v1",
    "Event": "api/v1",
    "Lease": "apis/coordination.k8s.io/v1",
    "NetworkPolicy": "apis/networking.k8s.io/v1",
    "Node": "api/v1",
    "PersistentVolume": "api/v1",
    "PersistentVolumeClaim": "api/v1",
    "Pod": "api/v1",
    "PodDisruptionBudget": "apis/policy/v1",
    "Secret": "api/v1",
    "Service": "api/v1",
    "StatefulSet": "apis/apps/v1",
    "StorageClass": "apis/storage.k8s.io/v1",
}
"""The API group of each kind of object that we use."""
_IN_NO_NAMESPACE = ("Node", "PersistentVolume", "StorageClass")
_PLURALS = {"NetworkPolicy": "networkpolicies", "StorageClass": "storageclasses"}


class Status(Exception):
    """The API server rejected a request. `body` is the Status object that it sent."""

    def __init__(self, number: int, body: Mapping[str, Any], what: str) -> None:
        super().__init__(number, what)
        self.number, self.body, self.what = number, body, what

    def __str__(self) -> str:
        """The error message of the server."""
        return str(self.body.get("message") or f"HTTP {self.number}")


class Api:
    """Requests to one API server, for one namespace.

    Args:
        log_in: gives address and credentials. Called again when the server no longer accepts them: many expire in
            minutes.
        namespace: the namespace of all objects; empty to use that of the context.
        clock: tells the time and waits.
    """

    def __init__(self, log_in: Callable[[], Login], namespace: str, clock: Clock) -> None:
        self.login = log_in()
        self.namespace, self._clock = namespace or self.login.namespace, clock
        self._log_in, self._logging_in = log_in, threading.Lock()
        self._own = threading.local()
        self._answered = False
        self._pool = ThreadPoolExecutor(WORKERS, "kubernetes")

    def path(self, kind: str, name: str = "", part: str = "") -> str:
        """The URL path of an object, of a part of it, or of all objects of a kind."""
        plural = _PLURALS.get(kind, f"{kind.lower()}s")
        space = () if kind in _IN_NO_NAMESPACE else ("namespaces", self.namespace)
        return "/" + "/".join(filter(None, (COLLECTIONS[kind], *space, plural, name, part)))

    def get(self, kind: str, name: str) -> Object | None:
        """Read an object; None if it does not exist."""
        try:
            return self.send("GET", self.path(kind, name))
        except Status as status:
            if status.number == http.client.NOT_FOUND:
                return None
            raise self.error(status) from None

    def objects(self, kind: str, selector: str = "", **query: str) -> list[Object]:
        """Read all objects of a kind that have these labels."""
        labels = {"labelSelector": selector} if selector else {}
        return list(self.read(self.path(kind), **labels, **query).get("items") or ())

    def read(self, path: str, **query: str) -> Object:
        """Read what is at a path.

        Raises:
            ShardwrightError: the server rejected the request.
        """
        try:
            return self.send("GET", path, query=query)
        except Status as status:
            raise self.error(status) from None

    def text(self, path: str, **query: str) -> str:
        """Read the beginning of a text, such as a log.

        Takes the same arguments as `read`, and raises the same errors.
        """
        return str(self.read(path, **query).get("message") or "")

    def delete(self, kind: str, name: str, uid: str = "", **options: str | int) -> bool:
        """Delete an object. Returns whether it existed.

        Args:
            kind: the kind of the object.
            name: the name of the object.
            uid: only delete the object if it has this ID; empty for any.
            options: more fields for the DeleteOptions of Kubernetes.
        """
        body = {**options, **({"preconditions": {"uid": uid}} if uid else {})}
        try:
            self.send("DELETE", self.path(kind, name), json.dumps(body))
        except Status as status:
            if status.number not in (http.client.NOT_FOUND, http.client.CONFLICT):
                raise self.error(status) from None
            return False
        return True

    def mark(self, kind: str, name: str, **metadata: Mapping[str, str | None]) -> bool:
        """Set `labels` or `annotations` of an object; the value None removes one. Returns whether the object exists."""
        try:
            self.send("PATCH", self.path(kind, name), json.dumps({"metadata": metadata}), kind="merge-patch+json")
        except Status as status:
            if status.number != http.client.NOT_FOUND:
                raise self.error(status) from None
            return False
        return True

    def at_once(self, work: Callable[[A], B], items: Iterable[A]) -> list[B]:
        """Call `work` for all items in parallel. Raises the error of the first item that failed."""
        return list(self._pool.map(work, items))

    def close(self) -> None:
        """Stop the worker threads, and cancel requests that have not started."""
        self._pool.shutdown(wait=False, cancel_futures=True)

    def send(
        self, method: str, path: str, body: str = "", *, query: Mapping[str, str] | None = None, kind: str = "json"
    ) -> Object:
        """Send one request. Repeats it while the server restarts.

        Args:
            method: the HTTP method.
            path: the path on the server.
            body: the text to send.
            query: parameters for the URL.
            kind: content type of the body: ``json``, ``apply-patch+yaml``, ``merge-patch+json``, ``json-patch+json``.

        Raises:
            Status: the server rejected the request.
            ObservationError: ``kubernetes-unreachable``.
        """
        target, began = f"{path}?{urlencode(query)}" if query else path, self._clock.now()
        refused: Login | None = None
        while True:
            login = self.login
            try:
                code, data = self._exchange(login, method, target, body.encode(), kind)
                self._answered = True
                if code == http.client.UNAUTHORIZED and refused is None:
                    refused = login
                    self.log_in_again(login)
                    continue
                busy = code in (http.client.TOO_MANY_REQUESTS, http.client.SERVICE_UNAVAILABLE)
                if not busy or self._clock.now() - began > PATIENCE:
                    break
            except (OSError, http.client.HTTPException) as error:
                self._drop()
                if not self._answered or self._clock.now() - began > PATIENCE:
                    raise self._unreachable(error) from error
                self._await_start(login)
                continue
            self._clock.sleep(0.5)
        answer = _json(data)
        if code >= http.client.BAD_REQUEST:
            raise Status(code, answer, f"{method} {path}")
        return answer

    def log_in_again(self, refused: Login) -> None:
        """Replace credentials that the server rejected, unless another thread already did.

        Raises:
            ObservationError: there are no new credentials.
        """
        with self._logging_in:
            if self.login is refused:
                self.login = self._log_in()

    def _await_start(self, login: Login) -> None:
        """Wait for a server that restarts.

        At first, it does not know the users' rights yet, and rejects their requests.
        """
        began = self._clock.now()
        while self._clock.now() - began < SECONDS:
            self._clock.sleep(0.5)
            try:
                code, _ = self._exchange(login, "GET", "/readyz", b"", "json")
            except (OSError, http.client.HTTPException):
                self._drop()
                return
            if code not in _STARTING:
                return

    def _exchange(self, login: Login, method: str, target: str, body: bytes, kind: str) -> tuple[int, bytes]:
        connection = getattr(self._own, "connection", None)
        if connection is None or connection.login is not login:
            self._drop()
            connection = self._own.connection = ApiConnection(login, SECONDS)
        headers = {"Content-Type": f"application/{kind}", "Accept": "application/json", "User-Agent": MANAGER}
        connection.request(method, login.path + target, body or None, {**headers, **login.headers})
        response = connection.getresponse()
        return response.status, response.read()

    def _drop(self) -> None:
        if (connection := getattr(self._own, "connection", None)) is not None:
            connection.close()
            self._own.connection = None

    def _unreachable(self, error: Exception) -> ObservationError:
        text = f"the API server of context {self.login.context}, {self.login.server}, does not answer: {error}"
        hint = "see whether  kubectl get pods  works from here; to use another cluster, set kubernetes.context"
        return ObservationError("kubernetes-unreachable", text, hint=hint)

    def error(self, status: Status) -> ShardwrightError:
        """Turn a rejected request into an error with a hint. The message includes that of the server."""
        said, where = f"{status}", f"context {self.login.context}, namespace {self.namespace}"
        if status.number == http.client.UNAUTHORIZED:
            text = f"{where}: the API server does not accept the login: {said}"
            return ObservationError("kubernetes-login", text, hint="log in again; tokens expire")
        if status.number == http.client.FORBIDDEN and "is forbidden: User" in said:
            hint = "give this user the Role that this command prints:  shardwright explain kubernetes-role"
            return ObservationError("kubernetes-forbidden", f"{where}: {said}", hint=hint)
        if status.number == http.client.NOT_FOUND and f'namespaces "{self.namespace}" not found' in said:
            hint = f"kubectl create namespace {self.namespace}; or write another kubernetes.namespace"
            return PlanError("namespace-missing", f"{where}: {said}", hint=hint)
        hint = "change what it names in cluster.yml, or the rule of the cluster that refuses it"
        return ApplyError("kubernetes-refused", f"{where}: {status.what}: {said}", hint=hint)


def if_allowed(read: Callable[[], A]) -> A | None:
    """Return what `read` returns; None if the user lacks the right to read that."""
    try:
        return read()
    except ObservationError as error:
        if error.code != "kubernetes-forbidden":
            raise
        return None


def _json(data: bytes) -> Object:
    try:
        found = json.loads(data) if data else {}
    except ValueError:
        return {"message": data[:_LONGEST_TEXT].decode("utf-8", "replace")}
    return found if isinstance(found, dict) else {}
