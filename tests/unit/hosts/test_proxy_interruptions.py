"""A deploy asks before it restarts or removes a proxy, but not for an exporter, and not for a first start."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.projects.sentinel_blueprint import with_sentinels
from tests.kit.projects.specs import lab

from shardwright.model.hazard_kind import HazardKind
from shardwright.platforms.hosts.blueprint.sidecars import interrupted_proxies
from shardwright.platforms.hosts.state.model import HostState, UnitState
from shardwright.spec.model import ServiceManager

PROXY = "shardwright-lab-haproxy@6379.service"
EXPORTER = "shardwright-lab-server-exporter@6379.service"


@pytest.mark.parametrize(
    ("service", "wanted", "runs", "interruption"),
    [
        (PROXY, True, True, f"it would restart {PROXY}"),
        (PROXY, False, True, f"it would stop {PROXY}"),
        (PROXY, True, False, ""),
        (EXPORTER, True, True, ""),
        (EXPORTER, False, True, ""),
    ],
)
def test_only_a_proxy_that_has_clients_is_a_hazard(service, wanted, runs, interruption):
    blueprint = with_sentinels(replace(lab(), service_manager=ServiceManager.SYSTEMD))
    sidecar = replace(blueprint.servers[0], service=service)
    blueprint = replace(blueprint, sidecars=(sidecar,) if wanted else ())
    state = HostState()
    if runs:  # with an unknown configuration, which counts as outdated
        units = ((service, UnitState(active="active")),)
        state = HostState(sidecars=((sidecar.endpoint.port, service),), units=units, pidfiles=((sidecar.name, 7),))
    hazards = [(hazard.code, hazard.message.partition(":")[0]) for hazard in interrupted_proxies(blueprint, state)]
    assert hazards == ([(HazardKind.DISCONNECTS_CLIENTS, interruption)] if interruption else [])
