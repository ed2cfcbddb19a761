"""Backs up a namespace of the lab with its local volumes, and restores it in the order and the form that Velero uses."""

from __future__ import annotations

import json
import os
import secrets
import signal
import subprocess
from copy import deepcopy
from pathlib import Path

from tests.kit.pods.deployment import Pods
from tests.kit.waiting import await_files

KINDS = (
    "persistentvolumeclaims,serviceaccounts,roles,rolebindings,secrets,configmaps,pods,replicasets,services,"
    "controllerrevisions,deployments,leases,networkpolicies,poddisruptionbudgets,statefulsets"
)
"""In the order of a restore. Pods come before their Services and their owners."""
OF_KUBERNETES = ("default", "kube-root-ca.crt")
KEPT_METADATA = ("name", "labels", "annotations", "managedFields")


class NamespaceBackup:
    """The objects of a namespace, and a snapshot of each volume, taken while its server runs."""

    def __init__(self, pods: Pods) -> None:
        self.pods, self.volumes = pods, {}
        await_files(*pods.clients())
        found = json.loads(pods.kubectl("get", KINDS, "--output=json", "--show-managed-fields"))["items"]
        self.objects = [one for one in found if one["metadata"]["name"] not in OF_KUBERNETES]
        for volume in json.loads(pods.kubectl("get", "pv", "--output=json"))["items"]:
            claim = volume["spec"].pop("claimRef", {})
            if claim.get("namespace") == pods.space:
                self.volumes[claim["name"]] = volume["spec"]
                server = pods.pid(claim["name"].removeprefix("data-"))
                os.kill(server, signal.SIGSTOP)
                _copy(self._directory(volume["spec"]), pods.directory / claim["name"])
                os.kill(server, signal.SIGCONT)

    def lose_namespace(self) -> None:
        """Delete all that it has. The namespace itself stays, because Kubernetes takes minutes to delete one."""
        self.pods.kubectl("delete", "deployments,replicasets,statefulsets", "--all")
        self.pods.kubectl("delete", "pods", "--all", "--grace-period=1")
        self.pods.kubectl("delete", KINDS, "--all", "--wait=false")
        self.pods.kubectl("wait", "--for=delete", "pvc", "--all", "--timeout=55s")

    def restore(self, *, with_data: bool = True) -> None:
        """Create the objects again, with new IDs, addresses and volumes."""
        volumes, objects = [], deepcopy(self.objects)
        for one in objects:
            one.pop("status", None)
            one["metadata"] = {key: value for key, value in one["metadata"].items() if key in KEPT_METADATA}
            if one["kind"] == "Service" and one["spec"]["clusterIP"] != "None":
                del one["spec"]["clusterIP"], one["spec"]["clusterIPs"]
            elif one["kind"] == "Pod":
                del one["spec"]["nodeName"]
            elif one["kind"] == "PersistentVolumeClaim":
                del one["metadata"]["annotations"], one["spec"]["volumeName"]
                if with_data:
                    volumes.append(self._new_volume(one["metadata"]["name"]))
                    one["spec"]["volumeName"] = volumes[-1]["metadata"]["name"]
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": [*volumes, *objects]})
        command = self.pods.lab.kubectl_command(f"--namespace={self.pods.space}", "create", "--filename=-")
        errors = subprocess.run(command, input=text, capture_output=True, text=True, timeout=120).stderr
        # The restored reconciler may be quicker with some objects. Velero skips those, too.
        assert all("(AlreadyExists)" in line or line.startswith("Warning") for line in errors.splitlines()), errors

    def _new_volume(self, claim: str) -> dict:
        name = f"restored-{secrets.token_hex(4)}"
        spec = self.volumes[claim] | {"local": {"path": f"/run/node/volumes/{name}"}}
        spec["claimRef"] = {"namespace": self.pods.space, "name": claim}
        _copy(self.pods.directory / claim, self._directory(spec))
        metadata = {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": "lab/local"}}
        return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}

    def _directory(self, volume: dict) -> Path:
        (node,) = volume["nodeAffinity"]["required"]["nodeSelectorTerms"][0]["matchExpressions"][0]["values"]
        return self.pods.lab.node(node).home / "volumes" / Path(volume["local"]["path"]).name


def _copy(source: Path, target: Path) -> None:
    subprocess.run(["cp", "--archive", source, target], check=True)
