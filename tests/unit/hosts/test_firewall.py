"""Decisions about the firewall of a host. What the rules do to packets is in `test_firewall_lab.py`."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.fake_cluster.shell import FakeShell
from tests.kit.projects import specs
from tests.unit.hosts.firewalls import LISTING, STRANGER, TAG, host_with

from shardwright.errors import ApplyError
from shardwright.model.placement import PlaceForecast
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.control.prove_firewall import prove_firewall
from shardwright.platforms.hosts.firewall import changes, refusals, table
from shardwright.platforms.hosts.firewall.firewalld import Firewalld, parse_zones
from shardwright.platforms.hosts.firewall.rules import Opening, Rules
from shardwright.platforms.hosts.firewall.state import FirewallState, Peer
from shardwright.platforms.hosts.firewall.ufw import Ufw, parse_rules
from shardwright.platforms.hosts.firewall.wanted import as_far_as_possible, needed_ports
from shardwright.platforms.hosts.state.parse import parse
from shardwright.report.placement_text import ports_text
from shardwright.spec.model import Ssh
from shardwright.spec.model.firewall import FirewallSpec

SPEC = replace(specs.lab(), firewall=FirewallSpec(clients=("192.0.2.0/24",)))
BLUEPRINT = specs.blueprint_of(SPEC)
HOST, RULES = SPEC.hosts[0], BLUEPRINT.firewall

RECORD = (
    '# rules 1 {"client_ports": [6379, 6380], "metrics_ports": [], "bus_ports": [16379], '
    '"members": ["10.0.0.2", "10.0.0.10"], "clients": ["192.0.2.0/24", "2001:db8::/32"], "metrics": []}'
)


def test_the_record_of_format_1_is_read() -> None:
    rules = Rules((6379, 6380), (), (16379,), ("10.0.0.2", "10.0.0.10"), ("192.0.2.0/24", "2001:db8::/32"))
    assert table.recorded_rules(RECORD) == rules
    assert table.recorded_rules(RECORD.replace('"metrics": []', '"metrics": [], "new": 1')) == rules


@pytest.mark.parametrize("damaged", ["", RECORD[:60], "# rules 1 []", RECORD.replace("10.0.0.2", "1; flush ruleset")])
def test_a_damaged_record_counts_as_none(damaged: str) -> None:
    assert table.recorded_rules(damaged) is None


@pytest.mark.parametrize(
    ("old", "new", "found"),
    [
        ("", "", ""),
        ("\t\tdrop\n", "", "lacks 'drop'"),
        ("10.0.0.2 ", "10.0.0.2, 10.0.0.3 ", "has 'ip saddr { 10.0.0.10, 10.0.0.2, 10.0.0.3 } return'"),
        ("a {\n", "a {\n\tflags dormant\n", "has 'flags dormant'"),
        ("\t\tdrop\n", "\t\tdrop\n\t\tdrop\n", "its rules are in other places"),
        (LISTING, "", "not loaded"),
    ],
)
def test_the_loaded_table_is_compared(old: str, new: str, found: str) -> None:
    listing = LISTING.replace(old, new).splitlines()
    assert table.difference("shardwright-a", table.recorded_rules(RECORD), listing) == found


@pytest.mark.parametrize(
    ("loaded", "peer", "advice"),
    [
        (None, Peer(STRANGER, 6379, True), "firewall.clients"),
        (None, Peer(STRANGER, 6379, False), ""),  # its server was removed
        (None, Peer("192.0.2.5", 16379, True), "firewall.members"),
        (replace(RULES, clients=(STRANGER,)), Peer(STRANGER, 6379, True), "firewall.clients"),
        (None, Peer("192.0.2.5", 6379, True), ""),
        (None, Peer("127.0.0.1", 6379, True), ""),
        (None, Peer(SPEC.hosts[1].address, 16379, True), ""),
        (RULES, Peer(STRANGER, 6379, True), ""),  # cut off earlier: its socket lingers
        (RULES.with_members([STRANGER]), Peer(STRANGER, 16379, True), ""),  # a former member stays for now
    ],
)
def test_a_connection_is_cut_only_with_consent(loaded: Rules | None, peer: Peer, advice: str) -> None:
    hazards = refusals.hazards(BLUEPRINT, host_with(loaded, peers=(peer,)))
    assert [hazard.message.split()[-1] for hazard in hazards] == ([advice] if advice else [])


def test_a_client_that_was_connected_a_moment_ago_counts_while_servers_run(blueprint, running) -> None:
    state = replace(running, firewall=FirewallState(has_nft=True, peers=(Peer(STRANGER, 6379, False),)))
    assert [hazard.code for hazard in refusals.hazards(replace(blueprint, firewall=RULES), state)] == [
        "locks-out-clients"
    ]


def test_an_ipv4_client_of_an_ipv6_socket_has_its_own_address() -> None:
    state = parse(["firewall-peer\t0000000000000000FFFF0000076433C6\t18EB\t01", "firewall-peer\tx\ty\t01"])
    assert state.firewall.peers == (Peer(STRANGER, 6379, True),)


@pytest.mark.parametrize(
    ("origin", "ssh", "jump", "refused"),
    [
        ("192.0.2.5", (), None, False),
        (STRANGER, (), None, True),
        ("", (STRANGER, HOST.address), None, False),  # transport: ssh
        (STRANGER, ("192.0.2.5", HOST.address), None, False),  # behind NAT
        (STRANGER, ("192.0.2.5", HOST.address), "gate", True),
        (STRANGER, ("192.0.2.5", "192.0.2.6"), None, True),  # ssh uses another network
    ],
)
def test_rules_that_cut_off_the_run_are_refused(origin: str, ssh: tuple, jump: str | None, refused: bool) -> None:
    errors = refusals.refusals(replace(HOST, ssh=Ssh(jump=jump)), BLUEPRINT, host_with(ssh=ssh), origin)
    assert [error.code for error in errors] == ["firewall-cuts-off-run"] * refused


def test_hosts_that_can_not_take_the_rules_are_refused() -> None:
    def codes(blueprint, **fields) -> list[str]:
        return [error.code for error in refusals.refusals(HOST, blueprint, host_with(**fields), "")]

    bundled = replace(BLUEPRINT, engine=specs.blueprint_of(specs.local()).engine)
    ipv6 = replace(BLUEPRINT, firewall=replace(RULES, clients=("2001:db8::/32",)))
    assert codes(BLUEPRINT, has_nft=False) == []
    assert codes(bundled, has_nft=False) == ["nft-missing"]
    assert codes(replace(BLUEPRINT, manager=specs.alpine().service_manager)) == ["firewall-needs-systemd"]
    assert codes(BLUEPRINT, failures=("nft list tables: Operation not permitted",)) == ["firewall-unreadable"]
    assert codes(ipv6, ufw=Ufw(active=True, ipv6=False)) == ["ufw-without-ipv6"]


def test_a_former_member_stays_until_the_end_and_while_it_is_connected() -> None:
    earlier = RULES.with_members([STRANGER])
    ufw = Ufw(active=True, rules=tuple((opening, TAG.encode().hex()) for opening in earlier.openings()))
    state = host_with(earlier, ufw=ufw)
    assert not any(STRANGER in text or "close ports" in text for text, _ in changes.opening_changes(BLUEPRINT, state))
    assert changes.connected_former_members(BLUEPRINT, state) == ()
    removal, closing, _ = (text for text, _ in changes.closing_changes(BLUEPRINT, state, ()))
    assert removal == f"remove 2 rules (ufw): 6379 from {STRANGER}, 16379 from {STRANGER}"
    assert "all but 6 members" in closing

    connected = host_with(earlier, ufw=ufw, peers=(Peer(STRANGER, 16379, True),))
    assert changes.connected_former_members(BLUEPRINT, connected) == (STRANGER,)
    assert not any("ufw" in text for text, _ in changes.closing_changes(BLUEPRINT, connected, [STRANGER]))


def test_former_ports_stay_while_servers_run_that_the_file_no_longer_names() -> None:
    state = host_with(replace(RULES, client_ports=(6379, 6380), bus_ports=(16379, 16380)))
    assert changes.former(BLUEPRINT, replace(state, adopted=(6379, 6380))) == ""
    assert changes.former(BLUEPRINT, replace(state, adopted=(6379,))) == "port 6380, 16380"


def test_firewalld_gets_rules_where_packets_arrive_but_not_in_block_lists() -> None:
    listing = {
        "public": "",
        "home": "",
        "work (active)": "  interfaces: eth1",
        "internal (active)": "  sources: 192.0.2.128/25",
        "dmz (active)": "  sources: 198.51.100.0/24 2001:db8::/32",
        "external (active)": "  sources: ipset:apps",
        "drop (active)": "  sources: 192.0.2.66",
    }
    rows = [("runtime", line) for pair in listing.items() for line in pair] + [("permanent", "work")]
    missing = Firewalld("public", parse_zones(rows)).missing([Opening("192.0.2.0/24", 6379, 6379)])
    zones = ("public", "work", "internal", "external")
    assert set(missing) == {("permanent", "work"), *(("runtime", zone) for zone in zones)}


def test_rules_of_others_in_ufw_are_neither_replaced_nor_deleted() -> None:
    lines = [
        "### tuple ### deny tcp 6379 0.0.0.0/0 any 192.0.2.1 in",
        f"### tuple ### allow tcp 6379 0.0.0.0/0 any 192.0.2.2 in comment={b'theirs'.hex()}",
        f"### tuple ### allow tcp 6379:6380 0.0.0.0/0 any 192.0.2.3 in comment={TAG.encode().hex()}",
        "### tuple ### allow tcp 6379 0.0.0.0/0 any 192.0.2.4 in_eth1",
    ]
    ufw = Ufw(active=True, rules=parse_rules(lines))
    wanted = [Opening(f"192.0.2.{n}", 6379, 6379) for n in (1, 2, 4)]
    assert ufw.missing(wanted) == wanted[2:]
    assert ufw.surplus(TAG, ()) == [Opening("192.0.2.3", 6379, 6380)]


def test_the_proof_fails_for_dropped_connections_only(environment) -> None:
    one, two, three = environment.spec.hosts[:3]
    lines = (f"closed\t{two.address}\t6379\tConnection refused", f"closed\t{two.address}\t16379\tNo route to host")
    shell = FakeShell({one.name: Output(True, (*lines, "end"), ()), three.name: Output(True, ("no-means",), ())})
    warned = []
    with pytest.raises(ApplyError) as caught:
        prove_firewall(shell, environment.blueprints, [one, two, three], [two], lambda host, _: warned.append(host))
    assert caught.value.message.endswith(f": {one.name} to {two.address}:16379 (No route to host)")
    assert warned == [three]


def test_without_the_field_the_plan_lists_the_ports() -> None:
    def listed(spec) -> str:
        return ports_text(PlaceForecast(h.name, ports=needed_ports(spec, specs.blueprint_of(spec))) for h in spec.hosts)

    rows = [" ".join(line.split()) for line in listed(specs.lab()).splitlines()[2:]]
    assert [(row.split()[0], row.partition("more ")[2]) for row in rows] == [
        ("6379", "clients, the cluster's hosts, this machine"),
        ("16379", "only the cluster's hosts"),
    ]
    assert listed(SPEC) == listed(specs.local()) == ""


# --- the default: only the cluster bus ---------------------------------------------------------------------------------

PLAIN = specs.blueprint_of(specs.lab())
BUS_RULES = PLAIN.firewall
OTHERS = [host.address for host in SPEC.hosts[1:]]


def links(*addresses: str) -> tuple[Peer, ...]:
    return tuple(Peer(address, 16379, True) for address in addresses)


def test_by_default_only_the_bus_is_closed() -> None:
    assert BUS_RULES.ports == (16379,)
    assert BUS_RULES.members == tuple(host.address for host in SPEC.hosts)
    assert "6379 " not in table.table_text(TAG, BUS_RULES).replace("16379", "")
    with_ufw = host_with(ufw=Ufw(active=True))
    assert not any("ufw" in text for text, _ in changes.opening_changes(PLAIN, with_ufw))


def test_which_specs_get_which_rules() -> None:
    trusted = replace(specs.lab().security, trusted_network=True)
    members = FirewallSpec(clients=None, members=(STRANGER,))
    assert specs.blueprint_of(specs.local()).firewall is None
    assert specs.blueprint_of(specs.local()).unfiltered == ""
    assert specs.blueprint_of(replace(specs.lab(), security=trusted)).firewall is None
    assert specs.blueprint_of(replace(SPEC, security=trusted)).firewall == RULES
    extended = specs.blueprint_of(replace(SPEC, security=trusted, firewall=members))
    assert extended.firewall == BUS_RULES.with_members([STRANGER])
    assert "systemd" in specs.blueprint_of(specs.alpine()).unfiltered


def test_a_host_that_can_not_filter_refuses_nothing_and_keeps_its_table() -> None:
    state = host_with(BUS_RULES, nft_refusal="nft list tables: Operation not permitted")
    blueprint = as_far_as_possible(PLAIN, state.firewall)
    assert "Operation not permitted" in blueprint.unfiltered
    assert list(refusals.refusals(HOST, blueprint, state, STRANGER)) == []
    assert changes.opening_changes(blueprint, state) == []
    assert [error.code for error in refusals.refusals(HOST, BLUEPRINT, state, "")] == ["firewall-unreadable"]


def test_only_the_default_rules_may_fail() -> None:
    state = host_with(has_nft=False)
    for blueprint, expected in ((PLAIN, True), (BLUEPRINT, False)):
        steps = [*changes.install_changes(blueprint, state), *changes.opening_changes(blueprint, state)]
        assert [changes.is_optional(blueprint, action) for _, action in steps] == [expected] * 5


def test_without_the_field_the_rules_in_ufw_go_before_the_record_of_them() -> None:
    ufw = Ufw(active=True, rules=tuple((opening, TAG.encode().hex()) for opening in RULES.openings()))
    removal, closing, *_ = (text for text, _ in changes.opening_changes(PLAIN, host_with(RULES, ufw=ufw)))
    assert removal.startswith("remove 13 rules (ufw)")
    assert closing == "close ports 16379 to all but 6 members (nftables)"


def test_a_former_bus_port_that_clients_now_use_is_not_closed() -> None:
    state = host_with(replace(BUS_RULES, bus_ports=(6379, 17000)))
    assert changes.rules_during_deploy(PLAIN, state).ports == (16379, 17000)


def test_only_a_first_table_admits_whoever_is_linked() -> None:
    peers = (*links(STRANGER, OTHERS[0], "127.0.0.1"), Peer("198.51.100.8", 16379, False))
    assert changes.rules_during_deploy(PLAIN, host_with(peers=peers)).learned == (STRANGER,)
    assert changes.rules_during_deploy(PLAIN, host_with(BUS_RULES, peers=peers)).learned == ()


@pytest.mark.parametrize(
    ("linked", "called", "former_members", "stays"),
    [
        ([*OTHERS, STRANGER], (), (), False),  # no member needs it
        ([*OTHERS, STRANGER], (STRANGER,), (), True),  # a node that the spec does not list
        (OTHERS, (STRANGER,), (), False),
        ([*OTHERS[1:], STRANGER], (), (), True),
        (OTHERS[1:], (), (), True),  # its link is down just now
        ([*OTHERS[1:], STRANGER], (), ("10.99.0.99",), True),
        (OTHERS[1:], (), ("10.99.0.99",), False),  # it may be the removed host's
    ],
)
def test_a_learned_address_stays_while_a_member_may_need_it(linked, called, former_members, stays: bool) -> None:
    earlier = BUS_RULES.with_learned([STRANGER]).with_members(former_members)
    state = host_with(earlier, peers=links(*linked), called=called)
    assert changes.rules_during_deploy(PLAIN, state).admits(STRANGER, 16379)
    assert changes.final_rules(PLAIN, state).admits(STRANGER, 16379) is stays


def test_the_record_of_the_default_rules_is_read() -> None:
    record = (
        '# rules 1 {"client_ports": [], "metrics_ports": [], "bus_ports": [16379], "members": ["10.0.0.2"], '
        '"clients": [], "metrics": [], "learned": ["10.0.1.2"]}'
    )
    assert table.recorded_rules(record) == Rules(bus_ports=(16379,), members=("10.0.0.2",), learned=("10.0.1.2",))
