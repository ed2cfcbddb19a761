"""`PodHealing`: makes the members of lost nodes again on other nodes.

On a fenced node, a member keeps its volume if another node can mount it. A node that is only overdue may still write to
its volumes, so its members always get new ones, and only if the servers have replaced its primaries by a vote.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial

from shardwright.app.kubernetes.respread import Respread
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.placement import PlaceForecast
from shardwright.model.plan import Hazard
from shardwright.model.progress import reporting
from shardwright.model.wording import count
from shardwright.modes.replication.lost_copies import Verdict, judge_loss
from shardwright.modes.replication.recovery import Recovery
from shardwright.platforms.kubernetes.control.api import Object
from shardwright.platforms.kubernetes.control.displaced import mark_displaced
from shardwright.platforms.kubernetes.control.give_up_volume import gets_new_volume, give_up_volume
from shardwright.platforms.kubernetes.control.label_nodes import read_nodes
from shardwright.platforms.kubernetes.control.link_note import link_age
from shardwright.platforms.kubernetes.control.lost_nodes import LostMember, fence, missing_fence, release_text
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform, Rollout
from shardwright.platforms.kubernetes.node_fit import free_nodes


@dataclass(slots=True)
class _Decision:
    """What happens to the lost members.

    Attributes:
        replaced: those that get a new volume, each with the member that has its data.
        released: those of fenced nodes that keep their volume.
        obstacles: why a volume stays although no node can mount it, by member.
        refusal: the question for the user. The other members are healed first.
    """

    replaced: list[tuple[LostMember, str]] = field(default_factory=list)
    released: list[LostMember] = field(default_factory=list)
    obstacles: dict[str, str] = field(default_factory=dict)
    refusal: PlanError | None = None


@dataclass
class PodHealing:
    """See `site.Healing`. `rollout` is the last inspection."""

    session: Session
    platform: KubernetesPlatform
    rollout: Rollout

    @property
    def has_lost_members(self) -> bool:
        """See `Healing.has_lost_members`."""
        return bool(self.rollout.lost)

    def forecast(self, recoveries: Sequence[Recovery]) -> PlaceForecast:
        """See `Healing.forecast`."""
        if not self.has_lost_members:
            return PlaceForecast("members", Respread(self.session, self.platform).forecast())
        decision = self._decide(recoveries)
        lines = [f"give up the volume of {member.name}: {keeper} has its data" for member, keeper in decision.replaced]
        lines += [release_text(member) for member in decision.released if member.pod is not None]
        refusals = (decision.refusal,) if decision.refusal is not None else ()
        warnings = tuple(f"{name} can't start: {why}" for name, why in decision.obstacles.items())
        return PlaceForecast("members", tuple(lines), refusals, warnings=warnings)

    def replace_lost_members(self, recoveries: Sequence[Recovery], promote: Callable[[], object]) -> None:
        """See `Healing.replace_lost_members`."""
        platform, decision = self.platform, self._decide(recoveries)
        promote()
        platform.stranded = decision.obstacles
        with reporting(self.session.progress, "leave lost nodes", count(len(self.rollout.lost), "member")):
            for member, keeper in decision.replaced:
                self.session.require_lock()
                if member.claim is None:  # the new pod shares nothing with this one
                    decision.released.append(replace(member, fenced=True))
                    continue
                api, clock, spec = platform.api, platform.clock, platform.spec
                platform.note_change(give_up_volume(api, clock, spec, member.claim, keeper=keeper, fenced=True))
                mark_displaced(api, [member])
            self.session.require_lock()
            mark_displaced(platform.api, decision.released)
            for change in fence(platform.api, decision.released):
                platform.note_change(change)
        if decision.refusal is not None:
            raise decision.refusal

    def move_back(self) -> bool:
        """See `Healing.move_back`."""
        return Respread(self.session, self.platform).move_one()

    def _decide(self, recoveries: Sequence[Recovery]) -> _Decision:
        decision, doubts = _Decision(), []
        for member in (member for member in self.rollout.lost if member.fenced):
            verdict = self._judge(member, recoveries) if member.stranded else Verdict()
            if verdict.doubt and HazardKind.DISCARDS_WRITES not in self.platform.allowed:
                text = f"the volume of {member.name} may have writes that {verdict.keeper} lacks: {verdict.doubt}"
                doubts.append(Hazard(HazardKind.DISCARDS_WRITES, member.name, text))
            elif verdict.keeper:
                decision.replaced.append((member, verdict.keeper))
                continue
            if verdict.obstacle:
                node = member.node
                decision.obstacles[member.name] = (
                    f"its volume is on node {node.name}, which {node.state}. It is kept, because {verdict.obstacle}"
                )
            decision.released.append(member)
        question = self._decide_overdue(recoveries, decision)
        decision.refusal = question or missing_consent(doubts, (), "to give up the volumes of a lost node")
        return decision

    def _decide_overdue(self, recoveries: Sequence[Recovery], decision: _Decision) -> PlanError | None:
        """Replace all members of a node, or none: no deploy could let the new ones join while another is left."""
        overdue = [(member, self._judge(member, recoveries)) for member in self.rollout.lost if not member.fenced]
        obstacles = {}
        for member, verdict in overdue:
            no_vote = "" if verdict.serves else "no vote has replaced it as the primary"
            if why := verdict.obstacle or no_vote or verdict.doubt:
                obstacles[member.node.name] = f"{member.name} stays, because {why}"
        decision.replaced += [(one, verdict.keeper) for one, verdict in overdue if one.node.name not in obstacles]
        return missing_fence([member for member, _ in overdue if member.node.name in obstacles], obstacles)

    def _judge(self, member: LostMember, recoveries: Sequence[Recovery]) -> Verdict:
        platform, stateful_set = self.platform, member.name.rpartition("-")[0]
        needs_volume = member.pod is None or not member.pod.empty_dir
        if needs_volume and (member.claim is None or not gets_new_volume(platform.spec)):
            return Verdict(obstacle="it can't get another volume")
        lost = {one.name for one in self.rollout.lost}
        others = {
            name: pod.node
            for name, pod in self.rollout.pods.items()
            if name.rpartition("-")[0] == stateful_set and name not in lost
        }
        verdict = judge_loss(member.name, others, recoveries, partial(link_age, platform.api))
        pod = platform.pod_template(stateful_set)["spec"]
        if verdict.keeper and not free_nodes(self._nodes, pod, platform.spec.spread, others.values()):
            return Verdict(obstacle="no other node can take its pod")
        return verdict

    @cached_property
    def _nodes(self) -> list[Object]:
        return read_nodes(self.platform.api)
