"""The files of a host that its owner has tuned or hardened. `test_tuned_host_lab.py` runs them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.app.environment import Environment
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.plan import changes
from shardwright.platforms.hosts.state.drift_rows import rows
from shardwright.platforms.hosts.state.model import HostState, KernelState, PathState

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


def with_kernel(state: HostState, path: str, value: str) -> HostState:
    return replace(state, kernel=tuple({**dict(state.kernel), path: KernelState(value, writable=True)}.items()))


@pytest.mark.parametrize("now", ["1", "2"])
def test_the_users_sysctl_value_holds_and_is_no_drift(blueprint: Blueprint, running: HostState, now: str) -> None:
    path, file = "/proc/sys/vm/overcommit_memory", "/etc/sysctl.d/99-postgresql.conf"
    state = replace(with_kernel(running, path, now), boot=((path, "2", file),))
    plan = changes(blueprint, state)
    assert plan.changes == ()
    assert rows(blueprint, state) == ()
    warning = dict(plan.warnings)["kernel-setting-kept"]
    assert warning.startswith(f"{file} sets vm.overcommit_memory to 2")
    assert (f"sysctl -p {file}" in warning) == (now == "1")


def test_huge_pages_that_are_off_stay_off(environment: Environment, running: HostState) -> None:
    state = with_kernel(running, "/sys/kernel/mm/transparent_hugepage/enabled", "never")
    (at_boot,) = changes(environment.blueprints.fitting(environment.spec.hosts[0], state), state).changes
    assert at_boot.action.content.endswith(" never\n")


def test_the_sysctl_file_of_older_releases_goes_without_a_restart(blueprint: Blueprint, running: HostState) -> None:
    old = "/etc/sysctl.d/60-shardwright-captured.conf"
    plan = changes(blueprint, replace(running, paths=(*running.paths, (old, PathState("file")))))
    assert [change.text for change in plan.changes] == [f"remove {old}"]
    assert plan.restart_needed == ()
