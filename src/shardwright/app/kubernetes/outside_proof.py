"""`prove_outside`: connects to the outer addresses from this machine, as a client outside Kubernetes does. Read-only.

If this machine reaches none of them, that is only a warning: it may be outside the source ranges on purpose. The
redirections are then read through the inner connections.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from shardwright.adapters.resp import RespTransport
from shardwright.adapters.tls_stream import TlsConnector
from shardwright.app.kubernetes.outside import CONNECT_SECONDS, Outside, excluded_address
from shardwright.app.session import Session
from shardwright.model.endpoint import Endpoint, host_port
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.process import Needs
from shardwright.model.report import Finding, Report, Severity, ShardRow
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.model.wording import count
from shardwright.modes.cluster.control.canary_keys import key_for_slots
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.expose import expose_of, outer_service, placed
from shardwright.ports import Answer
from shardwright.server.error_replies import RefusalReason, owner_of, reason_of
from shardwright.server.replies import info_of
from shardwright.spec.model.expose import Expose, OuterAddress, ServiceType
from shardwright.waiting import Wait

PATIENCE = 20.0
"""Seconds for servers to hear of the new address of a pod, and for haproxy to find the primary."""
INNER_SECONDS = 5.0
_DEPLOY = f"shardwright deploy {ENVIRONMENT}"
_WHO: Command = ("INFO", "server")
_NO_WAY = ("refused", "timed-out", "unreachable", "unresolved", "closed")
"""Silences that a filter, a missing route or a load balancer without targets can cause."""


def prove_outside(session: Session, outside: Outside, report: Report) -> tuple[Finding, ...]:
    """Findings about the way of clients outside. None without `kubernetes.expose`, or if `report` has errors already."""
    spec, clock = session.environment.spec, outside.clock
    expose, missing = expose_of(spec), tuple(outside.findings(spec))
    if expose is None or missing or not report.servers_healthy:
        return missing
    wait = Wait(clock, PATIENCE, pause=1.0, progress=outside.progress, phase="outside")
    time_to_open = outside.deadline - clock.now()
    for _ in wait:
        pods = [pod for pod in read_pods(outside.api, spec.name).values() if pod.running and not pod.leaving]
        outer = placed(spec, outside.needs, pods)
        look = _Look(session, outside.needs, expose, report.shards, outer, outside.api.namespace)
        findings, may_pass = look.findings()
        errors = any(finding.severity is Severity.ERROR for finding in findings)
        # Each look sets the limit: it is 0 if nothing is wrong, or if waiting would not help.
        wait.limit = max(time_to_open if may_pass else 0.0, PATIENCE if errors else 0.0)
        if wait.waited >= wait.limit:
            break
        wait.tell(findings[0].message)
    return findings


@dataclass
class _Look:
    """One look at all outer addresses. `outer` has them by pod. It is also their `ports.Addresses`."""

    session: Session
    needs: Needs
    expose: Expose
    shards: Sequence[ShardRow]
    outer: Mapping[str, OuterAddress]
    namespace: str

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        address = self.outer[seat.name]
        return Endpoint(address.host, address.port, 0, by_name=True)

    def findings(self) -> tuple[tuple[Finding, ...], bool]:
        """The findings, and whether an address is silent that may only be too new."""
        redirects = self.needs.address_per_server
        seats = [Seat(name, "") for shard in self.shards for name in _members(shard)]
        commands = (_WHO, *self._routing_commands()) if redirects else (_WHO,)
        with closing(self.session.transport()) as transport:
            answers = transport.ask(dict.fromkeys(seats, commands), timeout=INNER_SECONDS)
        inner = {seat: answer for seat, answer in answers.items() if not isinstance(answer, Silence)}
        if lacking := [seat for seat in inner if seat.name not in self.outer]:
            text = f"{lacking[0]} has no outer address that it can announce: it needs an IPv4 address or a name"
            hint = "set kubernetes.expose.hostname"
            return (Finding("outside-address-missing", Severity.ERROR, lacking[0].name, text, hint),), False
        outer = self._ask_outside(dict.fromkeys(inner, commands))
        silent = {seat: one for seat, one in outer.items() if isinstance(one, Silence) and one.reason in _NO_WAY}
        errors = [*self._wrong_servers({s: a for s, a in outer.items() if s not in silent}, inner)]
        if redirects and not errors:
            heard = {seat: answer for seat, answer in outer.items() if not isinstance(answer, Silence)}
            errors += self._wrong_redirections(inner | heard)
        if not silent and not errors and (fault := self._fault_of_reads(inner)):
            return (fault,), fault.code != "outside-misrouted"
        if not silent:
            return tuple(errors or self._proved(len(outer))), False
        first = next(iter(silent.values()))
        own = excluded_address(self.expose, self.outer[first.seat.name])
        if len(silent) < len(outer) and not own and not _in_pod():
            return (*errors, *map(self._unreachable, silent.values())), True
        return (*errors, self._unproved(first, own, f"{len(silent)} of {len(outer)}")), not own

    def _fault_of_reads(self, inner: Mapping[Seat, Sequence[Reply]]) -> Finding | None:
        """The outer port for reads must lead to a member. The mode has checked which ones the proxies offer."""
        seat = next(iter(inner), None)
        if seat is None or not self.outer[seat.name].read_port:
            return None
        address = self.outer[seat.name]._replace(port=self.outer[seat.name].read_port)
        answer = replace(self, outer={seat.name: address})._ask_outside({seat: (_WHO,)})[seat]
        hint = f"check firewalls and the load balancer: {self._get_service(seat)}"
        if isinstance(answer, Silence):
            text = f"this machine reaches the primary from outside, but nothing for reads at {address}: {answer.detail}"
            return Finding("outside-unreachable", Severity.ERROR, seat.name, text, hint)
        if _run_id(answer[0]) not in {_run_id(replies[0]) for replies in inner.values()}:
            text = f"{address}, the address for reads, leads to no member"
            return Finding("outside-misrouted", Severity.ERROR, seat.name, text, hint)
        return None

    def _routing_commands(self) -> tuple[Command, ...]:
        reads: list[Command] = [("EXISTS", key_for_slots(shard.slots)) for shard in self._serving]
        return ("CLUSTER", "MYID"), ("CLUSTER", "SLOTS"), *reads

    @property
    def _serving(self) -> list[ShardRow]:
        return [shard for shard in self.shards if shard.slots]

    def _ask_outside(self, requests: Mapping[Seat, Sequence[Command]]) -> dict[Seat, Answer]:
        environment, connect = self.session.environment, None
        if (certificates := environment.certificates) is not None:  # without a domain, the outer name is checked
            connect = TlsConnector(None, replace(certificates, domain=""), self).open
        with closing(RespTransport(self, environment.spec.security.login, connect=connect)) as transport:
            return transport.ask(requests, timeout=CONNECT_SECONDS)

    def _wrong_servers(self, outer: Mapping[Seat, Answer], inner: Mapping[Seat, Sequence[Reply]]) -> Iterator[Finding]:
        """Each address must lead to its pod; with Sentinels, to the primary."""
        run_ids = {seat.name: _run_id(answer[0]) for seat, answer in inner.items()}
        primary = self.shards[0].primary
        for seat, answer in outer.items():
            wanted = seat.name if self.needs.address_per_server or primary is None else primary.node
            if isinstance(answer, Silence):
                found = answer.detail
            elif _run_id(answer[0]) != run_ids.get(wanted):
                found = answer[0].message if isinstance(answer[0], ReplyError) else "another server answers"
            else:
                continue
            text = f"{self.outer[seat.name]} does not lead to {wanted}: {found}"
            hint = f"compare the address, and any DNS name, with: {self._get_service(seat)};  then: {_DEPLOY}"
            yield Finding("outside-misrouted", Severity.ERROR, seat.name, text, hint)

    def _wrong_redirections(self, answers: Mapping[Seat, Sequence[Reply]]) -> Iterator[Finding]:
        """Each server must name only outer addresses, and a member of each shard must serve its key."""
        wanted = {answer[1]: str(self.outer[seat.name]) for seat, answer in answers.items() if _is_text(answer[1])}
        served = set()
        for seat, (_, _, slots, *reads) in answers.items():
            faults = [f"lists {at} instead of {wanted[id_]}" for id_, at in _listed(slots) if wanted.get(id_, at) != at]
            for shard, reply in zip(self._serving, reads, strict=True):
                if not isinstance(reply, ReplyError):
                    served.add(shard.name)
                elif fault := self._wrong_target(shard, reply.message):
                    faults.insert(0, fault)
            if faults:
                yield Finding("outside-misrouted", Severity.ERROR, seat.name, f"{seat} {faults[0]}", _DEPLOY)
        for shard in self._serving:
            if shard.name not in served:
                text = f"no member of {shard.name} serves its keys"
                yield Finding("outside-misrouted", Severity.ERROR, shard.name, text, _DEPLOY)

    def _wrong_target(self, shard: ShardRow, message: str) -> str:
        if reason_of(message) is not RefusalReason.MOVED:
            return f"answers a read in {shard.name} with: {message}"
        target, members = (
            host_port(*owner_of(message)),
            [str(self.outer[n]) for n in _members(shard) if n in self.outer],
        )
        return "" if target in members else f"sends clients of {shard.name} to {target}, wanted {' or '.join(members)}"

    def _proved(self, reached: int) -> Iterator[Finding]:
        spec = self.session.environment.spec
        first = next(iter(self.outer.values()))
        who = "this pod, which may bypass load balancers," if _in_pod() else "this machine"
        if self.needs.address_per_server:
            text = (
                f"{who} reached {count(reached, 'pod')} at their outer addresses, and followed redirections to "
                f"{count(len(self._serving), 'shard')}"
            )
        else:
            text = f"{who} reached {'the primary through haproxy' if spec.haproxy else 'the server'} at {first}"
        if first.read_port:
            text += f", and a server for reads on port {first.read_port}"
        yield Finding("outside-proved", Severity.OK, spec.name, text)
        if not _in_pod() and (own := excluded_address(self.expose, first)):
            text = f"this machine reached {first} from {own}, which is not in kubernetes.expose.sourceRanges"
            node_port = self.expose.type is ServiceType.NODE_PORT
            filter_ = "your network plugin enforces NetworkPolicies" if node_port else "your load balancer filters"
            hint = f"unless NAT gives this machine an address in these ranges, check that {filter_}"
            yield Finding("outside-ranges-open", Severity.WARNING, spec.name, text, hint)

    def _unreachable(self, silence: Silence) -> Finding:
        seat = silence.seat
        text = (
            f"this machine reaches other pods from outside, but not {seat} at {self.outer[seat.name]}: {silence.detail}"
        )
        hint = f"check firewalls, DNS, and the load balancer: {self._get_service(seat)}"
        return Finding("outside-unreachable", Severity.ERROR, seat.name, text, hint)

    def _unproved(self, first: Silence, own: str, silent: str) -> Finding:
        detail = f"{self.outer[first.seat.name]}: {first.detail}"
        reason = f"its address {own} is not in sourceRanges" if own else detail
        text = f"nothing proves that clients outside can connect: {silent} pods do not answer this machine ({reason})"
        hint = f"run this on a machine of your clients: shardwright verify {ENVIRONMENT}"
        return Finding("outside-unproved", Severity.WARNING, self.session.environment.spec.name, text, hint)

    def _get_service(self, seat: Seat) -> str:
        spec = self.session.environment.spec
        service = outer_service(seat.name if self.needs.address_per_server else spec.name)
        return f"kubectl describe service -n {self.namespace} {service}"


def _in_pod() -> bool:
    """Whether this runs in a pod. Its connections take other ways than those of clients, and meet other filters."""
    return "KUBERNETES_SERVICE_HOST" in os.environ


def _members(shard: ShardRow) -> list[str]:
    return [member.node for member in (shard.primary, *shard.replicas) if member is not None]


def _is_text(reply: Reply) -> bool:
    return isinstance(reply, bytes)


def _run_id(reply: Reply) -> str:
    return info_of(reply).get("run_id", "")


def _listed(slots: Reply) -> Iterator[tuple[bytes, str]]:
    """The ID and address of each node in a reply to CLUSTER SLOTS."""
    for row in slots if isinstance(slots, list) else ():
        for node in row[2:] if isinstance(row, list) else ():
            match node:
                case [bytes() as host, int() as port, bytes() as node_id, *_]:
                    yield node_id, host_port(host.decode(errors="replace"), port)
