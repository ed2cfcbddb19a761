"""Which spec, passwords and hosts a play gives."""

from __future__ import annotations

import pytest
from tests.unit.ansible.conftest import PASSWORD, SmallPlay

from shardwright.errors import PlanError
from shardwright.frontends.ansible import specs
from shardwright.frontends.ansible.members import PlayCluster, is_left_out

SPEC = {
    "name": "cache",
    "engine": "valkey",
    "replicas": 0,
    "spread": "none",
    "hosts": [{"name": f"c{n}", "address": f"192.0.2.{n}"} for n in (1, 2, 3)],
    "security": {"password": {"env": "CACHE_PASSWORD"}},
}


def cluster_of(variables, spec=SPEC, **more) -> PlayCluster:
    play = SmallPlay(variables, environment={"CACHE_PASSWORD": PASSWORD}, **more)
    return PlayCluster(play, specs.load(spec, play))


def test_passwords_in_a_variable_spec_are_not_in_its_text() -> None:
    users = {name: {"role": "app", "password": f"{name}-{PASSWORD}"} for name in ("a-b", "a_b")}
    loaded = specs.load(SPEC | {"security": {"password": PASSWORD}, "users": users}, SmallPlay({"c1": {}}))
    assert loaded.spec.security.password.reveal() == PASSWORD
    assert {user.name: user.password.reveal() for user in loaded.spec.security.users} == {
        name: user["password"] for name, user in users.items()
    }
    assert PASSWORD not in loaded.text


def test_hosts_match_by_variable_then_name_then_address_and_others_are_left_out() -> None:
    variables = {"web": {}, "c1": {}, "one": {"shardwright_host": "c1"}, "c2": {}, "x": {"ansible_host": "192.0.2.3"}}
    cluster = cluster_of(variables, hosts=["web", "c1", "one", "x"])
    assert [cluster.name_of(host) for host in cluster.environment.spec.hosts] == ["one", "c2", "x"]
    assert [host.name for host in cluster.in_play()] == ["c1", "c3"]
    assert (cluster.leader(), cluster.own_host(None)) == ("one", None)


def test_a_group_of_the_running_inventory_gives_the_hosts() -> None:
    members = {f"C_{n}": {"groups": ["cache"], "ansible_host": f"192.0.2.{n}"} for n in (1, 2, 3)}
    cluster = cluster_of({"web": {}, **members}, SPEC | {"hosts": {"group": "cache"}})
    assert [cluster.name_of(host) for host in cluster.in_play()] == list(members)


def test_an_inventory_without_any_host_of_the_spec_is_no_green_play() -> None:
    with pytest.raises(PlanError, match="host-unknown"):
        cluster_of({"web": {}}).in_play()


@pytest.mark.parametrize("hosts", [SPEC["hosts"], {"group": "cache"}])
def test_a_cluster_is_left_out_without_its_password_only_if_the_inventory_has_it(hosts) -> None:
    spec = SPEC | {"hosts": hosts}
    variables = {"web": {}, "x": {"groups": ["cache"], "ansible_host": "192.0.2.3"}, "other": {}}
    assert is_left_out(SmallPlay(variables, hosts=["web"]), spec)
    assert not is_left_out(SmallPlay(variables, hosts=["web", "x"]), spec)
    assert not is_left_out(SmallPlay({"web": {}, "other": {}}, hosts=["web"]), spec)


def test_two_specs_in_one_play_are_refused() -> None:
    assert specs.only_one({"a": "cluster.yml", "b": "./cluster.yml"}) == "cluster.yml"
    with pytest.raises(PlanError, match="a and b have different specs"):
        specs.only_one({"a": "cluster.yml", "b": "other.yml"})
