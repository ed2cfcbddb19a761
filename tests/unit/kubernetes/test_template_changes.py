"""Which changes of a pod template restart its pods."""

import pytest

from shardwright.platforms.kubernetes.template_changes import needs_restart

RESTARTED = {"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"}


def template(labels=None, annotations=None, image="valkey:9"):
    env = [{"name": "TEAM", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['team']"}}}]
    metadata = {"labels": labels or {}, "annotations": annotations}
    return {"metadata": metadata, "spec": {"containers": [{"image": image, "env": env}]}}


@pytest.mark.parametrize(
    ("old", "new", "restarts"),
    [
        (template({"version": "1", "gone": "x"}), template({"version": "2", "new": "x"}), False),
        (template({"version": "1"}), template({"version": "2"}, image="valkey:10"), True),
        (template({"team": "a"}), template({"team": "b"}), True),
        (template(), template({"sidecar.istio.io/inject": "true"}), True),
        (template(), template(annotations={"checksum/config": "1"}), True),
        (template(), template(annotations=RESTARTED), True),
        (template(annotations=RESTARTED), template(), False),
    ],
)
def test_only_what_a_pod_gets_at_its_creation_needs_a_restart(old, new, restarts):
    assert needs_restart(old, new) is restarts
