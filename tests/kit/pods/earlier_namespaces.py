"""Keep the claims of earlier tests away from a deploy that sees all namespaces."""

import secrets
from contextlib import contextmanager

import pytest
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.waiting import wait_for


@contextmanager
def alone(kubernetes, directory):
    """With the ClusterRole, a deploy would take the claims of earlier tests for its own in another namespace."""
    if (lab := kubernetes.lab) is None:
        pytest.skip("the nodes of a cluster that somebody else runs can't be killed")
    space = f"dead-{secrets.token_hex(3)}"
    ending = ("get", "namespaces", "--field-selector=status.phase=Terminating", "--output=jsonpath={..metadata.name}")
    for earlier in lab.kubectl(*ending).split():  # Kubernetes would take minutes
        lab.kubectl(f"--namespace={earlier}", "delete", "pods,pvc", "--all", "--force", "--wait=false")
    elsewhere = ("get", "pvc", "--all-namespaces", "--selector=app.kubernetes.io/instance=cache", "--output=name")
    wait_for(lambda: not lab.kubectl(*elsewhere), "the claims of earlier tests are gone", limit=200)
    with pods_of(lab, directory, import_engine(lab, directory), space) as pods:
        account = f"--serviceaccount={space}:deployer"
        lab.kubectl("create", "clusterrolebinding", space, "--clusterrole=shardwright", account)
        yield pods
    lab.kubectl("delete", "clusterrole,clusterrolebinding", space, f"shardwright:{space}:cache", "--ignore-not-found")
