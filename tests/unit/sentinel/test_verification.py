"""Every finding on a deployment with Sentinels, from a state with one defect; and what a healthy one says."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.sentinel.deployments import SENTINELS, A, B, but, formed, server, silent, wanted, watch, watching

from shardwright.errors import SpecError
from shardwright.model.report import Severity
from shardwright.modes.sentinel.state import Known, State, second_primary
from shardwright.modes.sentinel.verify import verify
from shardwright.report.text import Verdict, counts_text, verdict_of

S1 = SENTINELS[0]
CUT_OFF = dict.fromkeys(watch().replicas, Known(lost=True))
AWAY = ("127.0.0.1", 27001)
APART = {
    S1: watching(watch(sentinels={**watch().sentinels, AWAY: Known(lost=True)})),
    SENTINELS[1]: watching(watch(), at=AWAY),
}
"""One Sentinel does not reach another. With the third, it still has a quorum."""


def test_servers_that_do_not_answer_are_not_counted_as_replicas() -> None:
    report = verify(wanted(), replace(formed(B), servers={}))
    assert counts_text(report) == "0 primaries, 0 replicas, 3 Sentinels"


def test_a_healthy_one_says_what_was_checked() -> None:
    report = verify(wanted(), formed(B))
    assert verdict_of(report) is Verdict.PROVED
    assert counts_text(report) == "1 primary, 2 replicas, 3 Sentinels"
    assert {finding.code for finding in report.findings if finding.severity is Severity.OK} == {
        "sentinels-agree",
        "sentinel-quorum",
        "sentinels-known",
        "roles-confirmed",
        "versions-wanted",
        "settings-wanted",
    }
    (shard,) = report.shards
    assert shard.primary is not None
    assert (shard.name, shard.primary.node) == ("cache", "local:7001")


@pytest.mark.parametrize(
    ("state", "code", "subject"),
    [
        (but(formed(), sentinels={S1: watching(watch(replicas=CUT_OFF))}), "sentinel-cut-off", S1),
        (but(formed(), sentinels=APART), "sentinel-cut-off", S1),
        (but(formed(), sentinels={S1: watching(watch(), names={"cache", "mymaster"})}), "primary-renamed", S1),
        (but(formed(), silences=silent(S1)), "node-silent", S1),
        (but(formed(), sentinels={S1: watching(None)}), "sentinel-idle", S1),
        (but(formed(), sentinels={S1: watching(watch(), tilt=True)}), "sentinel-tilt", S1),
        (but(formed(), sentinels={S1: watching(watch(doubts=("s_down",)))}), "primary-doubted", S1),
        (but(formed(), sentinels={S1: watching(watch(B))}), "sentinels-disagree", "cache"),
        (but(formed(), sentinels={S1: watching(watch(epoch=1))}), "sentinels-disagree", "cache"),
        (but(formed(), sentinels={S1: watching(watch(no_quorum="NOQUORUM 1 usable"))}), "sentinel-no-quorum", S1),
        (but(formed(), sentinels={S1: watching(watch(options={}))}), "sentinel-option", S1),
        (but(formed(), sentinels={S1: watching(watch(sentinels={}))}), "sentinel-counts", S1),
        (but(formed(), sentinels={S1: watching(watch(replicas={}))}), "sentinel-counts", S1),
        (but(formed(), servers={B: server(B)}), "role-differs", B),
        (but(formed(), servers={A: server(A, B)}), "role-differs", A),
        (but(formed(), servers={B: server(B, A, primary_link_up=False)}), "replica-link-down", B),
        (but(formed(), servers={B: server(B, A, failing=("its last snapshot failed",))}), "persistence-failing", B),
        (but(formed(), servers={B: server(B, A, version="7.2.0", product="redis")}), "product-differs", B),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_defect_is_an_error_at_its_place(state: State, code: str, subject: object) -> None:
    report = verify(wanted(), state)
    assert not report.healthy
    errors = {(finding.code, finding.subject) for finding in report.findings if finding.severity is Severity.ERROR}
    assert (code, str(subject)) in errors


def test_a_priority_that_prevents_every_failover_is_refused() -> None:
    with pytest.raises(SpecError, match="priority-too-low"):
        wanted("settings: {replica-priority: 0}")


def test_an_old_primary_that_the_sentinels_reach_is_not_back_until_it_follows() -> None:
    """A drill waits for that. Otherwise, it would move the primary back to a server that has missed writes."""
    assert second_primary(but(formed(B), servers={A: server(A)})) == "local:7000 is not a replica of local:7001 yet"
    assert second_primary(formed(B)) == ""
