"""`maxmemory` as a share: what is accepted, and what each server gets."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster

from shardwright.app.environment import topology_of
from shardwright.errors import SpecError
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.converge import converge
from shardwright.spec.load import loads
from shardwright.spec.memory_room import host_memory

GIB = 1 << 30
HOSTS = """hosts:
  - {name: a, address: 10.0.0.1, instances: 2}
  - {name: b, address: 10.0.0.2, instances: 2}
  - {name: c, address: 10.0.0.3, instances: 2}"""
PODS = 'platform: kubernetes\nkubernetes: {image: "valkey/valkey:9.1", resources: {limits: {memory: 1000Mi}}}'


def load(where: str, value: str):
    text = f"name: c\nengine: valkey\nsecurity: {{open: true}}\nsettings: {{maxmemory: {value}}}\n{where}\n"
    spec, warnings = loads(text)
    return spec, [warning.code for warning in warnings if warning.path.startswith("settings")]


@pytest.mark.parametrize(
    ("where", "value", "warnings"),
    [
        (HOSTS, "65%", []),
        (HOSTS, "80%", ["memory-small"]),
        (HOSTS + "\npersistence: {aof: false, save: []}", "80%", []),
        (PODS, "62.5%", []),
        (PODS, "80%", ["memory-limit-low"]),
        (PODS, "1000mb", ["memory-limit-low"]),
        (PODS, "0", ["maxmemory-missing"]),
    ],
)
def test_no_room_for_a_fork_is_a_warning(where: str, value: str, warnings: list[str]) -> None:
    assert load(where, value)[1] == warnings


@pytest.mark.parametrize(
    ("where", "value", "code"),
    [
        *((HOSTS, value, "setting-value") for value in ("0%", "0.8%", "101%", "-5%", "nan%", "1gb%")),
        (PODS.replace("limits", "requests"), "50%", "setting-value"),
        (PODS, "1001mb", "memory-limit-low"),
    ],
)
def test_what_cannot_work_is_refused(where: str, value: str, code: str) -> None:
    with pytest.raises(SpecError) as refusal:
        load(where, value)
    assert [problem.code for problem in refusal.value.problems] == [code]


def test_a_pod_gets_its_share_of_the_limit() -> None:
    assert load(PODS, "80%")[0].setting("maxmemory", "") == str(800 << 20)


def test_a_limit_stays_if_a_new_kernel_takes_a_little_more_memory() -> None:
    assert host_memory("a", 16 * GIB - (20 << 20), 50, 2, [4 * GIB]).maxmemory == 4 * GIB


def test_a_limit_follows_an_edit_of_one_percent() -> None:
    assert host_memory("a", 100 * GIB, 99, 1, [100 * GIB]).maxmemory == 99 * GIB


def test_each_host_has_its_own_limit_and_an_unmeasured_one_is_left_alone() -> None:
    memories = (host_memory("a", 8 * GIB, 50, 2, ()), host_memory("b", 4 * GIB, 50, 2, ()))
    wanted = topology_of(replace(load(HOSTS, "50%")[0], memories=memories))
    cluster = FakeCluster.of(wanted)
    transport = cluster.transport()
    transport.ask(dict.fromkeys(wanted.nodes, (("CONFIG", "SET", "maxmemory", 3 * GIB),)), timeout=5)
    converge(wanted, RunContext(transport, cluster.clock, cluster.prober()))
    answers = transport.ask(dict.fromkeys(wanted.nodes, (("CONFIG", "GET", "maxmemory"),)), timeout=5)
    limits = {(seat.host, int(answer[0][1])) for seat, answer in answers.items()}
    assert limits == {("a", 2 * GIB), ("b", GIB), ("c", 3 * GIB)}
