"""`read_engines`: asks the servers which engine they run. Read-only."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from shardwright.members.replication.control.read_info import read_info
from shardwright.model.seat import Seat
from shardwright.ports import Transport
from shardwright.server.replies import is_outside_cluster, product_of

TIMEOUT = 3.0


@dataclass(frozen=True, slots=True)
class RunningEngine:
    """An `ObservedEngine`."""

    product: str
    version: str


def read_engines(servers: Collection[Seat], transport: Transport) -> dict[Seat, RunningEngine]:
    """The engine of each server that answers. Plans and proofs report those that don't."""
    infos = read_info(transport, servers, "server", timeout=TIMEOUT)
    return {seat: RunningEngine(*product_of(info)) for seat, info in infos.items()}


def cluster_members(engines: Mapping[Seat, RunningEngine], transport: Transport) -> dict[Seat, RunningEngine]:
    """`engines` without the servers that run outside the cluster, such as unused spares."""
    answers = transport.ask(dict.fromkeys(engines, (("CLUSTER", "INFO"),)), timeout=TIMEOUT)
    return {seat: engine for seat, engine in engines.items() if not is_outside_cluster(answers[seat])}
