"""`ClientService`: proves that clients reach the members through the Service that they connect to.

The rest of a proof talks to each pod by itself, so it would pass with a Service that leads nowhere.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass

from shardwright.adapters.tls_stream import TlsConnector
from shardwright.errors import ObservationError
from shardwright.model.certificates import Certificates
from shardwright.model.endpoint import Endpoint
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.client.api import SECONDS, Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.pods.look_pods import Places
from shardwright.platforms.kubernetes.control.pods.refresh_files import Output
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.pods import POD_SCRIPT
from shardwright.ports import Clock
from shardwright.waiting import Wait

LIMIT = 15.0
"""Time limit in seconds for Kubernetes to send clients to pods that are Ready."""
GLANCE = 2.5
"""The same for a check that does not wait. It is enough for a try from another pod."""
CONNECT_SECONDS = 2.0
_CLIENT_PORTS = ("client", "sentinel", "reads")
_ROLE = "give this user the Role that this command prints:  shardwright explain kubernetes-role"
Ping = Callable[[str, str, int], str]
"""Sends PING from a pod to an address and port. Returns the answer, or why there is none.

Raises:
    OSError: it can't be tried.
"""


@dataclass(frozen=True, slots=True)
class ClientService:
    """The Service for the clients of one cluster. It has the cluster's name."""

    api: Api
    clock: Clock
    name: str
    ping: Ping

    def findings(self, ready: Sequence[str], limit: float) -> list[Finding]:
        """Check the Service, until it leads to the `ready` pods or `limit` seconds have passed."""
        pods = [*ready]
        for _ in Wait(self.clock, limit):
            findings = [*self._check(pods)]
            if not any(finding.severity is Severity.ERROR for finding in findings):
                break
            pods.append(pods.pop(0))  # in some networks, a pod does not reach itself through a Service
        return findings

    def _check(self, ready: Sequence[str]) -> Iterator[Finding]:
        service = self.api.get("Service", self.name)
        if service is None:
            yield self._broken("does not exist")
            return
        endpoints = if_allowed(self._endpoints)
        if endpoints is None:
            yield self._unproved("its endpoints", "this user may not list endpointslices")
        elif missing := sorted({*ready} - endpoints):
            yield self._broken(f"has no endpoint for {', '.join(missing)}, which are Ready")
            return
        elif strangers := sorted(endpoints - self._own_pods()):
            yield self._broken(f"also sends clients to {', '.join(strangers)}, which are not members")
            return
        yield self._try(service, ready[0])

    def _endpoints(self) -> set[str]:
        """The pods that the Service sends clients to."""
        slices = self.api.objects("EndpointSlice", f"kubernetes.io/service-name={self.name}")
        endpoints = (one for found in slices for one in found.get("endpoints") or ())
        ready = (one for one in endpoints if (one.get("conditions") or {}).get("ready") is not False)
        return {(one.get("targetRef") or {}).get("name") or one["addresses"][0] for one in ready}

    def _own_pods(self) -> set[str]:
        return {name for name, pod in read_pods(self.api, self.name).items() if pod.shard}

    def _try(self, service: Object, pod: str) -> Finding:
        address = service["spec"]["clusterIP"]
        for port in (one["port"] for one in service["spec"]["ports"] if one.get("name") in _CLIENT_PORTS):
            try:
                answer = self.ping(pod, address, port)
            except OSError as error:
                return self._unproved("a connection", str(error))
            if not answer.startswith(("+", "-")):  # a server that asks for a password has answered, too
                return self._broken(f"leads to no server on port {port} of {address}: {answer}")
        return Finding(
            "service-reached", Severity.OK, self.name, f"a client reaches a server through Service {self.name}"
        )

    def _broken(self, text: str) -> Finding:
        hint = f"shardwright drift {ENVIRONMENT}  shows what others changed; see also the NetworkPolicies"
        return Finding("service-unreachable", Severity.ERROR, self.name, f"Service {self.name} {text}", hint)

    def _unproved(self, what: str, why: str) -> Finding:
        text = f"Service {self.name} was checked without testing {what}: {why}"
        return Finding("service-unproved", Severity.WARNING, self.name, text, _ROLE)


def ping_from_pod(output: Output, pod: str, address: str, port: int) -> str:
    """A `Ping` that runs in the pod, with the client of its probes."""
    answer = output(pod, (*POD_SCRIPT, "reach", address, str(port)), SECONDS)
    if not answer:
        raise OSError(f"{pod} has the scripts of an older version until the next deploy")
    return answer.decode(errors="replace")


def ping_from_here(places: Places, certificates: Certificates | None, pod: str, address: str, port: int) -> str:
    """A `Ping` from this machine. All pods have the same certificate, so it is checked as that of `pod`."""

    def connect(_seat: Seat, _endpoint: Endpoint, timeout: float) -> socket.socket:
        return socket.create_connection((address, port), timeout)

    open_stream = connect if certificates is None else TlsConnector(connect, certificates, places).open
    seat = next((seat for seat in places.seats if seat.name == pod), Seat(pod, ""))
    try:
        with closing(open_stream(seat, Endpoint(address, port, 0), CONNECT_SECONDS)) as stream:
            stream.settimeout(CONNECT_SECONDS)
            stream.send(b"PING\r\n")
            return stream.recv(200).decode(errors="replace").strip() or "the connection was closed"
    except (OSError, ObservationError) as error:
        return str(error)
