"""What a host remembers of its addresses, and which changes of them are refused."""

from dataclasses import replace

from shardwright.platforms.hosts.state import preflight
from shardwright.platforms.hosts.state.moved_names import moved_names


def codes(environment, blueprint, state):
    return [error.code for error in preflight.refusals(environment.spec, environment.spec.hosts[0], blueprint, state)]


def test_a_running_server_keeps_its_announced_address(environment, blueprint, running, bare):
    behind_nat = replace(blueprint, announce="192.0.2.1")
    direct = replace(running, announces=(("h1:6379", "10.213.0.11"),))
    translated = replace(running, announces=(("h1:6379", "192.0.2.1"),), announce="192.0.2.1")
    assert codes(environment, behind_nat, direct) == ["address-changed"]
    assert codes(environment, blueprint, translated) == ["address-changed"]
    assert codes(environment, behind_nat, translated) == []
    assert codes(environment, behind_nat, replace(bare, announces=direct.announces)) == []


def test_an_edited_file_is_no_change_of_address(environment, blueprint, running):
    announcing = replace(running, announces=(("h1:6379", "192.0.2.1"),))
    assert codes(environment, blueprint, announcing) == []
    assert codes(environment, replace(blueprint, announce="192.0.2.1"), announcing) == [], "its guard was deleted"


def test_one_host_that_remembers_another_address_is_enough(environment):
    first, *others = environment.spec.hosts
    spec = replace(environment.spec, hosts=(replace(first, dns_names=(("one.test", "10.213.0.11"),)), *others))
    same, other = [("one.test", "10.213.0.11"), ("gone.test", "10.213.0.7")], ("one.test", "10.213.0.9")
    assert moved_names(spec, same) is None
    error = moved_names(spec, [*same, other, other])
    assert error.message == "one.test (host h1) resolves to 10.213.0.11, and was 10.213.0.9 at the last deploy"
