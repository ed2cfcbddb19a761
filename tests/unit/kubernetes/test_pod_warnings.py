"""Warnings about requests, Secrets and the budget; the ends of servers; the causes of silence."""

from types import SimpleNamespace

import pytest
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.app.health.silence_causes import add_silence_causes
from shardwright.errors import PlanError, ServersSilent
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.pods.pod_ends import PodEnds
from shardwright.platforms.kubernetes.pod_resources import request_findings
from shardwright.platforms.kubernetes.pods import last_warnings, pod_state
from shardwright.spec.load import loads

RUNNING = {"running": {}}


def pod(state=RUNNING, requests=None, **spec):
    return {
        "metadata": {"name": "a", "uid": "u"},
        "spec": {"containers": [{"name": "server", "image": "i", "resources": {"requests": requests}}], **spec},
        "status": {"containerStatuses": [{"name": "server", "state": state, "started": True}]},
    }


@pytest.mark.parametrize(
    ("server", "lacks"),
    [
        (pod(), ["no cpu and no memory"]),
        (pod(requests={"cpu": "0", "memory": "1Gi"}), ["no cpu"]),
        (pod(requests={"cpu": "1", "memory": "1Gi"}), []),
        (pod(requests={"cpu": "1"}, resources={"requests": {"memory": "1Gi"}}), []),
    ],
)
def test_servers_without_requests_get_one_warning(server, lacks):
    messages = [finding.message.partition(" (")[0] for finding in request_findings([pod_state(server)] * 2)]
    assert messages == [f"2 servers request {words}" for words in lacks]


@pytest.mark.parametrize(("ending", "warnings"), [("", 0), ("\n", 1), ("\r\n", 1)])
def test_a_line_break_in_a_secret_is_left_out_with_a_warning(ending, warnings):
    text = SPEC.replace("{env: SHARDWRIGHT_PASSWORD}", "{secret: login/word}")
    spec, problems = loads(text, env={}, read_secret=lambda *_: {"word": f"{CANARY}{ending}".encode()})
    assert (spec.security.password.reveal(), CANARY in str(problems)) == (CANARY, False)
    assert ["login/word has a line break" in problem.found for problem in problems] == [True] * warnings


def test_a_budget_above_one_gets_a_warning():
    text = SPEC.replace("  resources:", "  podDisruptionBudget: {maxUnavailable: 2}\n  resources:")
    assert [problem.code for problem in loads(text, env={"SHARDWRIGHT_PASSWORD": CANARY})[1]] == ["disruption-budget"]


@pytest.mark.parametrize(
    ("first", "last", "killed", "unknown"),
    [
        (RUNNING, {"terminated": {"exitCode": 0}}, {}, []),
        (RUNNING, {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}, {"a": "OOMKilled"}, []),
        (RUNNING, {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}, {}, ["a"]),
        (RUNNING, RUNNING, {}, ["a"]),
        (RUNNING, None, {}, ["a"]),
        ({"waiting": {}}, {"terminated": {"exitCode": 1}}, {}, []),
    ],
    ids=["saved", "killed", "container lost", "by force", "no right", "down before"],
)
def test_the_end_of_a_server_is_known_after_its_pod_has_gone(first, last, killed, unknown):
    lists = ({"items": pods, "metadata": {"resourceVersion": str(n)}} for n, pods in enumerate(([pod(first)], [])))

    def watch(_kind, _labels, version, _seconds):
        if last is None:
            raise PlanError("kubernetes-forbidden", "no watch")
        return [{"type": "DELETED", "object": pod(last)}] if version == "0" else []

    ends = PodEnds(SimpleNamespace(path=str, read=lambda *_, **__: next(lists), watch=watch), "cache")
    ends.look()
    assert (ends.killed, ends.unknown) == (killed, unknown)


@pytest.mark.parametrize(("silent", "hint"), [("a", "disk"), ("ab", "disk. The others: network")])
def test_an_error_suspects_the_network_only_of_servers_without_a_cause(silent, hint):
    cause = Finding("storage-silent", Severity.ERROR, "a", "waits", "disk")
    error = ServersSilent("no answer", len(silent), 6, hint="network", unreached=silent)
    add_silence_causes(SimpleNamespace(silence_causes=lambda _: [cause]), error)
    assert (error.message, error.hint) == ("no answer\na: waits", hint)


@pytest.mark.parametrize(
    ("error", "refused"), [("pvc data-cache-server-0 is being deleted", []), ("exceeded quota: pods", ["FailedCreate"])]
)
def test_a_claim_that_ends_with_its_pod_is_no_refusal_of_the_next_pod(error, refused):
    message = f"Create Pod cache-server-0 in StatefulSet cache-server failed error: {error}"
    event = {"type": "Warning", "reason": "FailedCreate", "message": message, "metadata": {}}
    event["involvedObject"] = {"name": "cache-server", "uid": "u"}
    assert [reason for name, (reason, _) in last_warnings([event]).items() if name == "cache-server"] == refused
