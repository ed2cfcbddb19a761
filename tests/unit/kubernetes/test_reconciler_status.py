"""What the status, the Events and the endpoints say while members go down and come back. Time is virtual."""

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server

from shardwright.app.reconcile.consents import Consents
from shardwright.app.reconcile.ending import ending_by, ending_of
from shardwright.app.reconcile.endpoints import Vitals
from shardwright.app.reconcile.outages import faults_of
from shardwright.app.reconcile.reporter import Reporter
from shardwright.app.reconcile.sign_off import Departure, read_departure
from shardwright.app.reconcile.unattended import Deployed
from shardwright.errors import ApplyError
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.records.reconciler_status import (
    before_removal,
    note_chart,
    require_status,
)
from shardwright.platforms.kubernetes.control.rollout.stopped_sets import SetState
from shardwright.platforms.kubernetes.pods import PodState

STATUS = "/api/v1/namespaces/pods/configmaps/cache-status"
RELEASE = "/api/v1/namespaces/pods/configmaps/cache-reconciler-1"
DEPLOYMENT = "/apis/apps/v1/namespaces/pods/deployments/cache-reconciler"
ROLES = {"a-0": "primary", "a-1": "replica"}
PODS = {name: PodState(name, name, "a", "n1", True, False, "", "", ready=True) for name in ROLES}


def second(role="replica", **fields):
    """The faults if the second member is like this."""
    return faults_of([*ROLES], PODS | {"a-1": replace(PODS["a-1"], **fields)}, ROLES | {"a-1": role}, "pods")


CRASHED = second("", running=False, ready=False, reason="CrashLoopBackOff", words="log\n" * 500 + "Bad file format")
STARTING = second("", ready=False)


class Bench:
    """A reporter, and an API server that merges patches and keeps Events as a real one does."""

    def __init__(self, there, api, clock):
        self.there, self.api, self.clock, self.events, self.refuses = there, api, clock, [], False
        self.refusals = 0
        self.user = {"username": "system:serviceaccount:pods:cache-reconciler", "uid": "first"}
        self._plain, there.answer = there.answer, self._answer
        self.vitals = Vitals(clock.now)
        self.reporter = Reporter(api, "cache", self.vitals, lambda _: None)
        self.status()

    def _answer(self, method, path, body):
        if path.endswith("/selfsubjectreviews"):
            return (201, {"status": {"userInfo": self.user}}) if self.user else (404, {"message": "not found"})
        if path.endswith("/events"):
            self.events.append((body["reason"], body["message"]))
            return 201, body
        if (method, path) == ("GET", STATUS.rpartition("/")[0]):
            return 200, {"items": [one for name, one in self.there.objects.items() if name == RELEASE]}
        if method == "POST":
            body["metadata"]["uid"] = "1"
        if method != "PATCH":
            return self._plain(method, path, body)
        if self.refuses:
            self.refusals += 1
            return 422, {"message": "a webhook refuses"}
        old = self.there.objects[path]
        for key, values in body["metadata"].items():
            merged = old["metadata"].get(key, {}) | values
            old["metadata"][key] = {name: value for name, value in merged.items() if value is not None}
        old["data"] |= body.get("data", {})
        return 200, old

    def status(self):
        return require_status(self.api, "cache")

    @property
    def data(self):
        return self.there.objects[STATUS]["data"]

    @property
    def reasons(self):
        return [reason for reason, _ in self.events]

    def says(self):
        """The phase in the status, whether it is Ready, and the metrics of the proof and of members that are down."""
        metrics = dict(line.split() for line in self.vitals.answer("/metrics")[1].splitlines() if line[0] != "#")
        assert metrics[f'shardwright_reconcile_phase{{phase="{self.data["phase"]}"}}'] == "1"
        numbers = (int(metrics[f"shardwright_reconcile_{name}"]) for name in ("proved", "members_down"))
        return self.data["phase"], self.vitals.answer("/readyz")[0], *numbers

    def deploy(self, *findings, changes=(), missing=()):
        report = SimpleNamespace(findings=findings, shards=[], sentinels=None, slots_served=16384, missing=missing)
        ending = ending_of(Deployed(report, changes, frozenset(), frozenset()), "v1")
        self.reporter.ended(self.status(), "v1", ending, Consents())

    def fail(self, text="1 of 2 pods do not run", changes=()):
        error = ApplyError("pods-not-running", text, hint="look")
        error.changes = changes
        self.reporter.ended(self.status(), "v1", ending_by(error), Consents())

    def watch(self, seconds, *faults, version="v1"):
        """Let the members be like each of `faults` in turn. Returns how often a proof has ended."""
        status, lapses = self.status(), 0
        for n in range(seconds):
            lapses += self.reporter.watch(status, version, faults[n % len(faults)])
            self.clock.sleep(1)
        return lapses


@pytest.fixture
def bench():
    clock = VirtualClock()
    with api_server() as there, closing(Api(there.login, "pods", clock)) as api:
        yield Bench(there, api, clock)


PROVED = ("Proved", 200, 1, 0)


def test_a_deploy_that_skips_a_member_ends_the_wait_of_helm_but_is_no_proof(bench):
    for _ in range(3):
        bench.deploy(missing=("a-1",))
        assert bench.watch(60, CRASHED) == 0
    assert bench.says() == ("Degraded", 200, 0, 1)
    assert bench.data["message"].startswith("down and behind: a-1;")
    assert "proved" not in bench.data
    assert bench.reasons == ["Degraded"]
    bench.watch(60, ())
    assert bench.says() == ("Degraded", 200, 0, 0), "it is back, but still behind"
    bench.deploy()
    assert bench.says() == PROVED


def test_another_outage_beside_a_skipped_member_asks_for_a_deploy(bench):
    bench.deploy(missing=("a-1",))
    assert bench.watch(60, faults_of([*ROLES], PODS, {}, "pods")) == 1
    assert bench.says() == ("Degraded", 503, 0, 2)


@pytest.mark.parametrize(
    ("faults", "code", "words"),
    [
        ((CRASHED,), "pod-down", "log log Bad file format"),
        ((STARTING, CRASHED), "pod-down", "CrashLoopBackOff"),
        ((second(""),), "server-unreachable", "on node n1 does not answer"),
        ((second("copying"),), "replica-link-down", "no link"),
        ((second(ready=False),), "pod-not-ready", "not Ready"),
        ((second(leaving=True),), "pod-down", "being deleted"),
        ((faults_of([*ROLES], {"a-0": PODS["a-0"]}, ROLES, "pods"),), "pod-down", "no such pod"),
    ],
    ids=["crashed", "keeps crashing", "dead node", "no link", "not Ready", "terminating", "no pod"],
)
def test_a_member_that_stays_down_ends_the_proof_until_the_next_one(bench, faults, code, words):
    bench.deploy()
    assert (bench.watch(20, *faults), bench.says()) == (1, ("Degraded", 503, 0, 1))
    assert (bench.data["code"], words in bench.data["down"], len(bench.data["down"]) < 300) == (code, True, True)
    assert bench.data["hint"] == f"kubectl describe -n pods {'statefulset a' if 'such' in words else 'pod a-1'}"
    assert (bench.watch(2, second()), bench.says(), bench.data["down"]) == (0, ("Running", 503, 0, 0), "")
    bench.deploy()
    assert (bench.says(), bench.reasons) == (PROVED, ["Proved", "Degraded", "Proved"])


def test_a_member_that_refuses_the_login_is_down_only_if_its_pod_is_not_ready():
    pods = PODS | {"a-1": replace(PODS["a-1"], ready=False)}
    faults = faults_of([*ROLES], pods, {}, "pods", refusing=[*ROLES])
    assert [(fault.subject, fault.code) for fault in faults] == [("a-1", "pod-not-ready")]


def test_short_restarts_keep_the_proof_and_write_nothing(bench):
    bench.deploy()
    bench.there.asked.clear()
    assert (bench.watch(100, *[STARTING] * 10, second()), bench.says()) == (0, PROVED)
    assert bench.there.asked == [f"GET {STATUS}"]


def test_the_proof_ends_while_a_deploy_runs_and_the_status_has_both(bench):
    bench.deploy()
    bench.reporter.running("a deploy runs")
    assert (bench.watch(20, CRASHED), bench.says()) == (1, ("Degraded", 503, 0, 1))
    bench.reporter.waiting(SimpleNamespace(phase="pods", detail="a-1"))
    assert (bench.says()[0], bench.data["message"]) == ("Degraded", "1 member is down; a deploy waits: pods: a-1")


def test_a_failure_keeps_its_words_while_members_go_down_and_come_back(bench):
    bench.deploy()
    bench.fail()
    bench.watch(20, CRASHED)
    assert (bench.says(), bench.data["code"], bench.data["hint"]) == (("Failed", 503, 0, 1), "pods-not-running", "look")
    bench.watch(1, second())
    assert (bench.says(), bench.data["down"]) == (("Failed", 503, 0, 0), "")


def test_pods_that_a_new_spec_still_lacks_degrade_nothing(bench):
    bench.deploy()
    bench.reporter.running("a deploy runs", spec="v2")
    bench.watch(20, CRASHED, version="v2")
    assert (bench.says(), bench.reasons) == (("Running", 503, 0, 1), ["Proved"])


def test_a_new_proof_outweighs_what_was_seen_before_it(bench):
    bench.deploy()
    bench.watch(20, CRASHED)
    bench.deploy()
    assert (bench.watch(3, CRASHED), bench.says()) == (0, PROVED)


def test_without_servers_a_paused_reconciler_is_not_ready_at_once(bench):
    bench.deploy()
    assert "paused" in "".join(before_removal(bench.api, "cache", with_data=False))
    for _ in range(2):
        bench.reporter.paused(bench.status())
    assert (bench.watch(1, faults_of([*ROLES], {}, {}, "pods")), bench.says()) == (1, ("Paused", 503, 0, 2))
    assert ("removed" in bench.data["message"], bench.reasons) == (True, ["Proved", "Paused"])


def test_a_status_that_cannot_be_written_keeps_nothing_ready_and_is_written_later(bench):
    bench.deploy()
    bench.refuses = True
    bench.watch(20, CRASHED)
    assert (bench.data["phase"], bench.vitals.answer("/readyz")[0]) == ("Proved", 503)
    bench.watch(60, CRASHED)
    assert bench.refusals == 7, "after pauses of 1, 2, 4, 8, 16 and 30 s"
    bench.refuses = False
    bench.watch(30, CRASHED)
    assert bench.says() == ("Degraded", 503, 0, 1)


@pytest.mark.parametrize(
    ("deployment", "phase", "offers_deletion"),
    [
        ({"spec": {"replicas": 1}}, "Running", False),
        ({"spec": {"replicas": 0}}, "Stopped", False),
        ({"spec": {"replicas": 1}, "metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"}}, "Stopped", True),
        (None, "Stopped", True),
    ],
    ids=["upgrade", "paused by the values", "being deleted", "uninstalled"],
)
def test_only_an_uninstall_ends_with_the_command_that_deletes_the_data(bench, deployment, phase, offers_deletion):
    if deployment is not None:
        bench.there.put(DEPLOYMENT, deployment)
    bench.deploy()
    bench.reporter.stopped(bench.status(), read_departure(bench.api, "cache"))
    assert bench.data["phase"] == phase
    assert ("kubectl delete" in bench.data["hint"]) is offers_deletion


def test_a_deployment_that_cannot_be_read_is_not_taken_for_an_uninstall(bench):
    bench.there.answer = lambda *_: (403, {"message": "it is forbidden"})
    assert read_departure(bench.api, "cache") is Departure.RESTART


def test_a_pause_stays_in_the_status_during_an_upgrade(bench):
    paused = replace(bench.status(), paused=True)
    bench.reporter.paused(paused)
    bench.reporter.stopped(paused, Departure.RESTART)
    assert bench.data["phase"] == "Paused"


def test_a_risk_that_the_report_only_notes_is_a_warning_with_one_event(bench):
    risk = Finding("host-loss-fatal", Severity.INFO, "n1", "the cluster would not survive the loss of host n1")
    note = Finding("eviction-on", Severity.INFO, "cache", "keys are evicted")
    for _ in range(3):
        bench.deploy(risk, note)
    assert (bench.says(), bench.data["warnings"]) == (PROVED, f"[host-loss-fatal] {risk.message}")
    assert bench.events[1:] == [("Warned", bench.data["warnings"])]
    bench.deploy(Finding("pod-not-ready", Severity.ERROR, "a-1", "not Ready"))
    assert (bench.data["phase"], bench.data["warnings"]) == ("Failed", "")


def test_a_warning_about_each_volume_is_said_once(bench):
    bench.deploy(*(Finding("volume-growing", Severity.WARNING, f"data-{n}", "the volume has 1Gi") for n in range(8)))
    assert bench.data["warnings"] == "[volume-growing] the volume has 1Gi (data-0, data-1, data-2 and 5 more)"
    assert bench.events[1:] == [("Warned", bench.data["warnings"])]


def test_deploys_that_repeat_themselves_add_no_events(bench):
    for n in range(8):
        bench.reporter.running("a deploy runs")
        bench.fail(f"after {n} s", changes=("change StatefulSet a",))
    for changes in [("change a claim",)] * 8 + [(), ("change a claim",)]:
        bench.reporter.running("a deploy runs")
        bench.deploy(changes=changes)
    assert bench.reasons == ["Changed", "Failed", "Changed", "Proved", "Changed", "Proved"]


@pytest.mark.parametrize(
    ("removes", "user", "paused"),
    [
        (True, {"uid": "second"}, False),
        (True, {}, True),
        (False, {"uid": "second"}, True),
        (True, {"uid": "second", "username": "somebody"}, True),
        (True, None, True),
    ],
    ids=["new release", "new pod of the release", "paused by hand", "not the chart's", "unknown"],
)
def test_only_a_new_release_ends_the_pause_of_a_removal(bench, removes, user, paused):
    bench.there.put(RELEASE, {})
    note_chart(bench.api, "cache", bench.status())
    bench.deploy()
    bench.api.mark("ConfigMap", "cache-status", annotations={"shardwright/paused": "true"})
    if removes:
        list(before_removal(bench.api, "cache", with_data=False))
    bench.user = None if user is None else bench.user | user
    note_chart(bench.api, "cache", bench.status())
    assert bench.status().paused is paused


def sets_of(pods, *, stopped=False):
    return [SetState(f"cache-{shard}", shard, range(pods), 2, None, stopped, False) for shard in "ab"]


@pytest.mark.parametrize("place", ["shop", "."])
def test_each_scaling_to_zero_gets_one_event_however_often_the_deploy_is_tried(bench, place):
    for pods in (2, 0, 0, 2, 0):
        bench.reporter.deploy_finds(bench.status(), sets_of(pods), place)
    assert bench.reasons == ["ScaledDown", "ScaledDown"]
    _, message = bench.events[0]
    assert "cache-a, cache-b" in message
    assert f"  shardwright stop {place} --allow stops-servers  " in message
    assert message.endswith("kubectl annotate -n pods configmap cache-status shardwright/paused=true")


def test_a_stop_is_not_taken_for_a_scaling(bench):
    bench.reporter.deploy_finds(bench.status(), sets_of(0, stopped=True), "shop")
    assert bench.events == []


def test_a_user_of_helm_is_told_to_stop_the_servers_from_the_pod_of_the_reconciler(bench):
    reporter = Reporter(bench.api, "cache", bench.vitals, lambda _: None, mounted=True)
    reporter.deploy_finds(replace(bench.status(), of_chart=True), sets_of(0), "/etc/shardwright")
    command = (
        "kubectl exec -n pods deployment/cache-reconciler -- shardwright stop /etc/shardwright --allow stops-servers"
    )
    assert f"  {command}  " in bench.events[0][1]


def test_the_warning_of_files_aside_has_its_command(bench):
    bench.deploy(Finding("newer-files-aside", Severity.WARNING, "a-0", "it keeps files", "shardwright import ."))
    assert bench.there.objects[STATUS]["data"]["warnings"] == "[newer-files-aside] it keeps files; shardwright import ."
