"""`PodSite`: what the sites in pods share. The reconciler makes each plain deploy, and the command line all else."""

from __future__ import annotations

import re
from abc import abstractmethod
from base64 import b64decode

from tests.faults.deployment import RUN_LIMIT
from tests.faults.lives.events import VERBS
from tests.faults.lives.excuses import RISKS_IN_PODS
from tests.faults.lives.site import FILE, SENTINEL_OFFSET, Outcome, Place, Site
from tests.faults.lives.spec import Spec

CLUSTER = "cache"
USUAL = {"kubernetes.resources.requests.cpu": "10m", "kubernetes.resources.requests.memory": "64Mi"}
USUAL["kubernetes.storage.size"] = "1Gi"  # so even a plain cache has claims, and may get persistence later
OF_HOSTS = ("apply", "reboot", "prune", "drift of hosts")
NEEDS_PAUSE = ("drill", "rebuild", "restore keys")
"""The manual has the user pause the reconciler for these."""
FILES = (CLUSTER, f"{CLUSTER}-sidecars", f"{CLUSTER}-tls")
"""The ConfigMaps and Secrets that the pods mount."""
LOOK_EVERY = 1.0
"""Seconds. kubectl takes much CPU."""


class PodSite(Site):
    """A server's host is the name of its Service.

    Attributes:
        namespace: that of the pods.
        addresses: the address of each Service, by its name.
        allow: the consents that the user has given to the reconciler. They stay in Git.
    """

    # The fake knows one name and port. The other fields are for hosts, or depend on the number of Sentinels.
    lacks = ("name", "port", "bus_offset", "servers", "tls.port_offset", "exporter.listen", "sentinel.quorum")
    wide_faults = ("lose-node",)
    by_chance = ("cluster-announce-ip", "bind")
    warnings = Site.warnings | RISKS_IN_PODS
    namespace: str

    def __init__(self, directory, source=None):
        super().__init__(directory, source)
        self.addresses, self.allow, self._tokens, self._last_exit = {}, [], {}, 0

    @classmethod
    def plays(cls, verb):
        return verb not in (*OF_HOSTS, *NEEDS_PAUSE) and cls.has(VERBS[verb].needs)

    @classmethod
    def takes(cls, edit, spec):
        """Each pod has a Sentinel, so their number must be odd."""
        return super().takes(edit, spec) and (spec.sharded or edit.get("replicas") != 3)

    @abstractmethod
    def reconcile(self, call):
        """Let the reconciler deploy this spec with `allow`. Returns the `Outcome`; see `outcome_of`."""

    @abstractmethod
    def objects(self, kind):
        """The objects of this kind, by name."""

    def host_of(self, service):
        return f"{service}.{self.namespace}.svc"

    def service_at(self, host):
        """The name of the Service with this address or DNS name. No name is looked up."""
        return next((name for name, address in self.addresses.items() if address == host), host.partition(".")[0])

    def known_as(self, host):
        return self.host_of(self.service_at(host))

    def servers(self, spec):
        sets = [f"shard-{number + 1}" for number in range(spec.shards)] if spec.sharded else ["server"]
        pods = [f"{CLUSTER}-{name}-{number}" for name in sets for number in range(1 + spec.replicas)]
        return [Place(pod, self.host_of(pod), spec.port) for pod in pods]

    def sentinels(self, spec):
        beside = self.servers(spec) if spec.mode == "sentinel" else ()
        return [Place(f"{name}/sentinel", host, port + SENTINEL_OFFSET) for name, host, port in beside]

    def document(self, spec):
        spec = Spec(USUAL | spec.fields)
        document = super().document(spec)
        document["kubernetes"] |= spec.document().get("kubernetes", {})
        return document

    def run(self, call):
        if call.words != ("deploy", FILE):
            outcome = self.run_by_hand(call)
            self._last_exit = outcome.exit
            if call.words[0] == "remove":
                self._await_ending_pods()
        else:
            given = [self._tokens.get(name, name) for name in call.allow]
            self.allow += [consent for consent in given if consent not in self.allow]
            self.note(f"$ the reconciler deploys, with allow: {self.allow}")
            outcome = self.reconcile(call)
            self.note(f"{outcome.stdout}{outcome.stderr}exit {outcome.exit}")
            for consent in re.findall(r"([a-z-]+@[0-9a-f]{12}) (?:and|to) ", outcome.error):
                self._tokens[consent.partition("@")[0]] = consent
        self.look_up_services()
        return outcome

    def run_by_hand(self, call):
        return super().run(call)

    def _await_ending_pods(self):
        """`remove` leaves it to the kubelets to end the pods."""
        end = self.now() + RUN_LIMIT
        while any("deletionTimestamp" in pod["metadata"] for pod in self.objects("Pod").values()):
            self.pause_before(end, "a deleted pod has stayed")

    def pause_before(self, end, text):
        if self.now() > end:
            raise TimeoutError(f"{text} for {RUN_LIMIT} s")
        self.sleep(LOOK_EVERY)

    def look_up_services(self):
        self.addresses = {name: one["spec"]["clusterIP"] for name, one in self.objects("Service").items()}

    def outcome_of(self, status, changes, log):
        """The data of the reconciler's status after a deploy with so many changes, as the report of a command."""
        phase = status["phase"]
        # The status does not tell the kinds of refusals apart as the exit code of the preview does.
        code = {"Proved": 0, "Blocked": 2 if self._last_exit == 2 else 4}.get(phase, 3 if self._last_exit == 3 else 5)
        findings = []
        for name, message in re.findall(r"^\[([a-z-]+)\] (.*)", status.get("warnings", ""), re.MULTILINE):
            findings.append({"severity": "warning", "code": name, "message": message})
        steps = status["changes"].splitlines() if changes else []  # otherwise they are those of an earlier deploy
        run = {"changed": bool(changes) and not code, "host_changes": [], "steps": steps, "warnings": []}
        run["error"] = f"{status['message']}\nhint: {status['hint']}" if code else None
        return Outcome(code, stderr=log, report={"run": run, "findings": findings})

    def secret(self, name):
        """The texts in a Secret; none if it does not exist."""
        return _texts(self.objects("Secret").get(name, {}))

    def files(self):
        files = {}
        for kind in ("ConfigMap", "Secret"):
            for name, found in self.objects(kind).items():
                if name in FILES:
                    texts = _texts(found) if kind == "Secret" else found["data"]
                    files |= {f"{kind} {name}: {key}": self._with_names(text) for key, text in texts.items()}
        return files

    def _with_names(self, text):
        """A new Service gets any address."""
        names = {address: name for name, address in self.addresses.items()}
        return re.sub(r"\b\d+\.\d+\.\d+\.\d+\b", lambda found: names.get(found[0], found[0]), text)

    def start(self, place):
        """The kubelet does that by itself."""

    def copy_disk(self, place):
        raise NotImplementedError("no site in pods has snapshots of volumes")


def pod_of(place):
    return place.name.partition("/")[0]


def _texts(secret):
    return {key: b64decode(text).decode() for key, text in secret.get("data", {}).items()}
