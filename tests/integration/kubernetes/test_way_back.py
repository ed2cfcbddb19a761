"""After a change or a mistake in the section `kubernetes`, the last good `cluster.yml` brings objects and keys back."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
import redis
import yaml
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.kubernetes.node_ssh import ssh_to_nodes
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of
from tests.kit.pods.ways_back import CHANGES, REFUSED, STUCK
from tests.kit.projects.environments import CANARY
from tests.kit.projects.ways_back import Fields, document

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]

KEYS = {f"key-{n}": str(n) for n in range(50)}


@pytest.fixture(scope="module")
def pods(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    if (lab := kubernetes.lab) is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    directory = tmp_path_factory.mktemp("back")
    with pods_of(lab, directory, import_engine(lab, directory), "back") as made:
        deploy(made, {})
        with redis.RedisCluster(host=made.address(), password=CANARY) as client:
            client.mset_nonatomic({**KEYS})
        yield made


def edit(pods: Pods, fields: Fields) -> None:
    """Write the good file with these changes in its section `kubernetes`."""
    pods.write()
    file = pods.directory / "cluster.yml"
    changes = {f"kubernetes.{name}": value for name, value in fields.items()}
    file.write_text(json.dumps(document(yaml.safe_load(file.read_text()), changes)))


def deploy(pods: Pods, fields: Fields) -> str:
    edit(pods, fields)
    code, said = pods.run("deploy")
    assert code == 0, said
    return said


def picture(pods: Pods) -> dict[str, object]:
    """The labels and the content of all objects, and how many keys are lost."""
    seen: dict[str, object] = {"lost": lost_writes(pods.address(), KEYS), "whole": pods.whole()}
    for name, one in pods.written().items():
        assert isinstance(one, dict)
        metadata = one.pop("metadata")
        annotations = metadata.get("annotations", {})
        annotations.pop("shardwright/try-again", None)  # only makes a StatefulSet create its missing pod at once
        annotations.pop("shardwright/probe", None)  # only makes the kubelet probe a pod at once
        annotations.pop("shardwright/same-data", None)  # only says that new labels need no restart
        seen[name] = one, metadata.get("labels"), annotations
    return seen


def test_the_fields_of_pods_are_set_changed_and_taken_out(pods: Pods) -> None:
    before = picture(pods)
    for n, fields in enumerate(CHANGES, start=1):
        pods.lab.kubectl("create", "priorityclass", f"back-{n}", f"--value={n}")
        deploy(pods, fields)
        path = "--output=jsonpath={.items[*].spec.priorityClassName}"
        assert pods.kubectl("get", "pods", f"--selector=team=team-{n}", path).split() == [f"back-{n}"] * 6
    deploy(pods, {})
    pods.lab.kubectl("delete", "priorityclass", "back-1", "back-2")
    assert picture(pods) == before
    assert "nothing was changed" in deploy(pods, {})


def test_nodes_are_named_and_taken_out(pods: Pods) -> None:
    before = picture(pods)
    account = f"--serviceaccount={pods.space}:deployer"
    pods.kubectl("create", "clusterrolebinding", pods.space, "--clusterrole=shardwright", account)
    with ssh_to_nodes(pods.lab, pods.directory) as ssh:
        deploy(pods, yaml.safe_load(ssh.nodes()))
    assert "shardwright" in pods.kubectl("get", "pods", "--output=jsonpath={.items[0].spec.nodeSelector}")
    deploy(pods, {})
    pods.kubectl("delete", "clusterrolebinding", pods.space)
    assert picture(pods) == before


@pytest.mark.parametrize("words", STUCK)
def test_a_deploy_that_was_killed_with_a_stuck_pod_is_undone(pods: Pods, words: str) -> None:
    before = picture(pods)
    edit(pods, STUCK[words])
    with pods.start("deploy", "--verbose") as run:
        said = ""
        for line in run.stdout or ():
            said += line
            if words in line:
                run.kill()
    assert words in said, said
    pods.kubectl("delete", "leases", "--all")  # instead of waiting until the lock is free
    deploy(pods, {})
    assert picture(pods) == before


@pytest.mark.parametrize("name", REFUSED)
def test_what_can_not_change_is_refused_before_anything_is_written(pods: Pods, name: str) -> None:
    before = pods.written()
    error, fields = REFUSED[name]
    edit(pods, fields)
    code, said = pods.run("deploy")
    assert (code != 0, "hint: " in said, pods.written() == before) == (True, True, True), said
    assert f"[{error}]" in said
    assert "nothing was changed" in deploy(pods, {})


def test_one_pod_is_refused_before_anything_is_written_and_the_steps_keep_its_keys(
    kubernetes: KubernetesCluster, tmp_path
) -> None:
    if (lab := kubernetes.lab) is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), "edits") as pods:

        def does(line: str) -> None:
            code, printed = pods.types(f"shardwright {line}")
            assert code == 0, printed

        def refuses(words: str, *options: str) -> None:
            before = pods.written()
            for verb in ("plan", "deploy"):
                code, printed = pods.run(verb, *options)
                assert (code, words in printed, pods.written() == before) == (4, True, True), printed

        alone, annotated = ("engine:", "mode: standalone\nengine:"), ("  storage:", "  annotations: {a: b}\n  storage:")
        settings = ('cluster-node-timeout: "5000"', "hz: 10")
        pods.write(alone, settings)
        does("deploy .")
        pods.clients()[0].mset(KEYS)
        pods.write(alone, settings, annotated)
        refuses("--allow restarts-without-replica")
        does("deploy . --allow restarts-without-replica")

        cluster = ("engine:", "replicas: 0\nengine:")
        pods.write(cluster)
        refuses("Changes that need downtime")
        pods.write(alone, settings, annotated)
        does("backup . --to moving")
        does("remove . --delete-data cache")
        pods.write(cluster)
        does("deploy . --from-backup moving/cache-2*")
        assert lost_writes(pods.address(), KEYS) == 0

        pods.write(("engine:", "replicas: 0\nshards: 7\nengine:"))
        refuses("--allow moves-most-slots")
        exposed = ("  storage:", "  expose: {type: NodePort, sourceRanges: [10.0.0.0/8]}\n  storage:")
        pods.write(cluster, annotated, exposed)
        refuses("--allow redirects-clients --allow restarts-without-replica")
        refuses("- restarts-without-replica:", "--allow", "redirects-clients")
        pods.write(cluster, exposed, ("engine:", "port: 7000\nengine:"))
        refuses("- [pod-port-changed] ")
        refuses("--allow redirects-clients")
        pods.write(cluster, annotated, exposed)
        does("deploy . --allow redirects-clients --allow restarts-without-replica")
        assert sum(server.dbsize() for server in pods.clients()) == len(KEYS)
