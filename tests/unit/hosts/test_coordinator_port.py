"""The coordinator of valkey-search has no password, so only members may reach it: on hosts and in pods."""

from dataclasses import replace

import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC as PODS
from tests.kit.pods.pod_specs import pods
from tests.kit.projects import specs

from shardwright.errors import SpecError
from shardwright.model.server_modules import Module
from shardwright.spec.load import loads
from shardwright.spec.model.firewall import FirewallSpec

CLIENT = "192.0.2.5"
MODULES = "modules: [{name: search, path: /opt/libsearch.so, arguments: [--use-coordinator]}]\n"


@pytest.mark.parametrize("firewall", [None, FirewallSpec(clients=(CLIENT,))])
@pytest.mark.parametrize(
    ("arguments", "setting", "is_filtered"),
    [
        ("--use-coordinator", "", True),
        ("--use-coordinator --reader-threads 4", "", True),
        ("", "yes", True),
        ("--reader-threads 4", "no", False),
    ],
)
def test_hosts_admit_only_members(firewall, arguments, setting, is_filtered):
    settings = (("search.use-coordinator", setting),) if setting else ()
    module = Module("/opt/libsearch.so", "search", tuple(arguments.split()), settings)
    spec = replace(specs.lab(), firewall=firewall, modules=(module,))
    rules = specs.blueprint_of(spec).firewall
    assert rules.admits(CLIENT, 26673) != is_filtered
    assert rules.admits(spec.hosts[1].address, 26673)
    if is_filtered:
        assert rules.destinations == (), "it listens on all addresses"


def test_a_port_that_leaves_no_room_for_it_is_refused():
    hosts = 'hosts: [{name: h, address: 127.0.0.1, connect: "@local", ports: [45242]}]\n'
    with pytest.raises(SpecError) as refused:
        loads(f"name: cache\nmode: standalone\nengine: valkey\n{hosts}{MODULES}", passwords=False)
    assert [problem.code for problem in refused.value.problems] == ["port-out-of-range"]


def test_pods_admit_and_reach_only_members():
    text = PODS.replace("kubernetes:\n", "kubernetes:\n  networkPolicy: {egress: []}\n") + MODULES
    ingress, egress = (yaml.safe_load(one.text)["spec"] for one in pods(text) if one.kind == "NetworkPolicy")

    def peers(rules, field, port):
        return [rule.get(field) for rule in rules if {"port": port, "protocol": "TCP"} in rule["ports"]]

    (members,) = peers(ingress["ingress"], "from", "bus")
    assert peers(ingress["ingress"], "from", 26673) == [members]
    assert peers(egress["egress"], "to", 26673) == [members]
