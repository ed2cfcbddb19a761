"""`UnderHelm`: the site in the Kubernetes lab. Each commit is a `helm upgrade`, and the reconciler runs all the time."""

from __future__ import annotations

import json
import os
import re
import secrets
import signal
import ssl
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import ClassVar

from tests.faults import faults
from tests.faults.deployment import RUN_LIMIT
from tests.faults.lives.excuses import RISKS_ON_THREE_NODES
from tests.faults.lives.pods import CLUSTER, PodSite, pod_of
from tests.faults.lives.processes import RealSite
from tests.faults.lives.site import Outcome
from tests.faults.lives.spec import Spec, name_in, secret
from tests.faults.wire import Connection
from tests.kit.kubernetes import KubernetesLab, Unavailable, cluster_for_tests
from tests.kit.lab import LabError
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.helm import HELM, Release
from tests.kit.pods.reconciling import lose_volume
from tests.kit.pods.tool_image import import_tool

STATUS = ("configmap", f"{CLUSTER}-status")


class UnderHelm(PodSite, RealSite):
    """`values` are those of the release; None before it is installed. Other commands run outside of Kubernetes."""

    name = "helm"
    traits = frozenset({"real", "pods", "secrets", "unread-nodes"})
    engines = (("valkey", "9.1"),)
    front_ends = ()
    node_timeout = 10
    lacks = (*PodSite.lacks, "security.trusted_network")
    warnings = PodSite.warnings | RISKS_ON_THREE_NODES
    lab: ClassVar[KubernetesLab]
    images: ClassVar[dict[str, str]]

    @classmethod
    def takes(cls, edit, spec):
        """Each copy needs a node of its own, and the lab has three."""
        return super().takes(edit, spec) and (edit.get("replicas") or 0) <= 2

    @classmethod
    def faults_of(cls, spec):
        return ["crash", "freeze", "outage", "reinstall", "evict", "delete-objects"]

    @classmethod
    @contextmanager
    def prepared(cls, lives, source):
        if source is not None:
            raise SystemExit("the image and the chart are those of this checkout; play another release with --on hosts")
        with ExitStack() as stack:
            try:
                cls.lab = stack.enter_context(cluster_for_tests()).lab
            except Unavailable as reason:
                raise SystemExit(str(reason)) from None
            if HELM is None or cls.lab is None:
                raise SystemExit("lives under Helm need helm, which scripts/test installs, and a lab of this machine")
            with TemporaryDirectory() as folder:
                cls.images = {
                    "tool": import_tool(cls.lab, Path(folder)),
                    "engine": import_engine(cls.lab, Path(folder)),
                }
            with super().prepared(lives, source):
                yield

    def __enter__(self):
        super().__enter__()
        self.namespace, self._opened = f"life-{secrets.token_hex(3)}", ExitStack()
        self.pods = self._opened.enter_context(pods_of(self.lab, self.directory, self.images["engine"], self.namespace))
        self.release = Release(self.pods, self.images["tool"])
        self.values, self._secrets, self._context = None, set(), None
        return self

    def __exit__(self, *_):
        with self._opened:
            self.wipe()

    def own_fields(self, spec):
        section = {"image": self.images["engine"], "imagePullPolicy": "Never"}
        section |= {"kubeconfig": str(self.directory / "deployer.kubeconfig"), "namespace": self.namespace}
        return {"platform": "kubernetes", "engine": "valkey", "kubernetes": section}

    def document(self, spec):
        """Each password is in a Secret. The lab enforces no NetworkPolicy, so a cluster must trust its network."""
        fields = {"security.trusted_network": True} if spec.sharded else {}
        for path, value in spec.fields.items():
            is_password = path.endswith(("password", ".previous", ".retired"))
            fields[path] = {"secret": f"{name_in(value).lower()}/password"} if is_password else value
        return super().document(Spec(fields))

    def run(self, call):
        for name in {*call.spec.secrets} - self._secrets:
            self.pods.put_secret(name.lower(), password=secret(name))
            self._secrets.add(name)
        outcome = super().run(call)
        self._context = self._tls_context() if call.spec.has_tls else self._context
        return outcome

    def run_by_hand(self, call):
        """While the reconciler has the lock, the user waits, as the hint says."""
        end = self.now() + RUN_LIMIT
        while "locked" in re.findall(r"\[(\w+)\]", (outcome := super().run_by_hand(call)).error):
            self.pause_before(end, "the reconciler has kept the lock")
        return outcome

    def reconcile(self, call):
        cluster = self.document(call.spec)
        del (
            cluster["name"],
            cluster["platform"],
            cluster["kubernetes"]["kubeconfig"],
            cluster["kubernetes"]["namespace"],
        )
        values = {"image": self.images["tool"], "imagePullPolicy": "Never", "cluster": cluster, "allow": [*self.allow]}
        end, old_pod = self.now() + RUN_LIMIT, None
        deploys = changes = 0
        if values == self.values:
            # Helm would do nothing. The end of a pause starts a deploy.
            self.pods.kubectl("annotate", "--overwrite", *STATUS, "shardwright/paused=true")
            while self._status().get("phase") != "Paused":
                self.pause_before(end, "the reconciler has not paused")
            deploys, changes = self._counters(self._reconciler())
        else:
            old_pod = self._reconciler()
            (self.home / "values.yaml").write_text(json.dumps(values))
            helm = self.release.start(
                "upgrade", "--install", CLUSTER, self.release.chart, "-f", f"{self.home}/values.yaml"
            )
            output = helm.communicate(timeout=RUN_LIMIT)[0]
            if helm.returncode:
                return Outcome(2, stderr=f"ERROR {output}")
            self.values = values
        if self._status():  # `remove` pauses it, too
            self.pods.kubectl("annotate", *STATUS, "shardwright/paused-")
        while True:
            self.pause_before(end, "the reconciler has not proved the cluster")
            pod = self._reconciler()
            new_deploys, new_changes = self._counters(pod) if pod != old_pod else (0, 0)
            status = self._status() if new_deploys > deploys else {}
            # Like `helm --wait`, the user lets it try again after a failure that the preview has not announced.
            if status.get("phase") in ("Proved", "Blocked", *["Failed"] * bool(self._last_exit)):
                return self.outcome_of(status, new_changes - changes, self.pods.kubectl("logs", pod[0]))

    def _status(self):
        return json.loads(self.pods.kubectl("get", *STATUS, "--ignore-not-found", "--output=json") or "{}").get(
            "data", {}
        )

    def _reconciler(self):
        """The name and address of its pod; None if it has none."""
        found = json.loads(self.pods.kubectl("get", "pods", "--selector=shardwright/manages", "--output=json"))
        pods = [(one["metadata"]["name"], one["status"].get("podIP")) for one in found["items"]]
        return next((pod for pod in pods if pod[1]), None)

    def _counters(self, pod):
        """How many deploys this reconciler has ended, and their changes. None of either if it does not answer."""
        text = ""
        if pod is not None:
            connection = HTTPConnection(pod[1], 8080, timeout=20)
            with suppress(OSError):
                connection.request("GET", "/metrics")
                text = connection.getresponse().read().decode()
            connection.close()
        deploys = re.findall(r'deploys_total\{result="(?!postponed)\w+"\} (\d+)', text)
        changes = re.findall(r"^shardwright_reconcile_changes_total (\d+)", text, re.MULTILINE)
        return sum(map(int, deploys)), sum(map(int, changes))

    def objects(self, kind):
        found = json.loads(self.pods.kubectl("get", kind, "--output=json"))["items"]
        return {one["metadata"]["name"]: one for one in found}

    def _tls_context(self):
        """Clients show the certificate of the pods. They connect to addresses, so they can't check the name."""
        if not (files := self.secret(f"{CLUSTER}-tls")):
            return None
        context = ssl.create_default_context(cadata=files["ca.crt"])
        context.check_hostname = False
        (self.directory / "client.pem").write_text(files["tls.key"] + files["tls.crt"])
        context.load_cert_chain(self.directory / "client.pem")
        return context

    def connect(self, host, port, *, tls):
        address = self.addresses.get(self.service_at(host), "None")
        if address == "None" or (tls and self._context is None):  # the first is that of a headless Service
            raise ConnectionRefusedError(f"{host} has no Service, or no certificate")
        return Connection((address, port), None, self.node_timeout, self._context if tls else None)

    def _pid(self, place):
        return self.pods.pid(pod_of(place), place.name.partition("/")[2] or "server")

    def kill(self, places):
        pids = []
        for place in places:
            with suppress(LookupError, LabError):  # it is down already
                pids.append(self._pid(place))
        for number in (signal.SIGSTOP, signal.SIGKILL):  # none of them sees another one end
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, number)

    @contextmanager
    def disturbed(self, fault, place, server):
        if fault == "freeze":
            with suppress(ProcessLookupError), faults.frozen(self._pid(place)):
                yield
            return
        if fault == "evict":
            self.pods.kubectl("delete", "pod", place.name, "--wait=false")
        else:
            lost = (f"service/{CLUSTER}", f"pdb/{CLUSTER}", f"statefulset/{place.name.rpartition('-')[0]}")
            self.pods.kubectl("delete", *lost, "--cascade=orphan", "--ignore-not-found")
        yield

    def spoil(self, fault, place):
        lose_volume(self.pods, place.name)

    def keep_logs(self):
        self.note(self.release.troubles())
        for pod in self.objects("Pod"):
            with suppress(LabError):
                (self.directory / f"{pod}.log").write_text(self.pods.kubectl("logs", pod, "--all-containers"))

    def wipe(self):
        """The namespace stays, because its name is in the servers' settings."""
        if self.values is not None:
            self.release.uninstall()
        self.values, self._secrets, self.addresses, self.allow = None, set(), {}, []
        for kinds in ("statefulsets", "pods", "pvc,services,configmaps,secrets,networkpolicies,pdb,leases"):
            self.pods.kubectl("delete", kinds, "--all", "--grace-period=1", "--wait=false")
        end = self.now() + RUN_LIMIT
        while self.pods.kubectl("get", "pods,pvc", "--output=name"):
            self.pause_before(end, "pods or claims have stayed")
