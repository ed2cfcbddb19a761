"""Pods restart in waves, within their disruption budget. Judged by what the API server reports of each pod."""

import json
from itertools import groupby

import pytest
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.projects.environments import CANARY
from tests.kit.repeating import repeating
from tests.kit.traffic.writer import writing

pytestmark = [pytest.mark.long, pytest.mark.kubernetes, pytest.mark.timeout(900)]

WAVES = ("engine:", "max_unavailable: 100%\nengine:")
BUDGET = ("  storage:", "  podDisruptionBudget: {maxUnavailable: 2}\n  storage:")
PODS = {f"cache-shard-{shard}-{member}" for shard in (1, 2, 3) for member in (0, 1)}


def unavailable(pods):
    """The pods that a disruption budget counts as such."""
    found = json.loads(pods.kubectl("get", "pods", "--selector=shardwright/shard", "--output=json"))["items"]
    names = set(PODS)
    for pod in found:
        conditions = {one["type"]: one["status"] for one in pod["status"].get("conditions", ())}
        if conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]:
            names.remove(pod["metadata"]["name"])
    return names


def test_no_more_pods_are_unavailable_than_the_budget_allows(kubernetes, tmp_path):
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    with pods_of(kubernetes.lab, tmp_path, import_engine(kubernetes.lab, tmp_path), "waves") as pods:
        code, output = pods.run("deploy")
        assert code == 0, output
        old = pods.uids()
        pods.write(WAVES, BUDGET)
        code, output = pods.run("deploy")
        assert code == 0, output
        assert pods.uids() == old

        pods.kubectl("wait", "pdb/cache", "--for=jsonpath={.status.disruptionsAllowed}=2", "--timeout=55s")
        looks = []
        with (
            writing(6379, CANARY, pods.service(), pause=0.05) as writer,
            repeating(lambda: looks.append(unavailable(pods)), pause=0.5, limit=60),
        ):
            code, output = pods.run("restart")
        print(output, *(sorted(names) for names, _ in groupby(looks)), sep="\n")
        assert code == 0, output
        assert pods.uids() & old == set()
        assert max(map(len, looks)) == 2
        assert all(len({name.rpartition("-")[0] for name in names}) == len(names) for names in looks)
        assert len(writer.acknowledged) > 100
        assert writer.failed == []
        assert lost_writes(pods.address(), writer.acknowledged) == 0
