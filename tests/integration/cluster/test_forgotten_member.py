"""CLUSTER FORGET of a member, then a deploy: its proof must hold when the servers' ban on that member is over."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.clusters import Lab, lab, nodes_of
from tests.kit.waiting import wait_for

from shardwright.model.progress import ProgressEvent
from shardwright.modes.cluster.control.run import form_and_verify

pytestmark = [pytest.mark.engine, pytest.mark.independent]
BAN = 15
"""Seconds; the servers' default is 60. The deploy must find it in force, on a busy machine too."""


def meets(made: Lab) -> int:
    """How many CLUSTER MEET the servers have counted."""
    return sum(made[n].info("commandstats").get("cmdstat_cluster|meet", {}).get("calls", 0) for n in range(6))


@pytest.mark.long
def test_a_deploy_outlasts_the_ban_on_a_forgotten_member(tmp_path: Path) -> None:
    with lab(tmp_path, settings={"cluster-blacklist-ttl": str(BAN)}) as made:
        assert made.deploy().healthy
        forgotten = str(made[4].execute_command("CLUSTER MYID"))
        made[0].execute_command("CLUSTER", "FORGET", forgotten)
        wait_for(lambda: forgotten not in nodes_of(made[2]), "the others have heard of it")
        before = meets(made)
        events: list[ProgressEvent] = []
        proof = form_and_verify(made.topology, replace(made.context(), progress=events.append))
        assert any("was told to forget" in event.detail for event in events)
        assert proof.changed == (meets(made) > before), "a MEET is a change; a server may be quicker, and none is sent"
        assert proof.report.healthy, proof.report.findings
        time.sleep(2)
        assert all(forgotten in nodes_of(made[n]) for n in range(6)), "nothing undoes what was proved"
