"""Which members a dead or drained node has taken with it, and what a deploy does about them, on a fake API server."""

import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.app.environment import Environment
from shardwright.app.kubernetes import healing
from shardwright.app.reconcile.node_watch import NodeWatch
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.members.replication.recovery import recover
from shardwright.members.replication.survey import Absence, Member, ShardSurvey
from shardwright.model.disk import Position, Start
from shardwright.model.run import Command
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.failures.down_pods import Skips
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_members
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.lost_members import missing_fence
from shardwright.platforms.kubernetes.node_fit import free_nodes
from shardwright.platforms.kubernetes.pods import remedy
from shardwright.spec.load import loads
from shardwright.spec.model import Domain

PODS, CLAIMS = "/api/v1/namespaces/pods/pods", "/api/v1/namespaces/pods/persistentvolumeclaims"
LOST, KEEPER = "cache-shard-1-0", "cache-shard-1-1"
HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
FENCE = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
LOCAL, ZONAL, NETWORK = (HOST, "n1"), (ZONE, "z1"), None
SIZE = {"resources": {"requests": {"storage": "1Gi"}}}
NOW = datetime(2030, 1, 1, tzinfo=UTC)


@pytest.fixture(autouse=True)
def still_time(monkeypatch):
    """The nodes are made when the tests are collected, which may be long before they run."""
    monkeypatch.setattr("time.time", NOW.timestamp)


def node(name, ready="True", taints=(), zone="z1", minutes=1):
    since = (NOW - timedelta(minutes=minutes)).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "metadata": {"name": name, "labels": {HOST: name, ZONE: zone}},
        "spec": {"taints": [*taints]},
        "status": {"conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}]},
    }


SILENT, OVERDUE, FENCED = node("n1", "Unknown"), node("n1", "Unknown", minutes=11), node("n1", "Unknown", [FENCE])


class World:
    """One shard with members on n1 and n2. `healAfter` is ten minutes. Pods and claims are one minute old."""

    def __init__(self, there, first, volume=LOCAL, place="n1", spare=True, allowed=(), retire_after=0):
        self.there, self.clock = there, VirtualClock()
        for one in filter(None, (first, node("n2"), spare and node("n3"))):
            there.put(f"/api/v1/nodes/{one['metadata']['name']}", one)
        labels = {"shardwright/shard": "shard-1", "shardwright/cluster": "cache"}
        for name, on in ((LOST, place), (KEEPER, "n2")):
            waiting = {"conditions": [{"reason": "Unschedulable"}]}
            status = {"containerStatuses": [{"state": {"running": {}}, "started": True}]} if on else waiting
            metadata = {"uid": name, "labels": labels, "creationTimestamp": (NOW - timedelta(minutes=1)).isoformat()}
            spec = {"nodeName": on, "containers": [{"image": "i"}]}
            there.put(f"{PODS}/{name}", {"metadata": metadata, "spec": spec, "status": status})
            there.put(f"{CLAIMS}/data-{name}", {"metadata": metadata, "spec": {"volumeName": f"of-{name}", **SIZE}})
        rules = [{"key": volume[0], "operator": "In", "values": [volume[1]]}] if volume else []
        affinity = {"required": {"nodeSelectorTerms": [{"matchExpressions": rules}]}} if volume else None
        there.put(f"/api/v1/persistentvolumes/of-{LOST}", {"spec": {"nodeAffinity": affinity}})
        text = SPEC.replace("resources:", f"healAfter: 600\n  retireAfter: {retire_after}\n  resources:")
        self.environment = Environment(Path("cluster.yml"), loads(text, env={"SHARDWRIGHT_PASSWORD": CANARY})[0])
        self.api, processes = Api(there.login, "", self.clock), next(iter(self.environment.mode.processes.values()))
        self.platform = KubernetesPlatform(self.environment.spec, self.api, self.clock, processes, allowed=allowed)

    def lost(self):
        spec = self.environment.spec
        return lost_members(
            self.api, spec, read_pods(self.api, "cache"), read_claims(self.api, spec), self.platform.allowed
        )

    def heal(self, shard, new_claim_after=1):
        """Returns what was deleted, and the message of the refusal."""
        new_claim = {"metadata": {"uid": "new"}, "spec": SIZE}
        self.clock.after(new_claim_after, lambda: self.there.put(f"{CLAIMS}/data-{LOST}", new_claim))
        rollout = SimpleNamespace(snapshot=SimpleNamespace(lost=self.lost(), pods=read_pods(self.api, "cache")))
        session, refusal = Session(self.environment, self.platform, Request(Command.DEPLOY)), ""
        try:
            healing.PodHealing(session, self.platform, rollout).replace_lost_members([recover(shard)], tuple)
        except ShardwrightError as error:
            refusal = error.message
        return [asked.rpartition("/")[2] for asked in self.there.asked if asked.startswith("DELETE")], refusal


@pytest.fixture
def there():
    with api_server() as server:
        yield server


@pytest.mark.parametrize(
    ("first", "volume", "place", "wanted"),
    [
        (node("n1"), LOCAL, "n1", None),
        (node("n1", taints=[FENCE]), LOCAL, "", None),  # it runs
        (SILENT, LOCAL, "n1", "stranded"),
        (SILENT, LOCAL, "", "stranded"),
        (OVERDUE, NETWORK, "n1", "overdue"),
        (FENCED, LOCAL, "", "stranded fenced"),
        (FENCED, ZONAL, "n1", "fenced"),
        (FENCED, ZONAL, "", None),  # it waits for something else
        (node("n1", "Unknown", [FENCE], zone="z9"), (ZONE, "z9"), "", "stranded fenced"),
        (None, LOCAL, "n1", "stranded"),
        (None, ("topology.topolvm.io/node", "n1"), "", "stranded"),
        (None, (ZONE, "scaled-down"), "", None),
    ],
)
def test_only_the_taint_fences_a_node(there, first, volume, place, wanted):
    found = [
        (one.name, one.node.name, " ".join(word for word in ("stranded", "fenced", "overdue") if getattr(one, word)))
        for one in World(there, first, volume, place).lost()
    ]
    assert found == ([(LOST, "n1", wanted)] if wanted else [])


def shard(*, elected=True, absence=Absence(100), **keeper):  # noqa: B008 - it is frozen
    """The primary has been silent for 100 s."""
    facts = {"position": Position(offset=9), "running": True, "answers": True, "heard": not elected, "uptime": 900}
    survivor, gone = Member(KEEPER, **facts | keeper), Member(LOST, unknown="its node is dead", fenced=True)
    members = (survivor, ()) if elected else (gone, (survivor,))
    return ShardSurvey("slots 0-5460", *members, absences={LOST: absence} if absence else {})


GIVEN_UP, RELEASED = [f"data-{LOST}", LOST], [LOST]


@pytest.mark.parametrize(
    ("survey", "link_age", "deleted", "words"),
    [
        (shard(), 110, GIVEN_UP, ""),
        (shard(position=Position(blank=True)), 110, GIVEN_UP, ""),
        (shard(elected=False), None, GIVEN_UP, ""),
        (shard(absence=Absence(100, followed=KEEPER)), None, GIVEN_UP, ""),
        (shard(), 160, RELEASED, "discards-writes: .* the link of cache-shard-1-1 broke"),
        (shard(elected=False), 160, RELEASED, "discards-writes: .* broke"),  # a link that timed out looks younger
        (shard(elected=False, behind=60), None, RELEASED, "discards-writes: .* broke"),
        (shard(), None, RELEASED, "discards-writes: .* nothing shows"),
        (shard(elected=False, heard=False), 100, RELEASED, "discards-writes: .* no link"),
        (shard(uptime=50, absence=Absence(100, followed=KEEPER)), None, RELEASED, "discards-writes: .* restarted"),
        (shard(absence=None), 100, RELEASED, "discards-writes: .* no running server remembers"),
    ],
)
def test_a_volume_is_given_up_only_if_the_survivor_was_in_step(there, monkeypatch, survey, link_age, deleted, words):
    monkeypatch.setattr(healing, "link_age", lambda *_: link_age)
    found, refusal = World(there, FENCED, allowed=("deletes-volumes",)).heal(survey)
    assert (found, bool(refusal), bool(re.search(words, refusal))) == (deleted, bool(words), True), refusal


def test_a_deploy_right_after_a_failover_waits_until_the_old_primary_counts_as_failed(there, monkeypatch):
    world = World(there, FENCED)

    def seen():
        return shard(absence=Absence(100, failed=world.clock.now() >= 10))

    monkeypatch.setattr(healing, "link_age", lambda *_: 100)
    monkeypatch.setattr(healing, "survey", lambda *_, **__: [recover(seen())])
    assert world.heal(seen(), new_claim_after=12) == (GIVEN_UP, "")


@pytest.mark.parametrize(
    ("first", "link_age", "deleted"),
    [(FENCED, 100, GIVEN_UP), (FENCED, 160, RELEASED), (OVERDUE, 100, GIVEN_UP), (OVERDUE, 160, [])],
)
def test_a_skipped_member_is_still_replaced_and_in_doubt_keeps_its_volume(there, monkeypatch, first, link_age, deleted):
    monkeypatch.setattr(healing, "link_age", lambda *_: link_age)
    world = World(there, first)
    world.platform.skips = Skips(lambda: {LOST})
    assert world.heal(shard()) == (deleted, "")


@pytest.mark.parametrize(("first", "volume"), [(SILENT, LOCAL), (SILENT, NETWORK), (None, LOCAL)])
def test_to_skip_a_member_is_no_fence(there, monkeypatch, first, volume):
    monkeypatch.setattr(healing, "link_age", lambda *_: 100)
    world = World(there, first, volume)
    world.platform.skips = Skips(lambda: {LOST})
    deleted, refusal = world.heal(shard())
    assert deleted == []
    assert refusal == ""


@pytest.mark.parametrize(
    ("first", "place", "moment"),
    [
        (SILENT, "n1", "at 2030-01-01 00:09:00 UTC"),
        (None, "", "at 2030-01-01 00:09:00 UTC"),
        (None, "n1", "600 s after Kubernetes has removed the old pods"),
    ],
)
def test_the_question_for_a_fence_says_when_heal_after_answers_it(there, first, place, moment):
    refusal = missing_fence(World(there, first, place=place).lost())
    assert f"kubernetes.healAfter passes {moment}" in refusal.message


@pytest.mark.parametrize("fields", [{"heal_after": 0}, {"export": "nfs-1:/export"}])
def test_it_promises_no_healing_that_will_not_come(there, fields):
    world = World(there, SILENT)
    spec = world.environment.spec
    world.environment = replace(world.environment, spec=replace(spec, kubernetes=replace(spec.kubernetes, **fields)))
    assert "healAfter" not in missing_fence(world.lost()).message


def test_no_surplus_pod_is_deleted_while_a_member_is_skipped(there):
    world = World(there, SILENT)
    world.platform.skips = Skips(lambda: {LOST})
    deploy = world.platform.plan()
    there.asked.clear()
    deploy.finish(SimpleNamespace(findings=()))
    assert [asked for asked in there.asked if not asked.startswith("GET")] == []


def test_the_consent_gives_up_the_writes_of_a_survivor_that_was_behind(there, monkeypatch):
    monkeypatch.setattr(healing, "link_age", lambda *_: 160)
    assert World(there, SILENT, allowed=("fences-node", "discards-writes")).heal(shard()) == (GIVEN_UP, "")


@pytest.mark.parametrize(
    ("survey", "spare", "words"),
    [
        (shard(absence=Absence(1, failed=False)), True, "still count it as running"),
        (shard(elected=False, position=None), True, "no running member"),
        (shard(elected=False, running=False, answers=False), True, "no running member"),
        (shard(uptime=50, start=Start(0, None)), True, "may have started without the data"),
        (shard(uptime=50, position=Position(blank=True)), True, "may have started without the data"),
        (shard(absence=None, position=Position(blank=True)), True, "may have started without the data"),
        (shard(), False, "no other node can take its pod"),
    ],
)
def test_no_consent_gives_up_what_may_be_the_last_copy_and_the_wait_says_why(there, monkeypatch, survey, spare, words):
    monkeypatch.setattr(healing, "link_age", lambda *_: 100)
    monkeypatch.setattr(healing, "survey", lambda *_, **__: [recover(survey)])
    world = World(there, FENCED, place="", spare=spare, allowed=("discards-writes", "loses-shard"))
    assert world.heal(survey) == ([], "")
    with pytest.raises(ShardwrightError, match=f"on node n1, which is out of service. It is kept, because .*{words}"):
        world.platform.wait.until_running([LOST])
    assert world.clock.now() < 60


@pytest.mark.parametrize(
    ("first", "survey", "deleted", "words"),
    [
        (FENCED, shard(), RELEASED, ""),
        (OVERDUE, shard(), GIVEN_UP, ""),
        (OVERDUE, shard(elected=False), [], "fences-node: .* no vote has replaced it"),
        (OVERDUE, shard(uptime=50), [], "fences-node: .* has restarted"),
    ],
)
def test_a_network_volume_is_used_again_only_after_a_fence(there, monkeypatch, first, survey, deleted, words):
    monkeypatch.setattr(healing, "link_age", lambda *_: 100)
    found, refusal = World(there, first, NETWORK, allowed=("discards-writes",)).heal(survey)
    assert (found, bool(refusal), bool(re.search(words, refusal))) == (deleted, bool(words), True), refusal


@pytest.mark.parametrize(("fenced", "heard", "asks"), [(True, True, False), (True, False, True), (False, True, True)])
def test_a_replica_takes_over_from_a_fenced_primary_without_consent(fenced, heard, asks):
    survey = shard(elected=False, heard=heard)
    recovery = recover(replace(survey, primary=replace(survey.primary, fenced=fenced)))
    assert (recovery.successor.name, bool(recovery.hazards)) == (KEEPER, asks)


def test_the_reconciler_learns_of_each_state_of_a_node_once(there):
    world = World(there, SILENT)
    watch = NodeWatch(world.api, world.clock, SimpleNamespace(environment=world.environment, members=None))
    for state, heals in ((SILENT, False), (OVERDUE, True), (FENCED, True)):
        there.put("/api/v1/nodes/n1", state)
        world.clock.sleep(5)
        assert (watch.has_news(), watch.has_news(only_to_heal=True)) == (True, heals)
        watch.deploy_begins()
        assert not watch.has_news()


def test_a_pod_fits_only_nodes_that_the_scheduler_would_consider():
    dedicated = {"key": "team", "value": "a", "effect": "NoSchedule"}
    cordoned = node("cordoned", zone="z3") | {"spec": {"unschedulable": True}}
    nodes = [SILENT, node("taken"), node("beside"), node("far", zone="z2"), node("own", taints=[dedicated]), cordoned]

    def free(pod, spread=Domain.HOST):
        return [one["metadata"]["name"] for one in free_nodes(nodes, pod, spread, ["taken"])]

    assert free({}) == ["beside", "far"]
    assert free({}, Domain.ZONE) == ["far"]
    assert free({}, Domain.NONE) == ["taken", "beside", "far"]
    assert free({"tolerations": [{"key": "team", "value": "a"}], "nodeSelector": {ZONE: "z1"}}) == ["beside", "own"]


CORDONED = node("n1") | {"spec": {"unschedulable": True}}
DISRUPTED = node("n1", taints=[{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}])
HANDED_OVER = shard(absence=Absence(3, failed=False, followed=KEEPER))
ALL_CONSENTS = ("deletes-volumes", "fences-node", "discards-writes", "loses-shard")


@pytest.mark.parametrize(
    ("first", "volume", "place", "deleted"),
    [
        (CORDONED, LOCAL, "", GIVEN_UP),
        (DISRUPTED, LOCAL, "", GIVEN_UP),
        (CORDONED, LOCAL, "n1", []),  # it is not evicted
        (node("n1"), LOCAL, "", []),
        (CORDONED, NETWORK, "", []),
        (node("n1", zone="z9") | {"spec": CORDONED["spec"]}, (ZONE, "z9"), "", []),
    ],
)
def test_only_a_member_that_waits_for_the_disk_of_a_cordoned_node_is_retired(there, first, volume, place, deleted):
    assert World(there, first, volume, place, retire_after=30).heal(HANDED_OVER) == (deleted, "")


@pytest.mark.parametrize(
    ("survey", "options", "words"),
    [
        (HANDED_OVER, {"retire_after": 0}, "retireAfter is not set"),
        (HANDED_OVER, {"retire_after": 61}, "not yet waited for the 61 s"),
        (HANDED_OVER, {"spare": False}, "no other node"),
        (shard(elected=False), {}, "no other member has replaced it"),
        (shard(), {}, "the link of cache-shard-1-1 broke"),
        (shard(uptime=50), {}, "has restarted"),
        (shard(elected=False, position=None), {}, "no running member"),
    ],
)
def test_no_other_consent_gives_up_the_volume_of_a_drained_node(there, monkeypatch, survey, options, words):
    monkeypatch.setattr(healing, "link_age", lambda *_: 160)
    world = World(there, CORDONED, place="", allowed=ALL_CONSENTS, **{"retire_after": 30} | options)
    assert world.heal(survey) == ([], "")
    with pytest.raises(ShardwrightError, match=f"which is cordoned. It is kept, because .*{words}") as failure:
        world.platform.wait.until_running([LOST])
    assert "uncordon" in failure.value.hint


@pytest.mark.parametrize(("linked", "deleted"), [(True, GIVEN_UP), (False, [])])
def test_a_member_is_retired_only_while_all_others_are_in_step(there, linked, deleted):
    world = World(there, CORDONED, place="", retire_after=30)
    there.put(f"{PODS}/cache-shard-1-2", there.objects[f"{PODS}/{KEEPER}"])
    third = Member("cache-shard-1-2", running=True, answers=True, linked=linked)
    assert world.heal(replace(HANDED_OVER, replicas=(third,))) == (deleted, "")


@pytest.mark.parametrize(
    ("link_age", "source", "deleted"),
    [(70, {}, GIVEN_UP), (50, {}, []), (None, {}, []), (70, {"dataSource": {"kind": "VolumeSnapshot"}}, [])],
)
def test_a_new_member_that_is_evicted_before_it_has_joined_is_retired(there, monkeypatch, link_age, source, deleted):
    monkeypatch.setattr(healing, "link_age", lambda *_: link_age)
    world = World(there, CORDONED, place="", retire_after=30)
    there.put(f"/api/v1/persistentvolumes/pvc-{LOST}", there.objects[f"/api/v1/persistentvolumes/of-{LOST}"])
    there.objects[f"{CLAIMS}/data-{LOST}"]["spec"] = {"volumeName": f"pvc-{LOST}", **SIZE, **source}
    assert world.heal(shard(absence=None, replicated=9)) == (deleted, "")


@pytest.mark.parametrize(
    ("first", "place", "overdue"),
    [(None, "", True), (SILENT | {"spec": CORDONED["spec"]}, "", True), (SILENT, "", False), (None, "n1", False)],
)
def test_a_node_may_be_turned_off_and_deleted_right_after_its_drain(there, first, place, overdue):
    (member,) = World(there, first, place=place, retire_after=30).lost()
    assert (member.overdue, member.fenced) == (overdue, False)


@pytest.mark.parametrize("first", [CORDONED, None])
@pytest.mark.parametrize(("retire_after", "is_news"), [(30, True), (90, False)])
def test_the_reconciler_leaves_an_evicted_member_alone_until_its_time_is_up(there, first, retire_after, is_news):
    world = World(there, first, place="", retire_after=retire_after)
    watch = NodeWatch(world.api, world.clock, SimpleNamespace(environment=world.environment, members=None))
    assert watch.has_news() == is_news


@pytest.mark.parametrize(
    ("own_node", "words"), [("1 node(s) had untolerated taint(s)", "out-of-service"), ("1 Insufficient cpu", "lower")]
)
def test_without_the_right_to_see_nodes_the_hint_still_tells_a_dead_one_from_a_full_one(own_node, words):
    message = f"0/3 nodes are available: {own_node}, 2 node(s) didn't match PersistentVolume's node affinity."
    assert words in remedy("FailedScheduling", message, "pods", LOST)
