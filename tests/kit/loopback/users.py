"""Users for each role, and a deploy that gives them to real servers."""

from __future__ import annotations

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.loopback.clusters import Lab
from tests.kit.loopback.servers import LocalAddresses

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.engines import Role
from shardwright.engines.acl_roles import acl_rules
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.login import Login
from shardwright.model.progress import Progress, no_progress
from shardwright.model.report import Report
from shardwright.model.secret import Secret
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.spec.model import Security, UserSpec

FIRST, ADMIN, REPL, SHOP, NEW = "the first pässword", 'admin\'s "own"', "repl #1 \\", "shop {{word}}", "n€w"


def user(made: Lab, name: str, role: Role, password: str = "", **extra_findings: Secret) -> UserSpec:
    rules = acl_rules(role, made.topology.product, ["k:*"] if role is Role.APP else None)
    return UserSpec(name, role, Secret(password) if password else None, rules=rules, **extra_findings)


def everyone(made: Lab) -> tuple[UserSpec, ...]:
    """Somebody for each task, and `default` off."""
    return (
        user(made, "root", Role.OPERATOR, ADMIN),
        user(made, "copier", Role.REPLICATION, REPL),
        user(made, "shop", Role.APP, SHOP),
        user(made, "default", Role.NONE),
    )


def open_transport(login: Login | None) -> RespTransport:
    return RespTransport(LocalAddresses(), login)


def context(made: Lab, security: Security, progress: Progress = no_progress) -> RunContext:
    made.transport.close()
    made.transport = open_transport(security.login)
    rotation = Rotation(security, made.transport, open_transport)
    return RunContext(made.transport, RealClock(), security=security, progress=progress, rotation=rotation)


def deploy(made: Lab, security: Security, progress: Progress = no_progress) -> tuple[Report, tuple[str, ...]]:
    """The report of a run, and the steps that it did."""
    proof = form_and_verify(made.topology, context(made, security, progress), canary=True)
    assert proof.outcome is not None
    made.topology = proof.outcome.topology
    return proof.report, proof.steps


def at(port: int, name: str | None, password: str | None) -> redis.Redis:
    retry = Retry(NoBackoff(), 0)
    return redis.Redis("127.0.0.1", port, username=name, password=password, retry=retry, decode_responses=True)
