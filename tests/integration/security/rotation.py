"""A deploy that changes the password of real servers, slowly enough for clients to see each phase."""

from __future__ import annotations

import time

from tests.kit.loopback.clusters import Lab
from tests.kit.loopback.servers import LocalAddresses

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.login import Login
from shardwright.model.progress import Progress, ProgressEvent
from shardwright.model.report import Report
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.spec.model import Security

SETTINGS = {"min-replicas-to-write": "1"}
"""A link that breaks would refuse writes."""


def open_transport(login: Login | None) -> RespTransport:
    return RespTransport(LocalAddresses(), login)


def slowly(event: ProgressEvent) -> None:
    """Gives clients time to come before and after each phase of a rotation."""
    if "password" in event.phase:
        time.sleep(0.2)


def context(made: Lab, security: Security, progress: Progress = slowly) -> RunContext:
    made.transport.close()
    made.transport = open_transport(security.login)
    rotation = Rotation(security, made.transport, open_transport)
    return RunContext(made.transport, RealClock(), security=security, progress=progress, rotation=rotation)


def deploy(made: Lab, security: Security, progress: Progress = slowly) -> tuple[Report, bool]:
    """The report of a run, and whether it changed anything."""
    proof = form_and_verify(made.topology, context(made, security, progress), canary=False)
    assert proof.outcome is not None
    made.topology = proof.outcome.topology
    return proof.report, proof.outcome.changed
