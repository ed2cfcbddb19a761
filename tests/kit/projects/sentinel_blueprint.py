"""The blueprint of a host with a second process beside each server."""

from __future__ import annotations

from tests.kit.projects.specs import BUNDLE

from shardwright.app.environment import topology_of
from shardwright.model.process import Home, Process, ProcessFile
from shardwright.modes.cluster.processes import processes
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.spec.model import ClusterSpec


def told(home: Home) -> str:
    return f"port {home.ports['client']}\ndir {home.data}\nbind {home.address}\n"


SENTINEL = Process(
    "sentinel",
    "sentinel",
    {"client": 20_000},
    (ProcessFile("conf", told), ProcessFile("users", lambda home: f"# of {home.seat}\n", secret=True)),
    arguments=("--sentinel",),
    stop=60.0,
)


def with_sentinels(spec: ClusterSpec) -> Blueprint:
    given = processes(spec, topology_of(spec))
    both = {seat: (*those, SENTINEL) for seat, those in given.items()}
    return blueprint(spec, both, spec.hosts[0].name, engine_install(spec, BUNDLE))
