"""The files of a host that its owner has tuned or hardened. `test_tuned_host_lab.py` runs them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.app.environment import Environment
from shardwright.platforms.hosts.changes.plan import changes
from shardwright.platforms.hosts.state.model import HostState, KernelState

LIMIT = "/proc/sys/user/max_user_namespaces"


@pytest.mark.parametrize(("now", "at_boot"), [("0", "100"), ("100", "0")])
def test_without_user_namespaces_only_the_unit_changes(
    environment: Environment, running: HostState, now: str, at_boot: str
) -> None:
    kernel = (*running.kernel, (LIMIT, KernelState(now, writable=True)))
    state = replace(running, kernel=kernel, boot=((LIMIT, at_boot, "/etc/sysctl.d/99-hardened.conf"),))
    plan = changes(environment.blueprints.fitting(environment.spec.hosts[0], state), state)
    unit, reload = plan.changes
    assert "PrivateUsers" not in unit.action.content
    assert "PrivateDevices=yes" in unit.action.content
    assert (reload.text, plan.restart_needed) == ("reload the units of systemd", ())
