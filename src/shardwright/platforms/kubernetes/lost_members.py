"""`LostMember`: a member whose node is lost or drained, and the question whether that node is off. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from shardwright.errors import PlanError
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.platforms.kubernetes.pods import Object, PodState

OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"


@dataclass(frozen=True, slots=True)
class LostNode:
    """A node that runs no pods, as far as Kubernetes knows; or takes no new ones.

    Attributes:
        name: its name.
        state: what it does, in words: ``is out of service``.
        since: when that began, as in RFC 3339; empty if unknown.
        out_of_service: whether it has that taint.
        deleted: whether Kubernetes has no such node any more.
        drained: whether it works, but is cordoned.
    """

    name: str
    state: str
    since: str = ""
    out_of_service: bool = False
    deleted: bool = False
    drained: bool = False


@dataclass(frozen=True, slots=True)
class LostMember:
    """A member whose pod or volume is on a lost node.

    Attributes:
        name: the name of its pod.
        node: that node.
        pod: its pod, if that is still bound to the node.
        claim: its claim, if that has a volume.
        stranded: whether no other node can mount that volume.
        fenced: whether the node is known to be off.
        overdue: whether it has been lost for as long as `kubernetes.healAfter` or `retireAfter` says.
        retiring: whether `retireAfter` applies to it, now or later.
        heal_after: the seconds of `healAfter`; 0 if that can't give it a new volume.
        volume_age: seconds since its volume was made, if it was made empty.
    """

    name: str
    node: LostNode
    pod: PodState | None
    claim: Object | None
    stranded: bool
    fenced: bool
    overdue: bool
    retiring: bool = False
    heal_after: int = 0
    volume_age: float = math.inf

    @property
    def may_run(self) -> bool:
        """Whether its server may still run, cut off from Kubernetes."""
        return not self.fenced and not self.node.drained


def missing_fence(members: Collection[LostMember], obstacles: Mapping[str, str] | None = None) -> PlanError | None:
    """The error that asks to fence the nodes of these members; None if there are none.

    `obstacles` says by node why `kubernetes.healAfter` does not replace them.
    """
    return missing_consent([*_fence_hazards(members, obstacles or {})], (), "to replace pods of a node")


def taint_command(node: str) -> str:
    """The command that fences a node."""
    return f"kubectl taint node {node} {OUT_OF_SERVICE}=nodeshutdown:NoExecute"


def release_text(member: LostMember) -> str:
    """What `fence` does to one member."""
    return f"let go of {member.name} on node {member.node.name}, which {member.node.state}"


def _fence_hazards(members: Collection[LostMember], obstacles: Mapping[str, str]) -> Iterator[Hazard]:
    for node in {member.node.name: member.node for member in members}.values():
        on_node = [member for member in members if member.node.name == node.name]
        names = ", ".join(member.name for member in on_node)
        text = (
            f"node {node.name} {node.state}. If it is only cut off, {names} still runs there and writes to its volume"
        )
        if node.name in obstacles:
            text += f". kubernetes.healAfter and retireAfter do not apply: {obstacles[node.name]}"
        elif all(member.retiring for member in on_node):
            text += ". If you have drained it, just wait until kubernetes.retireAfter has passed"
        elif all(member.heal_after for member in on_node):
            text += (
                f". kubernetes.healAfter passes {_healing_time(on_node)}. A deploy then needs no consent, if other "
                "members have their data and have taken over"
            )
        if node.deleted:
            text += ". Make sure that the machine is off"
        else:
            text += f". Wait until the node is back; or turn the machine off, and say so:  {taint_command(node.name)}"
        yield Hazard(HazardKind.FENCES_NODE, node.name, text)


def _healing_time(members: Sequence[LostMember]) -> str:
    """When the last of these members is overdue. A deleted node has no time, so their next pods start the count."""
    seconds = members[0].heal_after
    if not all(member.node.since for member in members):
        return f"{seconds} s after Kubernetes has removed the old pods, which takes about a minute"
    latest = max(datetime.fromisoformat(member.node.since) for member in members)
    return f"at {(latest + timedelta(seconds=seconds)).astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"
