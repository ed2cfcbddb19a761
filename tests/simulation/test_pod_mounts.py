"""New volumes on NFS are mounted from reserved ports. Those of earlier releases stay as they are."""

from __future__ import annotations

import pytest
from tests.kit.fake_kubernetes.runs import Deployment, deployed

from shardwright.model.run import Command

RESERVED = ["nfsvers=4.1", "hard", "timeo=600", "retrans=2", "noatime"]
FORMER = ["nfsvers=4.1", "hard", "timeo=600", "retrans=2", "noresvport", "noatime"]
EXPORT = {"nfs": {"server": "nfs.example", "path": "/export"}}
CLASS = {"provisioner": "nfs.csi.k8s.io", "parameters": {"server": "nfs.example", "share": "/export"}}


def storage(fields: dict) -> dict:
    return {"kubernetes": {"storage": fields}}


def options(deployment: Deployment) -> dict[str, list[str]]:
    objects = deployment.api.objects["PersistentVolume"] | deployment.api.objects["StorageClass"]
    parts = {name: found.get("spec", found) for name, found in objects.items()}
    return {name: part["mountOptions"] for name, part in parts.items() if "mountOptions" in part}


def of_earlier_release(fields: dict) -> Deployment:
    deployment = deployed("cluster", storage(fields | {"mountOptions": FORMER}))
    del deployment.fields["kubernetes"]["storage"]["mountOptions"]
    return deployment


@pytest.mark.parametrize("fields", [EXPORT, CLASS], ids=["export", "class"])
def test_new_volumes_use_reserved_ports(fields):
    assert {*map(tuple, options(deployed("cluster", storage(fields))).values())} == {tuple(RESERVED)}


@pytest.mark.parametrize("fields", [EXPORT, CLASS], ids=["export", "class"])
def test_the_upgrade_writes_nothing_and_named_options_end_the_former_ones(fields):
    deployment = of_earlier_release(fields)
    pods = {pod["metadata"]["uid"] for pod in deployment.kubernetes.members.values()}
    assert deployment.run(Command.DRIFT).report.drift == ()
    assert deployment.deploy().report.healthy
    assert [write.name for write in deployment.api.writes if write.kind != "ConfigMap"] == []

    deployment.deploy({"kubernetes": {"labels": {"team": "shop"}}})
    assert {*map(tuple, options(deployment).values())} == {tuple(FORMER)}

    deployment.deploy(storage({"mountOptions": RESERVED}))
    deployment.deploy()
    assert {*map(tuple, options(deployment).values())} == {tuple(RESERVED)}
    assert {pod["metadata"]["uid"] for pod in deployment.kubernetes.members.values()} == pods


def test_only_the_volumes_of_a_new_shard_use_reserved_ports():
    deployment = of_earlier_release(EXPORT)
    deployment.deploy({"shards": 4})
    reserved = [name for name, found in options(deployment).items() if found == RESERVED]
    assert sorted(reserved) == ["pods-cache-shard-4-0", "pods-cache-shard-4-1"]
    assert [*options(deployment).values()].count(FORMER) == 6
