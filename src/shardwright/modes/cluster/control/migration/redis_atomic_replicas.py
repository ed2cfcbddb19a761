"""Waits until the replicas of targets have the keys that an atomic import has brought. Read-only.

The replicas themselves are asked, because they report to their primary only once a second.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from shardwright.errors import ApplyError
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command, Silence
from shardwright.modes.cluster.control.migration.redis_atomic_tasks import PHASE, TIMEOUT, text_in
from shardwright.modes.cluster.control.migration.replication_watch import LONGEST, STALLED, replica_lags
from shardwright.modes.cluster.plan.form import copy_seconds
from shardwright.modes.cluster.state import ClusterState
from shardwright.server.replies import number, parse_fields
from shardwright.waiting import Wait

_INFO: Command = ("INFO", "replication")


def await_copies(targets: Collection[Seat], before: ClusterState, context: RunContext) -> str:
    """Wait until each replica of `targets` has all that its primary has now, and its link works.

    Returns:
        Why the cluster needs a new look: a server is silent or has changed its role. Empty if the replicas have confirmed.

    Raises:
        ApplyError: ``replicas-unconfirmed``.
    """
    links = {replica.seat: target for target in targets for replica in before.replicas_of(before.nodes[target])}
    if not links:
        return ""
    wait = Wait(context.clock, LONGEST + copy_seconds(before), 0.005, 0.5, context.progress, PHASE)
    wait.work = ServerWork(context.transport, (*links.values(), *links))
    goals: dict[Seat, int] = {}
    lack = ""
    for _ in wait:
        answers = context.transport.ask(dict.fromkeys((*links.values(), *links), (_INFO,)), timeout=TIMEOUT)
        if change := _change(links, answers):
            return change
        texts = {seat: text_in(answer) for seat, answer in answers.items()}
        goals = goals or {
            target: number(parse_fields(texts[target]), "master_repl_offset") for target in links.values()
        }
        lacks = (_lack(replica, target, texts, goals[target]) for replica, target in links.items())
        lack = next(filter(None, lacks), "")
        if not lack:
            return ""
        if wait.waited >= 1:
            wait.tell(f"paused: {lack}")
    raise ApplyError(
        "replicas-unconfirmed",
        f"'{PHASE}' stops, because a failover would lose keys that move: after {wait.limit:.0f} s, {lack}",
        hint="run INFO replication on both servers. Repair or stop the replica, then run the same command again",
    )


def _change(links: Mapping[Seat, Seat], answers: Mapping[Seat, Answer]) -> str:
    for seat, answer in answers.items():
        if isinstance(answer, Silence):
            return f"{seat}: {answer.detail}"
        if parse_fields(text_in(answer)).get("role") != ("slave" if seat in links else "master"):
            return f"{seat} has changed its role"
    return ""


def _lack(replica: Seat, target: Seat, texts: Mapping[Seat, str], goal: int) -> str:
    """Why the replica may not have the first `goal` bytes of the target's history, or may not get more."""
    theirs, ours = parse_fields(texts[replica]), parse_fields(texts[target])
    if theirs.get("master_link_status") != "up" or theirs.get("master_replid") != ours.get("master_replid"):
        return f"{replica} is not linked to its primary {target}"
    behind = goal - number(theirs, "slave_repl_offset")
    if behind > 0:
        return f"{replica} lacks {behind:,} bytes of its primary {target}"
    if max(replica_lags(texts[target]), default=0) >= STALLED:
        return f"a replica of {target} has confirmed nothing for {STALLED} s"
    return ""
