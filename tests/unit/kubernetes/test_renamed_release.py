"""A release of the chart whose cluster.name changes does not start an empty cluster unasked."""

from contextlib import closing

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server

from shardwright.errors import PlanError
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.rollout.renamed_release import refuse_renamed

SPACE = "/api/v1/namespaces/pods"


class Selecting(Api):
    """The server in memory ignores label selectors."""

    def objects(self, kind, selector="", **query):
        name, _, value = selector.partition(",")[0].partition("=")
        labelled = (one for one in super().objects(kind) if name in one["metadata"]["labels"])
        return [one for one in labelled if value in ("", one["metadata"]["labels"][name])]


def chart(cluster, release="cache/shardwright"):
    meta = {"labels": {"shardwright/manages": cluster}, "annotations": {"shardwright/release": release}}
    return f"configmaps/{cluster}-reconciler-1", {"metadata": meta}


def status(cluster, **data):
    return f"configmaps/{cluster}-status", {"metadata": {"labels": {"shardwright/status-of": cluster}}, "data": data}


def claim(cluster):
    return f"persistentvolumeclaims/data-{cluster}-0", {"metadata": {"labels": {"shardwright/cluster": cluster}}}


def servers(cluster):
    return f"statefulsets/{cluster}-server", {"metadata": {"labels": {"shardwright/cluster": cluster}}}


def check(objects, allowed=()):
    with api_server() as there, closing(Selecting(there.login, "pods", VirtualClock())) as api:
        for path, one in (chart("shop"), status("shop", release="cache/shardwright"), *objects):
            space = "/apis/apps/v1/namespaces/pods" if path.startswith("statefulsets") else SPACE
            there.put(f"{space}/{path}", one)
        return refuse_renamed(api, "shop", allowed)


OURS = status("cache", chart="true", release="cache/shardwright")


@pytest.mark.parametrize(
    "objects",
    [
        [OURS],
        [OURS, chart("cache")],
        [status("cache", chart="true")],
        [status("cache", chart="true", release="cache/alias")],
    ],
    ids=["upgraded", "the old objects are not pruned yet", "installed by 0.3.0", "the alias has changed too"],
)
def test_it_asks_if_the_release_has_data_under_another_name(objects):
    with pytest.raises(PlanError, match=r"set cluster\.name back to cache\..*allow=starts-second-cluster"):
        check([*objects, claim("cache")])
    assert check([*objects, claim("cache")], ["starts-second-cluster"]) is None


@pytest.mark.parametrize(
    "objects",
    [
        [OURS],
        [OURS, claim("cache"), claim("shop")],
        [status("cache", chart="true", release="other/shardwright"), claim("cache")],
        [status("cache", chart="true", release="cache/alias"), chart("cache", "cache/alias"), claim("cache")],
        [OURS, chart("cache", "cache/alias"), claim("cache")],
        [OURS, claim("cache"), servers("shop")],
        [status("cache", chart="true"), chart("cache", "cache/alias"), claim("cache")],
        [status("cache", chart=""), claim("cache")],
        [status("other", chart="true"), claim("other")],
    ],
    ids=[
        "no data",
        "allowed before",
        "another release",
        "another alias",
        "two aliases had shared it",
        "runs without volumes",
        "that of 0.3.0",
        "no chart",
        "not its name",
    ],
)
def test_other_clusters_do_not_count(objects):
    assert check(objects) is None


def test_it_asks_for_a_cache_without_volumes():
    with pytest.raises(PlanError, match=r"set cluster\.name back to cache"):
        check([OURS, servers("cache")])
