"""A site in a namespace of the Kubernetes lab. A pod stands for a host, and Kubernetes replaces it at once."""

from __future__ import annotations

import json
import os
import signal
import time
from contextlib import ExitStack, suppress

from tests.faults.ends.site import Site
from tests.faults.power.project import FIRST_PORT, SENTINEL_PORT
from tests.kit.lab import LabError
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.projects.environments import ROOT


class InPods(Site):
    platform = "pods"
    crashes = ("process", "reboot")

    def __init__(self, lab, *given, two_copies=False, **named):
        super().__init__(*given, **named)
        self.two_copies = two_copies
        self.lab, self.namespace, self.addresses = lab, ExitStack(), {}
        self.image = import_engine(lab, self.directory)

    def __exit__(self, *_):
        self.end_command()
        self.namespace.close()

    @property
    def replicas(self):
        return 1 if self.two_copies else super().replicas

    def wipe(self):
        self.namespace.close()
        self.pods = self.namespace.enter_context(
            pods_of(self.lab, self.directory, self.image, f"ends-{time.time():.0f}")
        )
        (self.directory / "cluster.yml").unlink()

    def spec(self):
        section = {"image": self.image, "imagePullPolicy": "Never", "storage": {"size": "1Gi"}}
        section |= {"kubeconfig": "deployer.kubeconfig", "namespace": self.pods.space}
        spec = super().spec() | {"platform": "kubernetes", "kubernetes": section}
        if self.source == ROOT / "src":  # the lab enforces no NetworkPolicy; earlier releases don't ask
            spec["security"]["trusted_network"] = True
        if self.replicas > 2:
            spec["spread"] = "none"
        return spec

    def places(self):
        """Each pod has a Service of its name."""
        services = json.loads(self.pods.kubectl("get", "services", "--selector=shardwright/shard", "--output=json"))
        self.addresses = {one["metadata"]["name"]: one["spec"]["clusterIP"] for one in services["items"]}
        addresses = list(self.addresses.values())
        watching = addresses[:3] if self.mode == "sentinel" else []
        servers = [address for name, address in self.addresses.items() if name != "cache-sentinel-0"]
        return [(one, FIRST_PORT) for one in servers], [(one, SENTINEL_PORT) for one in watching]

    def place(self, address, port):
        """Sentinels name a Service. No name is looked up outside of the lab."""
        return self.addresses.get(address.partition(".")[0], self.members.places[0][0]), port

    def crash_process(self, place):
        os.kill(self.pods.pid(self._pod(place)), signal.SIGKILL)

    def reboot(self, place):
        self.pods.kubectl("delete", "pod", self._pod(place))

    def configuration(self):
        maps = json.loads(self.pods.kubectl("get", "configmaps", "--output=json"))["items"]
        return "".join(text for one in maps for text in one.get("data", {}).values())

    def rejected_files(self):
        """A pod puts its file together when it starts, so only the crash tries it."""
        return []

    def copy_logs(self, target):
        for pod in self.addresses:
            with suppress(LabError):
                (target / f"{pod}.log").write_text(self.pods.kubectl("logs", pod, "--all-containers"))

    def _pod(self, place):
        return next(name for name, address in self.addresses.items() if address == place[0])
