"""`FakePods`: the site on `tests/kit/fake_kubernetes`, in virtual time. The reconciler runs in this process.

It is the real one, without its threads: the site starts each of its deploys.
"""

from __future__ import annotations

import os
from contextlib import ExitStack, chdir, contextmanager, redirect_stderr
from dataclasses import replace
from io import StringIO
from itertools import count
from unittest.mock import patch

from tests.faults.lives.memory_wire import ClusterConnection, SentinelConnection
from tests.faults.lives.pods import CLUSTER, PodSite, pod_of
from tests.faults.lives.site import FILE, Outcome
from tests.faults.lives.virtual_time import InVirtualTime
from tests.kit.fake_cluster.tls import Identity
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.api import NAMESPACE, address_of
from tests.kit.fake_kubernetes.controllers import CLAIM, ENGINES, HOST, is_ready
from tests.kit.fake_kubernetes.operations import EXPORTER, HAPROXY, ORPHAN
from tests.kit.fake_kubernetes.runs import Deployment

from shardwright.app.reconcile.endpoints import Vitals
from shardwright.app.reconcile.inputs import Inputs, identity_of
from shardwright.app.reconcile.reconciler import ReconcileOptions, Reconciler
from shardwright.app.reconcile.schedule import Reason
from shardwright.model.progress import no_progress

IMAGES = {(product, version.rpartition(".")[0]): name for name, (product, version) in reversed(ENGINES.items())}
LEASE = 90
"""Seconds after which the lock of a killed run has ended."""
SETTLED = 10
"""Seconds before a node is lost. Fake pods start at once, and a server's first seconds tell nothing about its peers."""


class FakePods(InVirtualTime, PodSite):
    name = "fake-pods"
    traits = frozenset({"engines", "sidecars", "pods", "kills"})
    engines = (("valkey", "9.1"), ("valkey", "8.1"), ("redis", "7.2"))
    lacks = (*PodSite.lacks, "haproxy.reads", "haproxy.read_port_offset")
    namespace = NAMESPACE

    def __init__(self, directory, source=None):
        if source is not None:
            raise SystemExit("the fakes fit only the code of this checkout; play another release with --on hosts")
        super().__init__(directory)
        self.deployment = self.reconciler = None
        self._log = StringIO()

    @classmethod
    def takes(cls, edit, spec):
        """Unlike the real guard, that of the fake Sentinels lets no server without files lead, even in a plain cache."""
        new = spec.edited(edit)
        return super().takes(edit, spec) and (new.mode, new.persistence) != ("sentinel", "none")

    @classmethod
    def faults_of(cls, spec):
        """As in memory, only a cluster has links to cut, and the survey reads only append-only files."""
        faults = ["crash", "evict", "delete-objects"]
        if spec.sharded:
            faults += ["freeze", "isolate"]
        if spec.persistence == "aof":
            faults += ["outage", "reinstall", "lose-node"]
        return faults

    @property
    def kubernetes(self):
        return self.deployment.kubernetes

    @property
    def hosts(self):
        return self.kubernetes.servers

    def own_fields(self, spec):
        section = {"namespace": NAMESPACE, "access": "port-forward", "image": IMAGES[spec.engine]}
        fields = {"platform": "kubernetes", "engine": spec.engine[0], "kubernetes": section}
        for name, image in (EXPORTER | HAPROXY).items():
            if own := spec.document().get(name):
                fields[name] = image if own is True else image | own
        return fields

    def objects(self, kind):
        return self.deployment.api.objects[kind] if self.deployment else {}

    @contextmanager
    def _running(self, call, folder):
        """Yields a connection to the API. The block ends with `Killed` at the call's effect."""
        if self.deployment is None:
            self.deployment = Deployment("cluster" if call.spec.sharded else "sentinel")
            self.deployment.judge = self.let_clients_work
        effects = count(1)
        self.deployment.is_killed = lambda: next(effects) == call.killed_at
        with chdir(folder), self.deployment.connection() as api, self.ending_hangs(), self.limited():
            yield api

    def execute(self, call, folder, variables):
        try:
            with self._running(call, folder):
                return self.invoke(call, variables)
        except Killed:
            self.sleep(LEASE)
            return None, "", ""

    def reconcile(self, call):
        folder, variables = self.check_out(call)
        self._log = StringIO()
        if f"{CLUSTER}-status" in self.objects("ConfigMap"):  # `remove` pauses it
            resumed = {"metadata": {"annotations": {"shardwright/paused": None}}}
            self.deployment.api.change("ConfigMap", f"{CLUSTER}-status", resumed)
        try:
            with ExitStack() as stack:
                api = stack.enter_context(self._running(call, folder))
                stack.enter_context(patch.dict(os.environ, variables))
                stack.enter_context(redirect_stderr(self._log))
                changes = self._deploy_once(api)
        except Killed:
            self.reconciler = None
            self.sleep(LEASE)
            return Outcome(None, stderr=self._log.getvalue())
        return self.outcome_of(self.objects("ConfigMap")[f"{CLUSTER}-status"]["data"], changes, self._log.getvalue())

    def _deploy_once(self, api):
        """Returns the number of its changes."""
        if self.reconciler is None:
            file, clock = self.home / FILE, self.deployment.clock
            options, inputs = ReconcileOptions(file, (), 300, ""), Inputs(file, identity_of(file), api, self.directory)
            self.reconciler = Reconciler(
                CLUSTER, options, api, clock, inputs, Vitals(clock.now), self._write_log, lambda: no_progress
            )
        reconciler, before = self.reconciler, self.reconciler.vitals.changes
        reconciler._read()
        reconciler.options = replace(reconciler.options, allow=[*self.allow])
        reconciler._deploy(Reason.INPUTS)
        return reconciler.vitals.changes - before

    def _write_log(self, text):
        print(text, file=self._log)

    def connect(self, host, port, *, tls):
        pods = self.kubernetes.members if self.deployment else {}
        pod = self.service_at(host)
        if pod == CLUSTER and pod in self.addresses:
            pod = next((name for name in pods if is_ready(pods[name])), "")
        if pod not in pods:
            raise ConnectionRefusedError(f"no pod is behind {host}")
        files = self.secret(f"{CLUSTER}-tls")
        if tls and not files:
            raise ConnectionRefusedError(f"the client has no certificate for {host}")
        identity = Identity(files["tls.crt"], files["ca.crt"]) if tls else None
        if self.deployment.mode == "cluster":
            return ClusterConnection(self.hosts, address_of(pod), port, identity)
        return SentinelConnection(self.hosts, self.host_of(pod), port, identity)

    def _process(self, place):
        return self.hosts.processes_of(pod_of(place))[place.name.partition("/")[2] or "server"]

    def kill(self, places):
        for place in places:
            self.hosts.kill(self._process(place))

    @contextmanager
    def disturbed(self, fault, place, server):
        api, pod = self.deployment.api, pod_of(place)
        if fault in ("freeze", "isolate"):
            with self.cut_off(fault, self._process(place)):
                yield
            return
        if fault == "evict":
            api.delete("Pod", pod)
        elif fault == "delete-objects":
            lost = (("Service", CLUSTER), ("PodDisruptionBudget", CLUSTER), ("StatefulSet", pod.rpartition("-")[0]))
            for kind, name in lost:
                if name in api.objects[kind]:
                    api.delete(kind, name, ORPHAN)
        else:
            self.sleep(SETTLED)
            name, ready = f"n{len(api.objects['Node']) + 1}", {"type": "Ready", "status": "True"}
            status = {"conditions": [ready | {"lastTransitionTime": api.now}]}
            api.put("Node", {"metadata": {"name": name, "labels": {HOST: name}}, "status": status})
            self.kubernetes.lose_node(self.kubernetes.members[pod]["spec"]["nodeName"], fenced=True)
        yield

    def spoil(self, fault, place):
        self.deployment.api.delete(CLAIM, f"data-{place.name}")
        self.kubernetes.evict(place.name)

    def wipe(self):
        self.deployment = self.reconciler = None
        self.addresses, self.allow = {}, []
