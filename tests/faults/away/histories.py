"""What a host can miss, what else can fail meanwhile, and how one such history is played."""

from __future__ import annotations

import time
from dataclasses import dataclass

from tests.faults.away.absence import Absence
from tests.faults.away.deployment import TIMEOUT, Deployment

GUARD_PATIENCE = 20
"""Seconds for which a crashed primary waits for a silent replica."""


@dataclass(frozen=True)
class History:
    """See README.md in the directory above. `changes` are separated by blanks."""

    mode: str
    changes: str
    leaves: str = "crash"
    second: str = "none"
    forgets: bool = True
    replicas: int = 1
    of_replica: bool = False
    aof: bool = True
    ansible: bool = False

    def __str__(self):
        return "-".join((self.mode, *self.changes.split(), self.leaves, self.second))


def play(lab, directory, history):
    changes = history.changes.split()
    tls = "expiry" in changes or "ca" in changes
    deployment = Deployment(lab, directory, history.mode, replicas=history.replicas, tls=tls, aof=history.aof)
    absence = Absence(deployment, of_replica=history.of_replica)
    if "expiry" in changes:
        deployment.age_certificate(absence.host)
    absence.leave(history.leaves)
    absence.change(changes)
    if history.forgets:
        deployment.forget_retired()

    if history.second == "crashes-before":
        absence.crash_primaries()
    elif history.second == "outage":
        lab.stop(*absence.living)
    elif history.second == "cut-off":
        for host in absence.living:
            lab.faults.partition(host, absence.host)

    with absence.returned():
        if history.second in ("outage", "cut-off") or "ca" in changes:
            time.sleep(GUARD_PATIENCE + TIMEOUT)
        if history.second == "outage":
            lab.power_on(*absence.living)
        elif history.second == "cut-off":
            lab.faults.heal(*absence.living)
        elif history.second == "crashes-after":
            absence.crash_primaries()
        absence.write()
        findings = absence.findings()
        preview = deployment.shardwright("deploy", ".", "--dry")
        result = deployment.play(timeout=900) if history.ansible else deployment.shardwright("deploy", ".")

    assert result.code == 0, result
    absence.require_caught_up()
    assert preview.code == 0, preview
    assert "member-behind" in findings
    if deployment.retired:
        assert "retired" in findings["member-behind"]
    assert "nothing was changed" in deployment.deploy()
