"""Old lists of members, and the trial of new rules. What they do to packets is in `test_bus_members_lab.py`."""

from __future__ import annotations

import base64
from dataclasses import replace

import pytest
from tests.kit.projects import specs
from tests.unit.hosts.firewalls import LISTING, STRANGER, TAG, host_with

from shardwright.errors import ApplyError, ObservationError
from shardwright.model.report import MemberRow, Report, ShardRow
from shardwright.model.script_output import Output
from shardwright.model.slots import SlotSet
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.prove_firewall import prove_firewall
from shardwright.platforms.hosts.control.try_rules import try_rules
from shardwright.platforms.hosts.firewall import changes, table, trial
from shardwright.platforms.hosts.firewall.member_lists import admitted_members, old_list_findings
from shardwright.platforms.hosts.firewall.state import Peer

SPEC = specs.lab()
BLUEPRINT = specs.blueprint_of(SPEC)
RULES = BLUEPRINT.firewall
BEFORE_GROWTH = replace(RULES, members=RULES.members[:-1])
HOSTS = SPEC.hosts[:3]
DROPPED = ("table inet t {", "set dropped4 {", "type ipv4_addr", "elements = { 10.9.0.2,", "10.9.0.1 }", "}", "}")


@pytest.mark.parametrize(
    ("edit", "sources"),
    [
        (("", ""), ("10.0.0.2", "10.0.0.10")),
        ((", 10.0.0.2", ",\n 10.0.0.2"), ("10.0.0.2", "10.0.0.10")),
        (("{ 10.0.0.10, 10.0.0.2 }", "10.0.0.0/24"), ("10.0.0.0/24",)),
        (("drop", "ip6 saddr fd00::1 accept\ndrop"), ("10.0.0.2", "10.0.0.10", "fd00::1")),
        (("drop", ""), None),
        (("drop", 'iifname "wg0" return\ndrop'), None),
        (("10.0.0.10", "10.0.0.3-10.0.0.9"), None),
    ],
)
def test_the_list_is_read_from_the_kernel_or_unknown(edit, sources) -> None:
    assert admitted_members(LISTING.replace(*edit).splitlines()) == sources


def test_our_own_tables_are_read_back() -> None:
    rules = RULES.with_learned([STRANGER])
    assert admitted_members(table.table_text(TAG, rules).splitlines()) == rules.member_sources
    assert admitted_members(()) is None


def test_only_members_that_answer_must_be_in_a_list() -> None:
    def row(host: str, address: str) -> MemberRow:
        return MemberRow(f"{host}:6379", address, host, "", "", "replica", "", True, 0, 0)

    replicas = (row("b", "10.0.0.2:6379"), row("c", "[fd00::3]:6379"), row("down", ""))
    report = Report("trial", "redis", (), (ShardRow("shard-1", SlotSet(), row("a", "10.0.0.1:6379"), replicas),))
    lists = {"a": ("10.0.0.2", "fd00::/64"), "b": ("10.0.0.1",), "spare": ()}
    (finding,) = old_list_findings(report, lists)
    assert finding.subject == "b"
    assert "does not admit c (fd00::3)," in finding.message


def test_new_members_are_added_first_and_nothing_is_taken_away() -> None:
    earlier = BEFORE_GROWTH.with_members([STRANGER])
    ((_, action),) = changes.admitting_changes(BLUEPRINT, host_with(earlier))
    loaded = admitted_members(base64.b64decode(action.words[2]).decode().splitlines())
    assert set(loaded) == {*RULES.members, STRANGER}
    assert changes.admitting_changes(BLUEPRINT, host_with(RULES)) == []
    assert changes.admitting_changes(BLUEPRINT, host_with(None)) == [], "a first table needs its trial"


@pytest.mark.parametrize(
    ("loaded", "is_tried"),
    [(None, True), (RULES, False), (BEFORE_GROWTH, False), (RULES.with_members([STRANGER]), True)],
)
def test_only_rules_that_take_something_away_are_tried(loaded, is_tried) -> None:
    assert trial.rules_to_try(BLUEPRINT, host_with(loaded)) == (RULES if is_tried else None)


def test_a_connected_former_member_is_on_trial_only_if_the_run_may_lock_it_out() -> None:
    state = host_with(RULES.with_members([STRANGER]), peers=(Peer(STRANGER, RULES.bus_ports[0], True),))
    assert trial.rules_to_try(BLUEPRINT, state) is None
    assert trial.rules_to_try(BLUEPRINT, state, ["locks-out-clients"]) == RULES


class Network:
    """A `Shell`. Links in `broken` never work, those in `cut` not during the target's trial."""

    def __init__(self, broken=(), cut=(), lost: str = "", strangers: bool = False) -> None:
        self.broken, self.cut, self.lost, self.strangers = broken, cut, lost, strangers
        self.on_trial: set[str] = set()

    def change(self, host, script: str, *, seconds: float) -> Output:
        if "nft -f" in script:
            self.on_trial.add(host.name)
            return Output(True, (), ())
        self.on_trial.discard(host.name)
        has_dropped = self.strangers or any(target == host.name for _, target in self.cut)
        return Output(True, DROPPED if has_dropped else (), ())

    def read(self, host, script: str, *, seconds: float) -> Output:
        if host.name == self.lost:
            raise ObservationError("connection-lost", "the connection broke", hint="run again")
        lines = []
        for target in HOSTS:
            link = (host.name, target.name)
            if link in self.broken or (link in self.cut and target.name in self.on_trial):
                lines.append(f"closed\t{target.address}\t{RULES.bus_ports[0]}\tno answer within 8 s")
        return Output(True, (*lines, "end"), ())


def tried(network: Network) -> list[tuple]:
    members = [HostInspection(host, host_with(), BLUEPRINT) for host in HOSTS]
    broken = try_rules(network, members, [(host, RULES) for host in members])
    return [(links.sources, links.host.spec.name, links.dropped) for links in broken]


A, B, C = (host.name for host in HOSTS)


@pytest.mark.parametrize(
    ("network", "found"),
    [
        (Network(), []),
        (Network(cut=[(A, B)]), [((A,), B, ("10.9.0.1", "10.9.0.2"))]),
        (Network(broken=[(A, B)]), []),
        (Network(broken=[(A, B)], strangers=True), []),
        (Network(broken=[(C, B)], cut=[(A, B)]), [((A,), B, ("10.9.0.1", "10.9.0.2"))]),
    ],
)
def test_a_link_counts_only_if_the_trial_broke_it(network: Network, found) -> None:
    assert tried(network) == found
    assert network.on_trial == set()


def test_the_trial_ends_if_a_host_is_lost() -> None:
    network = Network(lost=C)
    with pytest.raises(ObservationError):
        tried(network)
    assert network.on_trial == set()


def test_a_broken_link_between_members_ends_no_deploy(environment) -> None:
    class Blocking:
        def read(self, host, script: str, *, seconds: float) -> Output:
            return Output(True, (f"closed\t{target.address}\t16379\tNo route to host", "end"), ())

    source, target = environment.spec.hosts[:2]
    prove_firewall(Blocking(), environment.blueprints, [source], [target], print, lambda: (source.name, target.name))
    with pytest.raises(ApplyError, match="can't connect"):
        prove_firewall(Blocking(), environment.blueprints, [source], [target], print, lambda: (target.name,))
