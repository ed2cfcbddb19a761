"""An edit that ends the survival of a host or a zone asks first, and nothing else does. Whole runs on the fakes."""

from collections import Counter
from dataclasses import replace

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.runs import Deployment
from tests.kit.fake_runs.edits import REDIS_7, Edit, hosts
from tests.kit.fake_runs.effects import Effects, Way
from tests.kit.fake_runs.judge import Case, Crash
from tests.kit.fake_runs.previews import deployed, lose_first_host, preview_of, printed, with_bare_hosts
from tests.kit.fake_runs.sentinels.edits import SENTINELS
from tests.kit.fake_runs.sentinels.trial import SentinelTrial

from shardwright.app.deploy.in_parts import LastPart
from shardwright.app.deploy.stages import Deploy
from shardwright.app.request import Request
from shardwright.errors import ShardwrightError
from shardwright.frontends.preview_text import preview_json
from shardwright.model.run import Command

CONSENT = "ends-fault-tolerance"
ALLOWED = Request(Command.DEPLOY, allow=(CONSENT, "drops-last-replica", "moves-most-slots"))
ZONE = "topology.kubernetes.io/zone"
ROOMY = {"hosts": hosts(3, 4)}


def in_zones(zones, ports=2, leaving=0):
    return [host | {"zone": zone} for host, zone in zip(hosts(len(zones), ports, leaving), zones, strict=True)]


def with_sentinels(before, change):
    own = type("OwnTrial", (SentinelTrial,), {"edits": {"own": Edit(SENTINELS | before, change)}})
    return own(Case("own", 0, Way.KILL, Crash.NONE))


def run(trial, request=None, effects=None):
    """Returns the session."""
    session = trial.session(trial.edit.after, request or trial.edit.request, effects or Effects())
    deploy = Deploy(session)
    deploy.apply() if session.request.command is Command.APPLY else deploy.run()
    assert session.proof.report.healthy, session.proof.report.findings
    return session


def warnings_of(findings):
    return [one for one in findings if one.code.endswith("-loss-fatal") and one.severity == "warning"]


def primaries_by_host(trial):
    return Counter(server.seat.host for server in trial.cluster.servers if server.running and server.owned)


ENDING = {
    "a fourth shard on three hosts": (Edit(ROOMY, {"shards": 4}), "host", "5 or more, or a fourth host"),
    "a fourth shard in three zones": (Edit({"hosts": in_zones("abcab")}, {"shards": 4}), "zone", "a fourth zone"),
    "by apply": (Edit(ROOMY, {"shards": 4}, Request(Command.APPLY)), "host", "a fourth host"),
    "one of five shards goes": (Edit(ROOMY | {"shards": 5}, {"shards": 4}), "host", "use 3 shards"),
    "no replicas": (Edit(change={"replicas": 0}), "host", "replicas to 1"),
    "the third host leaves": (Edit(ROOMY, {"hosts": hosts(3, 4, leaving=3)}), "host", "three or more hosts"),
    "the third zone leaves": (
        Edit({"hosts": in_zones("abcab")}, {"hosts": in_zones("abcab", leaving=3)}),
        "zone",
        "three or more zones",
    ),
    "the third zone joins another": (
        Edit({"hosts": in_zones("abc")}, {"hosts": in_zones("abb")}),
        "zone",
        "three or more zones",
    ),
}


@pytest.mark.parametrize("name", ENDING)
def test_an_edit_that_ends_the_survival_asks_before_its_first_change(name):
    edit, level, advice = ENDING[name]
    trial, effects = deployed(edit), Effects()
    preview = preview_of(trial)
    with pytest.raises(ShardwrightError) as refusal:
        run(trial, effects=effects)
    assert f"- {CONSENT}: any one {level} may be lost now" in refusal.value.message
    assert advice in refusal.value.hint
    assert effects.log == []
    assert f"- {CONSENT}: any one {level} may be lost now" in preview.error.message
    assert CONSENT in printed(preview).partition("Needs: ")[2]


def test_with_the_consent_a_host_gets_half_of_the_primaries_and_later_runs_do_not_ask():
    trial = deployed(Edit(ROOMY, {"shards": 4}, ALLOWED))
    assert [one.code for one in warnings_of(preview_of(trial).warnings)] == ["host-loss-fatal"]
    run(trial)
    assert max(primaries_by_host(trial).values()) == 2

    findings = run(trial, Request(Command.DEPLOY)).proof.report.findings
    assert warnings_of(findings) == []
    assert "a fourth host" in next(one.hint for one in findings if one.code == "host-loss-fatal")


@pytest.mark.parametrize(
    "edit",
    [
        Edit({"hosts": in_zones("abc", 4)}, {"shards": 5}),
        Edit({"hosts": in_zones("abc")}, {"hosts": in_zones("abcd"), "shards": 4}),
    ],
    ids=["five shards", "a fourth zone"],
)
def test_what_the_hint_names_needs_no_consent_and_survives_each_loss(edit):
    trial = with_bare_hosts(edit)
    assert warnings_of(run(trial).proof.report.findings) == []
    for host in sorted(primaries_by_host(trial)):
        victims = [server for server in trial.hosts.processes_on(host) if server.running]
        for server in victims:
            trial.hosts.kill(server, host_lost=True)
        trial.clock.sleep(40)
        assert sum(server.owned.bit_count() for server in trial.cluster.servers if server.running) == 16384
        for server in victims:
            trial.hosts.start(server)
        trial.clock.sleep(20)
        run(trial)


def test_a_cluster_that_survives_no_loss_has_nothing_to_lose():
    run(deployed(Edit({"hosts": hosts(2, 4)}, {"shards": 4})))


@pytest.mark.parametrize("shards", [3, 5], ids=["growth", "shrink"])
def test_a_resumed_run_does_not_ask(shards):
    edit = Edit(ROOMY | {"shards": shards, "engine": REDIS_7}, {"shards": 4}, ALLOWED)
    whole = Effects()
    run(deployed(edit), effects=whole)
    first_move = next(number for number, one in enumerate(whole.log, 1) if "SETSLOT" in one.name)
    trial = deployed(edit)
    with pytest.raises(Killed):
        run(trial, effects=Effects(first_move + 1))
    run(trial, replace(ALLOWED, allow=ALLOWED.allow[1:]))
    assert primaries_by_host(trial).total() == 4


def test_the_last_part_of_a_play_asks_too(monkeypatch):
    trial = deployed(Edit(ROOMY, {"shards": 4}))
    session = trial.session(trial.edit.after, trial.edit.request, Effects())
    monkeypatch.setattr("shardwright.app.deploy.in_parts.hosts_of", lambda one: one.site)
    with pytest.raises(ShardwrightError, match=CONSENT):
        LastPart(session).resume()


def test_the_replacement_of_a_lost_host_only_warns():
    change = {"hosts": in_zones("cbab")[1:]}
    trial = with_bare_hosts(Edit({"hosts": in_zones("cba")}, change, incident=lose_first_host))
    assert [one.code for one in warnings_of(run(trial).proof.report.findings)] == ["zone-loss-fatal"]


def test_a_setting_that_ends_it_only_warns():
    trial = deployed(Edit(change={"settings": {"cluster-replica-no-failover": "yes"}}))
    preview = preview_of(trial)
    assert preview.error is None
    assert [one.hint for one in warnings_of(preview.warnings)] == ["remove cluster-replica-no-failover"]


@pytest.mark.parametrize(
    ("fields", "codes"),
    [
        (ROOMY | {"shards": 4}, ["host-loss-fatal"]),
        (ROOMY | {"shards": 5}, []),
        (ROOMY | {"shards": 4, "replicas": 0}, []),
        ({"hosts": hosts(2, 4), "shards": 4}, []),
    ],
    ids=["four on three", "five on three", "no replicas", "two hosts"],
)
def test_a_first_deploy_warns_if_it_could_do_better(fields, codes):
    trial = deployed(Edit(fields, bare=True))
    assert [one.code for one in warnings_of(preview_of(trial).warnings)] == codes
    assert [one.code for one in warnings_of(run(trial).proof.report.findings)] == codes


@pytest.mark.parametrize(
    ("change", "advice"),
    [
        ({"sentinel": SENTINELS["sentinel"] | {"quorum": 3}}, "lower sentinel.quorum to 2"),
        ({"hosts": hosts(3, 1, leaving=3), "replicas": 1}, "three or more hosts"),
    ],
    ids=["quorum", "the third host leaves"],
)
def test_sentinels_ask_too(change, advice):
    trial, effects = with_sentinels({}, change), Effects()
    with pytest.raises(ShardwrightError, match=CONSENT) as refusal:
        run(trial, effects=effects)
    assert advice in refusal.value.hint
    assert effects.log == []


def test_sentinels_ask_only_once():
    trial = with_sentinels({}, {"sentinel": SENTINELS["sentinel"] | {"quorum": 3}})
    run(trial, ALLOWED)
    assert warnings_of(run(trial).proof.report.findings) == []


def on_three_nodes(mode="cluster", edit=None):
    pods = Deployment(mode, edit)
    for node in ("n4", "n5"):
        del pods.api.objects["Node"][node]
    return pods


def running(pods):
    assert pods.deploy().report.healthy
    pods.write_keys()
    pods.api.writes.clear()
    return pods


def shard_count(pods):
    return sum(bool(pods.kubernetes.server(pod).owned) for pod in pods.kubernetes.members)


def in_three_zones():
    pods = Deployment("cluster")
    for node, zone in zip(pods.api.objects["Node"].values(), "abcab", strict=True):
        node["metadata"]["labels"][ZONE] = zone
    return pods


def test_a_first_preview_of_pods_promises_nothing():
    preview = on_three_nodes(edit={"shards": 4}).deploy(dry=True).preview
    assert "may be lost" not in printed(preview)
    assert preview_json(preview)["placement"]["losses"] == []
    assert "(of 3 hosts)" in warnings_of(preview.warnings)[0].message


@pytest.mark.parametrize(
    ("start", "edit", "level"),
    [
        (on_three_nodes, {"shards": 4}, "host"),
        (in_three_zones, {"shards": 4}, "zone"),
        (lambda: on_three_nodes(edit={"shards": 5}), {"shards": 4}, "host"),
        (in_three_zones, {"kubernetes": {"nodeSelector": {ZONE: "a"}}}, "zone"),
        (lambda: on_three_nodes("sentinel"), {"sentinel": {"quorum": 3}}, "host"),
    ],
    ids=["three nodes", "three zones", "shrink", "nodes of one zone", "quorum"],
)
def test_pods_ask_before_the_first_write(start, edit, level):
    pods = running(start())
    preview = pods.deploy(edit, dry=True).preview
    with pytest.raises(ShardwrightError, match=f"{CONSENT}: any one {level}") as refusal:
        pods.deploy(edit)
    assert preview.error.message == refusal.value.message
    assert [write for write in pods.api.writes if write.kind != "Lease"] == []


def test_a_cordon_neither_asks_nor_hides_the_question():
    pods = running(on_three_nodes())
    pods.api.change("Node", "n1", {"spec": {"unschedulable": True}})
    assert pods.deploy({"settings": {"timeout": 300}}, dry=True).preview.error is None
    assert CONSENT in pods.deploy({"shards": 4}, dry=True).preview.error.hint


def test_pods_only_warn_without_the_right_to_read_nodes():
    pods = running(on_three_nodes())
    pods.fault = lambda _, target: 403 if target.startswith("/api/v1/nodes") else None
    assert warnings_of(pods.deploy({"shards": 4}).report.findings)
    assert shard_count(pods) == 4


def test_a_shrink_of_pods_asks_without_that_right():
    pods = running(on_three_nodes(edit={"shards": 5}))
    pods.fault = lambda _, target: 403 if target.startswith("/api/v1/nodes") else None
    assert CONSENT in pods.deploy({"shards": 4}, dry=True).preview.error.hint


def test_a_resumed_growth_of_pods_does_not_ask():
    pods = running(on_three_nodes())
    pods.is_killed = lambda: "cache-shard-4" in pods.api.objects["StatefulSet"]
    with pytest.raises(Killed):
        pods.deploy({"shards": 4}, allow=(CONSENT,))
    pods.is_killed = bool
    pods.clock.sleep(90)
    assert pods.deploy({"shards": 4}).report.healthy
    assert shard_count(pods) == 4


def test_a_deleted_statefulset_is_no_edit():
    pods = running(on_three_nodes(edit={"shards": 4}))
    pods.api.delete("StatefulSet", "cache-shard-4", {"propagationPolicy": "Orphan"})
    assert pods.reconcile().report.healthy


def test_the_reconciler_repairs_beside_a_waiting_edit_and_does_not_let_it_through():
    pods = running(on_three_nodes())
    kubernetes = pods.kubernetes
    victim = kubernetes.replica()
    pods.api.delete("PersistentVolumeClaim", f"data-{victim}")
    kubernetes.evict(victim)
    for _ in range(2):
        pods.clock.sleep(30)
        with pytest.raises(ShardwrightError, match=CONSENT):
            pods.reconcile({"shards": 4})
    pods.clock.sleep(30)
    assert kubernetes.server(victim).myself.replica
    assert "cache-shard-4" not in pods.api.objects["StatefulSet"]
    assert pods.reconcile({"shards": 4}, allow=(CONSENT,)).report.healthy
    assert shard_count(pods) == 4
