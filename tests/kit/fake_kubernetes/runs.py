"""`Deployment`: runs the real verbs, and the reconciler's deploy, on a `FakeKubernetes`. It opens no socket."""

from __future__ import annotations

import json
import pickle
import socket
import ssl
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime
from functools import cache, partial
from pathlib import Path
from unittest.mock import patch

from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.api import EPOCH, NAMESPACE, merged
from tests.kit.fake_kubernetes.controllers import FakeKubernetes
from tests.kit.fake_runs.effects import Effects

from shardwright.adapters.certificate_files import certificates_of_stored_ca
from shardwright.adapters.clock import RealClock
from shardwright.adapters.tls_stream import TlsConnector
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.kubernetes import outside
from shardwright.app.kubernetes.site import PodSite
from shardwright.app.reconcile.unattended import Deployed, deploy_unattended, repair_as_deployed
from shardwright.app.request import Request
from shardwright.app.run import Outcome, run
from shardwright.app.session import Session
from shardwright.errors import SpecError
from shardwright.model.certificates import Leaf
from shardwright.model.progress import no_progress
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.wire import Silence
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.credentials import Login
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.client.replies import Reply
from shardwright.platforms.kubernetes.control.records.lease import LeaseLock
from shardwright.server.certificates import new_ca, new_leaf
from shardwright.spec.load import loads

SPEC = {
    "name": "cache",
    "platform": "kubernetes",
    "engine": "valkey",
    "kubernetes": {
        "namespace": NAMESPACE,
        "access": "port-forward",
        "image": "valkey/valkey:8.1",
        "resources": {"limits": {"memory": "1Gi"}},
    },
    "settings": {"maxmemory": "600mb"},
    "security": {"password": {"env": "PASSWORD"}},
}
MODES = {
    "cluster": {"shards": 3, "replicas": 1},
    "sentinel": {"mode": "sentinel", "replicas": 2},
    "standalone": {"mode": "standalone"},
    "two-copies": {"mode": "sentinel", "replicas": 1},
}
KEYS = {f"key-{n}": f"value-{n}" for n in range(12)}
PASSWORDS = {"PASSWORD": "the-first-password-0123456789", "NEXT": "the-second-password-0123456789"}
_LOGIN = Login("https://kubernetes.invalid", "fake", NAMESPACE, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))


class Deployment:
    """The cluster ``cache`` in one of the `MODES`. Each verb takes an `edit`, a merge patch for `fields`.

    Attributes:
        fields: its cluster.yml.
        judge: is called after each effect: a write to the API, or a change of a server.
        is_killed: is asked after each effect whether the run ends there, with `Killed`.
        fault: may answer a request with a status code, in place of the API.
        warnings: those of all runs.
        knows_last_deploy: see `reconcile`.
        failed_rolls: what its reconciler remembers of them.
    """

    def __init__(self, mode: str, edit: Mapping | None = None) -> None:
        self.mode, self.fields = mode, merged(SPEC | MODES[mode], edit or {})
        self.kubernetes = FakeKubernetes(sharded=mode == "cluster")
        self.api, self.clock = self.kubernetes.api, self.kubernetes.clock
        self.judge: Callable[[], object] = tuple
        self.is_killed: Callable[[], bool] = bool
        self.fault: Callable[[str, str], int | None] | None = None
        self.warnings: list[str] = []
        self.knows_last_deploy = True
        self.failed_rolls: dict = {}
        if self.fields.get("tls"):
            self._put_certificates()

    def _put_certificates(self) -> None:
        """The CA of `tls: true`, and two Secrets for `tls.secret`: ``a-twin`` has that CA, and ``a-stranger`` another."""
        now, names = datetime.now(UTC), [f"cache.{NAMESPACE}.svc", f"*.{NAMESPACE}.svc"]
        names += [f"192.0.2.{number}" for number in range(1, 43)]  # those of the load balancers
        own = new_ca("cache", now)
        self._ca = own.certificate, own.key.reveal()
        secrets = {"cache-ca": {"ca.crt": own.certificate, "ca.key": own.key.reveal()}}
        for name, ca in (("a-twin", own), ("a-stranger", new_ca("other", now))):
            leaf = new_leaf(ca, names, now)
            secrets[name] = {"tls.crt": leaf.certificate, "tls.key": leaf.key.reveal(), "ca.crt": ca.certificate}
        for name, fields in secrets.items():
            data = {key: b64encode(text.encode()).decode() for key, text in fields.items()}
            self.api.put("Secret", {"metadata": {"name": name}, "data": data})

    def environment(self, edit: Mapping | None = None) -> Environment:
        text = json.dumps(merged(self.fields, edit or {}))
        return Environment(Path("cluster.yml"), loads(text, env=PASSWORDS)[0])

    def run(self, command: Command, edit: Mapping | None = None, **options: object) -> Outcome:
        with self._in_memory():
            front_end = FrontEnd(warn=self.warnings.append, records=False)
            return run(self.environment(edit), Request(command, **options), front_end)

    def deploy(self, edit: Mapping | None = None, **options: object) -> Outcome:
        return self.run(Command.DEPLOY, edit, **options)

    def reconcile(
        self, edit: Mapping | None = None, allow: tuple[str, ...] = (), volumes=(), *, is_awaited: bool = False
    ) -> Deployed:
        """`fields` count as the cluster.yml of its last deploy, unless it has lost that."""
        load = self.environment if self.knows_last_deploy else lambda: None
        repair = partial(repair_as_deployed, load, allow, no_progress, volumes)
        with self._in_memory():
            try:
                environment = self.environment(edit)
            except SpecError as error:
                repair(error)
                raise
            return deploy_unattended(
                environment,
                allow,
                no_progress,
                volumes=volumes,
                quiet_pods=None,
                look_again=id,
                repair=repair,
                failed_rolls=self.failed_rolls,
                is_awaited=is_awaited,
            )

    @contextmanager
    def connection(self) -> Iterator[Api]:
        """The product's own client, for requests outside a run."""
        with self._in_memory(), closing(Api(lambda: _LOGIN, NAMESPACE, self.clock)) as api:
            yield api

    def write_keys(self, keys: Mapping[str, str] = KEYS) -> None:
        """Send each key to all servers. The one that may take it does."""
        environment = self.environment()
        seats = [Seat(name, name) for name in self.kubernetes.with_servers]
        spec = environment.spec
        certificates = None
        if spec.tls is not None:
            certificates = certificates_of_stored_ca(spec, Leaf(self._ca[0], Secret(self._ca[1])), "cache-ca")
        environment = Environment(environment.path, spec, places=self.kubernetes.servers, in_secret=certificates)
        transport = self.kubernetes.servers.transport(environment, environment.spec.security.login, Effects())
        transport.ask(dict.fromkeys(seats, tuple(("SET", *pair) for pair in keys.items())), timeout=1)
        transport.close()
        self.clock.sleep(2)

    @contextmanager
    def _in_memory(self) -> Iterator[None]:
        kubernetes, clock, is_killed = self.kubernetes, self.clock, []

        def require_life() -> None:
            if is_killed:  # so the `finally` blocks of the run do nothing
                raise Killed

        def after_effect() -> None:
            self.judge()
            if self.is_killed():
                is_killed.append(True)
                raise Killed

        def exchange(api: Api, _login: Login, method: str, target: str, body: bytes, content_type: str) -> Reply:
            require_life()
            if self.fault and (code := self.fault(method, target)):
                return Reply(
                    code, b'{"kind": "Status", "message": "it is forbidden: User, or a fault"}', "application/json"
                )
            writes = len(self.api.writes)
            code, answer = self.api.answer(method, target, body.decode(), content_type)
            if len(self.api.writes) > writes:
                after_effect()
            return Reply(code, json.dumps(answer).encode(), "application/json")

        def open_transport(session: Session, login) -> object:
            transport = kubernetes.servers.transport(session.environment, login, Effects(after_each=after_effect))
            ask = transport.ask

            def ask_living(requests, *, timeout):
                require_life()
                down = {seat: Silence(seat, "unreachable", "it is down") for seat in requests if seat in session.down}
                for seat in requests.keys() - down.keys():
                    if seat.name.partition("/")[0] not in session.platform.places.endpoints:
                        down[seat] = Silence(seat, "unresolved", "it has no Service")
                return ask({seat: one for seat, one in requests.items() if seat not in down}, timeout=timeout) | down

            transport.ask = ask_living
            return transport

        def served(_connector: TlsConnector, seats) -> dict[Seat, str]:
            processes = [kubernetes.servers.processes[seat] for seat in seats if seat in kubernetes.servers.processes]
            return {one.seat: one.identity.certificate for one in processes if one.running and one.identity}

        replacements = (
            (TlsConnector, "served", served),
            (outside, "_is_open", bool),
            (outside, "excluded_address", lambda *_: ""),
            (PodSite, "outside_findings", lambda *_: ()),  # no client is outside; the judge checks the addresses
            (RealClock, "now", lambda _: clock.now()),
            (RealClock, "sleep", lambda _, seconds: clock.sleep(max(seconds, min(10 * seconds, 0.5)))),
            (Api, "_exchange", exchange),
            (Api, "run_parallel", lambda _, work, items: [*map(work, items)]),
            (LeaseLock, "_renew", lambda _: None),
            (PodStreams, "output", lambda _, pod, command, timeout: kubernetes.output(pod, command)),
            (PodStreams, "script", lambda _, pod, text, *limits, **options: kubernetes.script(pod, text)),
            (Api, "watch", lambda *_: (event for event in ())),
            (socket.socket, "connect", None),
            (Session, "open_transport", open_transport),
        )
        with ExitStack() as patches:
            for owner, name, replacement in replacements:
                patches.enter_context(patch.object(owner, name, replacement))
            patches.enter_context(patch("time.time", lambda: EPOCH + clock.now()))
            patches.enter_context(patch("shardwright.app.kubernetes.site.login", lambda *_: _LOGIN))
            yield


def deployed(mode: str, edit: Mapping | None = None) -> Deployment:
    """A copy of a proved deployment with `KEYS`. Its lists of requests are empty."""
    return pickle.loads(_deployed(mode, json.dumps(edit)))


@cache
def _deployed(mode: str, edit: str) -> bytes:
    deployment = Deployment(mode, json.loads(edit))
    report = deployment.deploy().report
    assert report.healthy, report.findings
    deployment.write_keys()
    deployment.api.writes.clear()
    deployment.api.reads.clear()
    return pickle.dumps(deployment)
