"""Which losses the pods survive before an edit, and after it. Changes nothing.

Where pods run now follows the scheduler and cordons. So both sides are the best placement on the nodes that they may use.
"""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from shardwright.app.deploy.survival import observed_change
from shardwright.app.session import Session
from shardwright.model.placement import DomainLoss, SurvivalChange, survived_levels
from shardwright.model.process import SERVER
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.client.api import Api, if_allowed
from shardwright.platforms.kubernetes.node_fit import name_of, usable_nodes
from shardwright.platforms.kubernetes.plan import Rollout
from shardwright.platforms.kubernetes.pod_names import SENTINEL, declared_seats, pods_of
from shardwright.platforms.kubernetes.pods import Object
from shardwright.spec.checks.kubernetes import node_label
from shardwright.spec.model import ClusterSpec

_ASSUMED = {"a": "a", "b": "b", "c": "c"}
"""Stands for unknown nodes: the fewest nodes and zones of which one may be lost."""


def survival_change(session: Session, api: Api, rollout: Rollout) -> SurvivalChange | None:
    """See `Schedules.survival_change`."""
    spec, sets = session.environment.spec, [*rollout.snapshot.sets.values()]
    # With Sentinels, all numbers of pods between which a deploy can change survive the same losses.
    old_spec = spec
    if spec.mode.sharded and sets:
        old_spec = replace(spec, shards=len(sets), replicas=min(one["spec"]["replicas"] for one in sets) - 1)
    is_unchanged = old_spec == spec and not rollout.changes and not pods_of(spec).nodes
    if old_spec.replicas < 0 or (spec.sentinel is None and (is_unchanged or not spec.mode.sharded)):
        return None
    nodes = if_allowed(lambda: api.objects("Node")) or []
    new_nodes = _wanted_nodes(spec, nodes)
    if not sets:
        return SurvivalChange(_best_losses(session, spec, new_nodes)) if new_nodes else None
    old_nodes = usable_nodes(nodes, sets[0]["spec"]["template"]["spec"])
    if old_spec == spec and old_nodes == new_nodes:
        # Only the servers know their settings. If they have fewer shards, an earlier run has made the new pods.
        seen = observed_change(session, session.site, partial(_scheduled, new_nodes) if new_nodes else tuple)
        return replace(seen, is_edit=False) if seen is not None and spec.mode.sharded else seen

    def change_on(old: Mapping[str, str], new: Mapping[str, str]) -> SurvivalChange:
        before = survived_levels(_best_losses(session, old_spec, old))
        is_whole = rollout.all_run and not session.down
        return SurvivalChange(_best_losses(session, spec, new), before, is_whole=is_whole, knows_domains=True)

    # Without new pods, the nodes of the running ones are all that count. Only their zones stay unknown.
    if not nodes and not rollout.new:
        old_nodes = new_nodes = {pod.node: "" for pod in rollout.snapshot.pods.values() if pod.node}
    change = change_on(old_nodes, new_nodes) if old_nodes and new_nodes else None
    if change is None or not (nodes or change.ended):
        guess = change_on(_ASSUMED, _ASSUMED)
        return SurvivalChange(tuple(map(_as_guess, guess.after)), guess.before)
    # The StatefulSets of a shrink stay until its end, and somebody may have deleted one.
    if change.ended and old_nodes == new_nodes and (seen := observed_change(session, session.site)) is not None:
        return replace(change, is_edit=seen.is_edit)
    return change


def _wanted_nodes(spec: ClusterSpec, nodes: Sequence[Object]) -> dict[str, str]:
    """See `usable_nodes`. Those that `cluster.yml` lists get their label only in the deploy."""
    kube = pods_of(spec)
    pod = {name: json.loads(text) for name, text in (*kube.pod, ("affinity", kube.affinity))}
    if listed := {node.name for node in kube.nodes}:
        del pod["nodeSelector"][node_label(kube.namespace, spec.name)]
        nodes = [node for node in nodes if name_of(node) in listed]
    return usable_nodes(nodes, pod)


def _best_losses(session: Session, spec: ClusterSpec, nodes: Mapping[str, str]) -> tuple[DomainLoss, ...]:
    seats = _scheduled(nodes, declared_seats(spec))
    return replace(session.environment, spec=spec, seats=seats).placement.losses


def _scheduled(zones: Mapping[str, str], seats: Sequence[Seat]) -> tuple[Seat, ...]:
    """Put each pod far from the others of its shard, and then into the emptiest zone, on the emptiest node."""
    placed, nodes = [], sorted(zones)
    on_node, in_zone = Counter[tuple[str, str]](), Counter[tuple[str, str]]()

    def strain(shard: str, node: str) -> tuple[int, ...]:
        return on_node[shard, node], in_zone[shard, zones[node]], in_zone["", zones[node]], on_node["", node]

    for seat in sorted(seats):
        shard = seat.shard if seat.shard != SENTINEL else SERVER
        node = min(nodes, key=partial(strain, shard))
        for group in (shard, ""):  # the empty name counts the pods of all shards
            on_node[group, node] += 1
            in_zone[group, zones[node]] += 1
        placed.append(replace(seat, host=node, zone=zones[node], cordoned=False))
    return tuple(placed)


def _as_guess(loss: DomainLoss) -> DomainLoss:
    text = f"with only three {loss.level}s, the cluster would no longer survive the loss of any one"
    return replace(loss, message=f"{text}; this run can't tell: it may not read nodes, or finds none for the pods")
