"""`Api`: sends requests to a Kubernetes API server. All access to Kubernetes goes through it.

It uses Python's own HTTP client. That of the official package has no deadline for a whole request, and can't be
interrupted. Its typed classes are slow to import.

Every request can be repeated without harm. So `Api` sends it again if the connection breaks or the server restarts.
"""

from __future__ import annotations

import http.client
import json
import math
import re
import ssl
import threading
import time
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

from shardwright.errors import ApplyError, ObservationError, PlanError, ShardwrightError
from shardwright.parallel import run_parallel
from shardwright.platforms.kubernetes.control.client.connection import MANAGER as MANAGER
from shardwright.platforms.kubernetes.control.client.connection import Connections
from shardwright.platforms.kubernetes.control.client.credentials import Login
from shardwright.platforms.kubernetes.control.client.replies import Reply, is_server_fault
from shardwright.ports import Clock
from shardwright.waiting import Wait

SECONDS = 15.0
"""How long the server may be silent during a request, in seconds."""
PATIENCE = 60.0
"""Time limit in seconds for one answer, and for a known API server to restart or recover."""
_OBJECT_NAME = re.compile(r""" "[^"]*" is forbidden|(GET|PATCH) \S+|Service \S+""")
"""Where a message of the API server names the object."""
_STARTING = (
    http.client.UNAUTHORIZED,
    http.client.FORBIDDEN,
    http.client.INTERNAL_SERVER_ERROR,
    http.client.SERVICE_UNAVAILABLE,
)
"""Status codes of ``/readyz`` while a server starts."""
WORKERS = 8
_LONGEST_SILENCE = 60.0
_REDIRECTIONS = 10
_MERGE = "merge-patch+json"
_BROKEN = (OSError, http.client.HTTPException)
_CUT = (ConnectionResetError, ssl.SSLEOFError, http.client.IncompleteRead)
_FIRST_REPEATS = 3
"""How often to repeat the first request if its connection is cut. Other failures suggest a wrong address."""

Object = dict[str, Any]
Query = Mapping[str, str] | None
COLLECTIONS = {
    "ConfigMap": "api/v1",
    "ControllerRevision": "apis/apps/v1",
    "Deployment": "apis/apps/v1",
    "EndpointSlice": "apis/discovery.k8s.io/v1",
    "Event": "api/v1",
    "Job": "apis/batch/v1",
    "Lease": "apis/coordination.k8s.io/v1",
    "LimitRange": "api/v1",
    "NetworkPolicy": "apis/networking.k8s.io/v1",
    "Node": "api/v1",
    "PersistentVolume": "api/v1",
    "PersistentVolumeClaim": "api/v1",
    "Pod": "api/v1",
    "PodDisruptionBudget": "apis/policy/v1",
    "Role": "apis/rbac.authorization.k8s.io/v1",
    "RoleBinding": "apis/rbac.authorization.k8s.io/v1",
    "Secret": "api/v1",
    "Service": "api/v1",
    "ServiceAccount": "api/v1",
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
        self.connections = Connections()
        self._answered = False
        self._broke_at = -math.inf

    def path(self, kind: str, name: str = "", part: str = "") -> str:
        """The URL path of an object, of a part of it, or of all objects of a kind."""
        plural = _PLURALS.get(kind, f"{kind.lower()}s")
        space = () if kind in _IN_NO_NAMESPACE else ("namespaces", self.namespace)
        return "/" + "/".join(filter(None, (COLLECTIONS[kind], *space, plural, name, part)))

    def get(self, kind: str, name: str) -> Object | None:
        """Read an object; None if it does not exist."""
        return self.call("GET", self.path(kind, name), tolerated=(http.client.NOT_FOUND,))

    def objects(self, kind: str, selector: str = "", **query: str) -> list[Object]:
        """Read all objects of a kind that have these labels."""
        labels = {"labelSelector": selector} if selector else {}
        return list(self.read(self.path(kind), **labels, **query).get("items") or ())

    def read(self, path: str, **query: str) -> Object:
        """Read what is at a path."""
        return self.call("GET", path, query=query) or {}

    def lines(self, path: str, query: Mapping[str, str], *, endless: bool) -> Iterator[bytes]:
        """Yield the lines of a text as they arrive, on a connection of its own.

        An `endless` text may be silent. It ends without an error after `_LONGEST_SILENCE`, because a dead connection
        looks the same: ask again.

        Raises:
            Status: the server rejected the request.
            OSError: the connection failed.
        """
        silence = _LONGEST_SILENCE if endless else SECONDS
        try:
            with self._stream(path, query, math.inf, silence) as text, suppress(*((TimeoutError,) if endless else ())):
                yield from _whole_lines(text)
        except http.client.HTTPException as error:
            raise ConnectionError(str(error) or type(error).__name__) from error

    def watch(self, kind: str, selector: str, version: str, seconds: float) -> Iterator[Object]:
        """Yield the changes of objects as they happen: ``{"type": "ADDED" | "MODIFIED" | "DELETED", "object": ...}``.

        It ends without an error after `seconds`, if the connection breaks, if the server is overloaded or no longer
        has `version`, and if another thread calls `close`. Changes may then be missing, so list the objects again.

        Args:
            kind: the kind of the objects.
            selector: their labels; empty for all.
            version: the ``resourceVersion`` of a list, after which to begin; empty to get all objects first.
            seconds: how long to watch, in real time.

        Raises:
            ShardwrightError: the server rejected the login or the request.
        """
        path, deadline = self.path(kind), time.monotonic() + seconds
        query = {"watch": "true", "timeoutSeconds": str(max(1, math.ceil(seconds)))}
        query |= {name: value for name, value in (("labelSelector", selector), ("resourceVersion", version)) if value}
        try:
            with self._stream(path, query, deadline, math.inf) as response:
                for event in map(json.loads, filter(bytes.strip, response)):
                    if not isinstance(event, dict) or not isinstance(event.get("object"), dict):
                        return
                    if event.get("type") == "ERROR":
                        raise Status(event["object"].get("code", http.client.GONE), event["object"], f"GET {path}")
                    yield event
        except (*_BROKEN, json.JSONDecodeError, UnicodeDecodeError):  # a broken stream can end inside a line
            return
        except Status as status:
            if status.number != http.client.GONE and not is_server_fault(status.number, f"{status}"):
                raise self.error(status) from None

    @contextmanager
    def _stream(
        self, path: str, query: Mapping[str, str], deadline: float, silence: float
    ) -> Iterator[http.client.HTTPResponse]:
        """A response that takes long, on a connection of its own. Raises `Status` for a rejection."""
        for renewed in (False, True):
            login = self.current_login()
            connection = self.connections.open(login)
            try:
                connection.limit(deadline - time.monotonic(), SECONDS)
                with connection.ask("GET", f"{login.path}{path}?{urlencode(query)}") as response:
                    if response.status == http.client.OK and "html" not in response.getheader("Content-Type", ""):
                        connection.limit(deadline - time.monotonic(), silence)
                        yield response
                        return
                    reply = Reply.read(response)
            finally:
                self.connections.discard(connection)
            if reply.code != http.client.UNAUTHORIZED or renewed:
                if deadline < math.inf:  # the caller of a watch asks again at once
                    self._pause(min(reply.pause(0) or 0, deadline - time.monotonic()))
                raise self._rejection(reply, f"GET {path}")
            self.log_in_again(login)

    def delete(self, kind: str, name: str, uid: str = "", **options: str | int) -> bool:
        """Delete an object. Returns whether it existed.

        Args:
            kind: the kind of the object.
            name: the name of the object.
            uid: only delete the object if it has this ID; empty for any.
            options: more fields for the DeleteOptions of Kubernetes.
        """
        body = {**options, **({"preconditions": {"uid": uid}} if uid else {})}
        gone = (http.client.NOT_FOUND, http.client.CONFLICT)
        return self.call("DELETE", self.path(kind, name), json.dumps(body), tolerated=gone) is not None

    def patch(self, kind: str, name: str, fields: Object, **query: str) -> None:
        """Merge `fields` into an object. It is an error if that does not exist."""
        self.call("PATCH", self.path(kind, name), json.dumps(fields), kind=_MERGE, query=query)

    def mark(self, kind: str, name: str, **metadata: Mapping[str, str | None]) -> bool:
        """Set `labels` or `annotations` of an object; the value None removes one. Returns whether the object exists."""
        path, body = self.path(kind, name), json.dumps({"metadata": metadata})
        return self.call("PATCH", path, body, kind=_MERGE, tolerated=(http.client.NOT_FOUND,)) is not None

    def run_parallel[A, B](self, work: Callable[[A], B], items: Iterable[A]) -> list[B]:
        """`parallel.run_parallel`, with the limit for requests to an API server."""
        return run_parallel(work, items, limit=WORKERS)

    def close(self) -> None:
        """End all requests, watches and streams to pods, and with them the worker threads. Any thread may call it."""
        self.connections.close()

    def call(
        self,
        method: str,
        path: str,
        body: str = "",
        *,
        kind: str = "json",
        tolerated: Container[int] = (),
        query: Query = None,
    ) -> Object | None:
        """Like `send`, but a rejection gives None if its status code is `tolerated`, and else a `ShardwrightError`."""
        try:
            return self.send(method, path, body, query=query, kind=kind)
        except Status as status:
            if status.number not in tolerated:
                raise self.error(status) from None
            return None

    def send(self, method: str, path: str, body: str = "", *, query: Query = None, kind: str = "json") -> Object:
        """Send one request. Repeats it while the server restarts, fails or is overloaded.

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
        reply = self._request(method, path, query or {}, body.encode(), kind)
        if reply.code == http.client.NO_CONTENT:
            return {}
        if reply.code < http.client.MULTIPLE_CHOICES and (found := reply.object()) is not None:
            return found
        raise self._rejection(reply, f"{method} {path}")

    def _request(self, method: str, path: str, query: Mapping[str, str], body: bytes, kind: str) -> Reply:
        """The final reply to a request."""
        target = self.login.path + (f"{path}?{urlencode(query)}" if query else path)
        deadline = self._clock.now() + PATIENCE
        renewed, knows_rights, failures, redirections = False, False, 0, 0
        while True:
            login = self.current_login()
            try:
                reply = self._exchange(login, method, target, body, kind)
            except _BROKEN as error:
                failures += 1
                self._broke_at, knows_rights = self._clock.now(), False
                hopeful = self._answered or (isinstance(error, _CUT) and failures <= _FIRST_REPEATS)
                if not hopeful or self.connections.closed or self._clock.now() > deadline:
                    raise self._unreachable(f"does not answer: {error}") from error
                self._await_start(login)
                continue
            self._answered = True
            if reply.code == http.client.UNAUTHORIZED and not renewed:
                renewed = True
                self.log_in_again(login)
            elif reply.code == http.client.FORBIDDEN and not knows_rights and self._may_be_starting():
                # It may have come up after our last look at it, or after a request of another thread broke.
                knows_rights = self._await_start(login)
            elif redirections < _REDIRECTIONS and (moved := reply.redirection(method, login.server, target)):
                target, redirections = moved, redirections + 1
            elif (pause := reply.pause(failures)) and self._clock.now() + pause <= deadline:
                failures += 1
                self._pause(pause)
            else:
                return reply

    def _rejection(self, reply: Reply, what: str) -> Status:
        """What the server means by a reply that is not what we asked for.

        Raises:
            ObservationError: ``kubernetes-unreachable``: the reply is not from an API server. So the page of a proxy
                with status 404 does not count as a missing object.
        """
        also_from_proxies = reply.code == http.client.UNAUTHORIZED or is_server_fault(reply.code, "")
        if reply.code < http.client.BAD_REQUEST or (reply.is_page and not also_from_proxies):
            error = self._unreachable(f"does not answer like Kubernetes: {what} gave {reply.description()}")
            error.reason = reply.description()
            raise error
        body = reply.status()
        if reply.retry_after.isdecimal():
            body["message"] = f"{body.get('message') or f'HTTP {reply.code}'} (it asks to wait {reply.retry_after} s)"
        return Status(reply.code, body, what)

    def current_login(self) -> Login:
        """Address and credentials for the next request. They are renewed if their time is over."""
        login = self.login
        if login.expires is not None and login.expires <= time.time():
            with self._logging_in:
                if self.login is login:
                    try:
                        self.login = self._renewed(login)
                    except ObservationError:  # the old ones may still work; if not, the server will say so
                        self.login = replace(login, expires=None)
        return self.login

    def use_login(self, login: Login) -> None:
        """Go on with other credentials, until the server rejects them."""
        with self._logging_in:
            self.login = login

    def log_in_again(self, refused: Login) -> None:
        """Replace credentials that the server rejected, unless another thread already did.

        Raises:
            ObservationError: there are no new credentials.
        """
        with self._logging_in:
            if self.login is refused:
                self.login = self._renewed(refused)

    def _renewed(self, old: Login) -> Login:
        new = (old.renew or self._log_in)()
        if new.server != old.server:
            text = f"context {old.context} has changed during this run, from {old.server} to {new.server}"
            raise ObservationError("kubernetes-login", text, hint="check the kubeconfig, then run again")
        return new

    def _may_be_starting(self) -> bool:
        return self._clock.now() - self._broke_at < PATIENCE

    def _await_start(self, login: Login) -> bool:
        """Wait for a server that restarts. Returns False if it still says that it starts.

        At first, it does not know the users' rights yet, and rejects their requests.
        """

        def is_starting() -> bool:
            try:
                return self._exchange(login, "GET", f"{login.path}/readyz", b"", "json").code in _STARTING
            except _BROKEN:
                return False

        wait = Wait(self._clock, SECONDS, pause=0.5)
        self._clock.sleep(wait.pause)  # paces the caller's tries: a server that is down ends the wait at once
        return not wait.still_missing(is_starting)

    def _pause(self, seconds: float) -> None:
        """Wait, but not for long after `close`."""
        end = self._clock.now() + seconds
        while not self.connections.closed and (left := end - self._clock.now()) > 0:
            self._clock.sleep(min(left, 0.5))  # a fixed hold before the next try, in slices

    def _exchange(self, login: Login, method: str, target: str, body: bytes, kind: str) -> Reply:
        with self.connections.borrowed(login) as connection:
            connection.limit(PATIENCE, SECONDS)
            return Reply.read(connection.ask(method, target, body, kind))

    def _unreachable(self, why: str) -> ObservationError:
        text = f"the API server of context {self.login.context}, {self.login.server}, {why}"
        hint = "see whether  kubectl get pods  works from here; to use another cluster, set kubernetes.context"
        return ObservationError("kubernetes-unreachable", text, hint=hint)

    def error(self, status: Status) -> ShardwrightError:
        """Turn a rejected request into an error with a hint. The message includes that of the server."""
        error = self._explained(status)
        error.reason = _OBJECT_NAME.sub("", str(status))
        return error

    def _explained(self, status: Status) -> ShardwrightError:
        said, where = f"{status}", f"context {self.login.context}, namespace {self.namespace}"
        if status.number == http.client.UNAUTHORIZED:
            source = f" ({self.login.source})" if self.login.source else ""
            text = f"{where}: the API server does not accept the login{source}: {said}"
            return ObservationError("kubernetes-login", text, hint="log in again; tokens expire")
        if status.number == http.client.FORBIDDEN and "cannot impersonate" in said:
            hint = "correct as, as-uid, as-groups or as-user-extra in the kubeconfig, or get the right to impersonate"
            return ObservationError("kubernetes-login", f"{where}: {said}", hint=hint)
        if status.number == http.client.FORBIDDEN and 'User "system:anonymous"' in said:
            hint = "give the user of this context a token, a client-certificate or a plugin (exec) in the kubeconfig"
            return ObservationError("kubernetes-login", f"{where}: there are no credentials: {said}", hint=hint)
        if status.number == http.client.FORBIDDEN and "is forbidden: User" in said:
            hint = "give this user the Role that this command prints:  shardwright explain kubernetes-role"
            return ObservationError("kubernetes-forbidden", f"{where}: {said}", hint=hint)
        if status.number == http.client.NOT_FOUND and f'namespaces "{self.namespace}" not found' in said:
            hint = f"kubectl create namespace {self.namespace}; or write another kubernetes.namespace"
            return PlanError("namespace-missing", f"{where}: {said}", hint=hint)
        if is_server_fault(status.number, said):
            hint = "run again later; if it lasts, show this message to the administrators of Kubernetes"
            return ObservationError("kubernetes-unavailable", f"{where}: {status.what} fails: {said}", hint=hint)
        hint = "change what it names in cluster.yml, or the rule of the cluster that refuses it"
        return ApplyError("kubernetes-refused", f"{where}: {status.what}: {said}", hint=hint)


def _whole_lines(response: http.client.HTTPResponse) -> Iterator[bytes]:
    """Unlike `readline`, this raises an error if the response breaks off."""
    rest = b""
    while data := response.read1(2**16):
        *lines, rest = (rest + data).split(b"\n")
        yield from lines
    if rest:
        yield rest


def if_allowed[A](read: Callable[[], A]) -> A | None:
    """Return what `read` returns; None if the user lacks the right to read that."""
    try:
        return read()
    except ObservationError as error:
        if error.code != "kubernetes-forbidden":
            raise
        return None
