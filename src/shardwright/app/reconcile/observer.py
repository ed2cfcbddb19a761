"""`Observer`: follows the pods of a cluster and the roles of their servers, and labels each pod with its role.

Kubernetes reports the pods. It knows nothing of a failover, so the servers are asked, over connections that stay open.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from copy import copy

from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.open_session import open_session
from shardwright.app.reconcile.outages import faults_of
from shardwright.app.reconcile.schedule import (
    COPYING,
    PRIMARY,
    REPLICA,
    UNASSIGNED,
    WATCHING,
    Member,
    Members,
    wanted_roles,
)
from shardwright.app.request import Request
from shardwright.model.process import seat_name
from shardwright.model.report import Finding
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.pods.pod_queries import silence_cause
from shardwright.platforms.kubernetes.control.pods.watch_pods import selector
from shardwright.platforms.kubernetes.pod_names import declared_seats, main_process
from shardwright.platforms.kubernetes.pods import pod_state
from shardwright.ports import Answer, Clock, Transport

UNEXPLAINED = ("server-unreachable", "pod-not-ready")
"""At maxclients, a server still answers on our open connection, but not to its probe."""
ROLE_LABEL = "shardwright/role"
ASK_EVERY = 2.0
"""Seconds between two questions to the servers."""
ANSWER_LIMIT = 2.0
CAUSES_EVERY = 10.0
MOST_CAUSES = 10
"""The status names no more members than this."""
WATCH_SECONDS = 240
"""After this time, the pods are listed again. So a watch that has silently died does no lasting harm."""


class Observer:
    """Call `follow_pods`, `follow_roles` and `follow_causes` over and over, each in a thread of its own.

    Attributes:
        members: what it has seen last; None before it has listed the pods.
        environment: says how to log in to the servers. The reconciler sets it.
    """

    def __init__(self, api: Api, clock: Clock, cluster: str, changed: Callable[[], object]) -> None:
        self.members: Members | None = None
        self.environment: Environment | None = None
        self._api, self._clock, self._cluster, self._changed = api, clock, cluster, changed
        self._pods: Mapping[str, Object] | None = None
        self._pods_changed = threading.Event()
        self._servers = _Servers()
        self._refusing: frozenset[str] = frozenset()
        self._causes: dict[str, Finding] = {}

    def follow_pods(self) -> None:
        """List the pods, and watch them for a while.

        Raises:
            ShardwrightError: the API server can't be reached, or refuses.
        """
        labels = selector(self._cluster)
        listed = self._api.read(self._api.path("Pod"), labelSelector=labels)
        pods = {pod["metadata"]["name"]: pod for pod in listed.get("items") or ()}
        self._publish(pods)
        for event in self._api.watch("Pod", labels, listed["metadata"]["resourceVersion"], WATCH_SECONDS):
            name = event["object"]["metadata"].get("name")
            if event["type"] == "DELETED":
                pods.pop(name, None)
            elif event["type"] in ("ADDED", "MODIFIED"):
                pods[name] = event["object"]
            self._publish(pods)
        self._clock.sleep(1.0)  # paces the watches, in case each one ends at once

    def _publish(self, pods: Mapping[str, Object]) -> None:
        self._pods = dict(pods)
        self._pods_changed.set()

    def faults(self) -> tuple[Finding, ...]:
        """The members of the spec that are down now, as far as it has seen. Any thread may ask."""
        causes = self._causes
        return tuple(
            causes.get(fault.subject, fault) if fault.code in UNEXPLAINED else fault for fault in self._faults()
        )

    def follow_causes(self) -> None:
        """Ask the pods whose servers have been silent for a while why they are."""
        earlier = self._faults()
        self._clock.sleep(CAUSES_EVERY)  # paces a thread that never ends
        silent = [fault.subject for fault in self._faults() if fault.code in UNEXPLAINED and fault in earlier]
        self._causes = {name: cause for name, cause in self._causes.items() if name in silent}
        for name in silent[:MOST_CAUSES]:  # one at a time: a deploy may fill the pool of the API with hung commands
            others = {other: cause for other, cause in self._causes.items() if other != name}
            cause = silence_cause(self._api, name)
            self._causes = others if cause is None else others | {name: cause}

    def _faults(self) -> tuple[Finding, ...]:
        environment, pods, members = self.environment, self._pods, self.members
        if environment is None or pods is None or members is None:
            return ()
        names = [seat.name for seat in declared_seats(environment.spec)]
        states = {name: pod_state(pod) for name, pod in pods.items()}
        roles = {member.name: member.role for member in members.pods}
        return faults_of(names, states, roles, self._api.namespace, self._refusing)

    def reconnect(self) -> None:
        """Look up the addresses of the servers again: a deploy may have made new Services."""
        self.environment = copy(self.environment)

    def follow_roles(self) -> None:
        """Wait for a change of the pods, or for the next question. Then update `members` and the labels.

        Raises:
            ShardwrightError: the servers can't be asked, or the API server rejects a request.
        """
        if self._pods_changed.wait(ASK_EVERY):
            self._clock.sleep(0.2)  # a fixed hold, because changes come in bursts
            self._pods_changed.clear()
        if (pods := self._pods) is None:
            return
        running = frozenset(name for name, pod in pods.items() if pod_state(pod).running)
        answers: Mapping[str, Answer] = {}
        try:
            answers = self._servers.ask_roles(self.environment, running)
        finally:
            roles = {name: _role(answer) for name, answer in answers.items()}
            self._refusing = frozenset(name for name, answer in answers.items() if _refuses_login(answer))
            found = frozenset(_member(pod, roles.get(name, "")) for name, pod in pods.items())
            if self.members is None or found != self.members.pods:
                now = self._clock.now()
                self.members = (self.members or Members(since=now)).followed_by(found, now)
                self._changed()
        # The old primary loses its label before the new one gets it.
        for name, role in sorted(wanted_roles(found).items(), key=lambda pair: pair[1] == PRIMARY):
            if role != (pods[name]["metadata"].get("labels") or {}).get(ROLE_LABEL, ""):
                self._api.mark("Pod", name, labels={ROLE_LABEL: role or None})


class _Servers:
    """Connections to the servers. They are made again if other pods run, or after a deploy has read the spec again."""

    def __init__(self) -> None:
        self._opened = ExitStack()
        self._environment: Environment | None = None
        self._names: frozenset[str] = frozenset()
        self._seats: list[Seat] = []
        self._transport: Transport | None = None

    def ask_roles(self, environment: Environment | None, names: frozenset[str]) -> dict[str, Answer]:
        if environment is None or not names:
            return {}
        if self._transport is None or environment is not self._environment or names != self._names:
            self._transport = self._open(environment, names)
        answers = self._transport.ask(dict.fromkeys(self._seats, (("ROLE",),)), timeout=ANSWER_LIMIT)
        return {seat_name(seat): answer for seat, answer in answers.items()}

    def _open(self, environment: Environment, names: frozenset[str]) -> Transport:
        self._opened.close()
        self._transport = None
        session = self._opened.enter_context(
            open_session(environment, Request(Command.STATUS), FrontEnd(records=False))
        )
        session.find_servers()
        self._seats = [main_process(seat) for seat in session.environment.seats or () if seat.name in names]
        self._environment, self._names = environment, names
        return self._opened.enter_context(closing(session.transport()))


def _role(answer: Answer) -> str:
    match None if isinstance(answer, Silence) else answer[0]:
        case [b"master", *_]:
            return PRIMARY
        case [b"slave", _, 0, *_]:
            return UNASSIGNED
        case [b"slave", _, _, link, *_]:
            return REPLICA if link == b"connected" else COPYING
        case [b"sentinel", primaries]:
            return WATCHING if primaries else UNASSIGNED
        case _:
            return ""


def _refuses_login(answer: Answer) -> bool:
    return isinstance(answer, Silence) and answer.reason == "unauthorised"


def _member(pod: Object, role: str) -> Member:
    state = pod_state(pod)
    stays = not state.leaving
    return Member(state.name, state.shard, state.uid, state.running and stays, state.ready and stays, role)
