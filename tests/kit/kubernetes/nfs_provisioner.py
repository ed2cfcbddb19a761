"""A stand-in for the controller of csi-driver-nfs: it makes a directory and a volume for each claim, as its class says.

The volumes are of the type `nfs`, so the kubelet mounts them itself, with the options of the class.
"""

from __future__ import annotations

import json
import re
from pathlib import Path

from tests.kit.kubernetes.lab import KubernetesLab

PROVISIONER = "nfs.csi.k8s.io"


def provision(lab: KubernetesLab, namespace: str, export: Path) -> int:
    """Serve the claims that Kubernetes has handed to the provisioner. Returns how many claims are bound."""
    claims = json.loads(lab.kubectl("get", "pvc", f"--namespace={namespace}", "--output=json"))["items"]
    for claim in claims:
        provisioner = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/storage-provisioner")
        if provisioner == PROVISIONER and "volumeName" not in claim["spec"]:
            kind = json.loads(lab.kubectl("get", "storageclass", claim["spec"]["storageClassName"], "--output=json"))
            lab.kubectl("apply", "--filename=-", stdin=json.dumps(_new_volume(claim, kind, export)))
    return sum("volumeName" in claim["spec"] for claim in claims)


def _new_volume(claim: dict, kind: dict, export: Path) -> dict:
    parameters, owner = kind["parameters"], claim["metadata"]
    metadata = {"name": f"pvc-{owner['uid']}", "annotations": {"pv.kubernetes.io/provisioned-by": PROVISIONER}}
    objects = {"pv": metadata, "pvc": owner}
    directory = re.sub(r"\$\{(\w+)\.metadata\.(\w+)}", lambda name: objects[name[1]][name[2]], parameters["subDir"])
    (export / directory).mkdir(exist_ok=True)
    (export / directory).chmod(int(parameters["mountPermissions"], 8))
    spec = {
        "storageClassName": kind["metadata"]["name"],
        "persistentVolumeReclaimPolicy": kind["reclaimPolicy"],
        "mountOptions": kind["mountOptions"],
        "capacity": claim["spec"]["resources"]["requests"],
        "accessModes": claim["spec"]["accessModes"],
        "claimRef": {field: owner[field] for field in ("namespace", "name", "uid")},
        "nfs": {"server": parameters["server"], "path": f"{parameters['share']}/{directory}"},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
