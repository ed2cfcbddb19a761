"""What Argo CD and Flux would delete, by the rules in their source. Neither runs in the tests.

argoproj/argo-cd at 37ee0097: `GetAppName`, `shouldBeDeleted` and controller/state.go; in gitops-engine,
`GetManagedLiveObjs`, `resolveResourceReferences` and `isPruningDisabled`.
fluxcd/kustomize-controller at 186fb3b: `deleteObjects`. Flux's helm-controller leaves deleting to Helm.
"""

from __future__ import annotations

import json

from tests.kit.pods.deployment import KINDS, Pods


def live_objects(pods: Pods) -> list[dict]:
    """The objects of the namespace, of all kinds that a release leads to."""
    kinds = f"{KINDS},pvc,leases,jobs,controllerrevisions,endpointslices"
    return json.loads(pods.kubectl("get", kinds, "--output=json"))["items"]


def at_risk(objects: list[dict], application: str) -> set[str]:
    """What would happen to objects with this instance label that are not in Git.

    It assumes the worst: Argo CD tracks by label, claims have lost the StatefulSet that it infers as their owner, and
    Flux has the objects in its inventory.
    """
    tracked = []
    for one in objects:
        has_label = one["metadata"].get("labels", {}).get("app.kubernetes.io/instance") == application
        if has_label and not one["metadata"].get("ownerReferences"):
            tracked.append(one)
    assert tracked, f"nothing has the label of {application}"
    risks = set()
    for one in tracked:
        name, annotations = f"{one['kind']} {one['metadata']['name']}", one["metadata"].get("annotations", {})
        sync, compare = (_options(annotations, kind) for kind in ("sync", "compare"))
        if "Prune=false" not in sync:
            risks.add(f"Argo CD prunes {name}")
        if "Delete=false" not in sync:
            risks.add(f"Argo CD deletes {name} with the Application")
        if "IgnoreExtraneous" not in compare:
            risks.add(f"Argo CD is OutOfSync for {name}")
        if annotations.get("kustomize.toolkit.fluxcd.io/prune") != "disabled":
            risks.add(f"Flux prunes {name}")
    return risks


def _options(annotations: dict[str, str], kind: str) -> list[str]:
    return [option.strip() for option in annotations.get(f"argocd.argoproj.io/{kind}-options", "").split(",")]
