"""Makes a spec for a running cluster that shardwright did not create, so that the first plan is empty. Pure.

A spec can't describe every cluster. Then the adoption is refused, with all reasons at once. It never approximates,
because the first apply would force the approximation on live data. Doubts that risk no data are findings, such as
settings that differ between nodes, or two members of a shard on one host.

`modes.cluster.control.observation.discover` asks the cluster, and `adopted_text` writes the spec as text.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address

from shardwright.app.environment import topology_of
from shardwright.engines import Version
from shardwright.errors import merged
from shardwright.members.settings.adopt_settings import AdoptedSettings, adopted_settings
from shardwright.model.loss import Loss
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.modes.cluster.adopt_refusals import members_of, refusals, spares_of
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import Observation
from shardwright.modes.cluster.placement import OWN_DEFAULTS
from shardwright.modes.cluster.plan.reshard import TOLERANCE
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.platforms.hosts.seats import endpoints_of
from shardwright.server.running_settings import ServerFacts
from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, HostSpec, Product, Security


@dataclass(frozen=True, slots=True)
class AdoptedSpec:
    """The spec; findings for the user, the most severe first; and what the spec can't express."""

    spec: ClusterSpec
    findings: tuple[Finding, ...]
    losses: tuple[Loss, ...] = ()


def adopted_spec(
    name: str,
    seen: Observation,
    *,
    password: Secret | None = None,
    unlike: Collection[Seat] = (),
    encrypted: bool = False,
) -> AdoptedSpec:
    """Return the spec that describes the cluster in `seen`.

    Args:
        name: name of the cluster and of its environment.
        seen: views of all members, with every setting in `running_settings.readable_settings`.
        password: the password that the members accepted.
        unlike: nodes that have another password for replication.
        encrypted: whether the nodes were reached with TLS. Their ports are the TLS ports then.

    Raises:
        PlanError: a spec can't describe this cluster; lists every reason.
    """
    state = merge_views(seen)
    found = [*refusals(state, encrypted=encrypted)]
    if found:
        raise merged(found, subject="preconditions of an adoption")
    # A takeover would not reach a spare, so the spec leaves them out.
    spares = spares_of(state)
    seen = Observation({seat: view for seat, view in seen.views.items() if seat not in spares}, {})
    state = merge_views(seen)
    teams = members_of(state)
    settings = adopted_settings(state.views, OWN_DEFAULTS)
    spec = _spec(name, state, teams, settings, password)
    notes = [
        *settings.findings,
        *_slots(spec, with_seats(spec, seen)),
        *_placement(spec, teams),
        *map(_spare_finding, spares),
        *access_findings(spec, unlike),
    ]
    return AdoptedSpec(spec, gravest_first(notes), settings.losses)


def gravest_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort findings by their severity."""
    order = list(Severity)[::-1]
    return tuple(sorted(findings, key=lambda finding: order.index(finding.severity)))


def _spec(
    name: str, state: ClusterState, teams: list[list[NodeState]], settings: AdoptedSettings, password: Secret | None
) -> ClusterSpec:
    nodes = list(state.nodes.values())
    hosts = _hosts(state)
    loopback = all(ip_address(h.address).is_loopback for h in hosts)
    return ClusterSpec(
        name=name,
        engine=adopted_engine([node.view for node in nodes]),
        shards=len(teams),
        replicas=len(teams[0]) - 1,
        hosts=hosts,
        bus_offset=nodes[0].view.myself.bus_port - nodes[0].view.port,
        settings=settings.settings,
        persistence=settings.persistence,
        security=Security(password, open=password is None and not loopback),
        spread=_spread(hosts, teams),
    )


def with_seats(spec: ClusterSpec, seen: Observation) -> ClusterState:
    """Return the state in `seen`, with servers named as in `spec`. In `seen`, they are named after their addresses."""
    named = {(at.host, at.port): seat for seat, at in endpoints_of(spec).items()}
    views = {named[view.address, view.port]: view for view in seen.views.values()}
    return merge_views(Observation({seat: replace(view, seat=seat) for seat, view in views.items()}, {}))


def _hosts(state: ClusterState) -> tuple[HostSpec, ...]:
    """Return one host per address, with the zone that its servers report (Valkey's `availability-zone`)."""
    ports: dict[str, list[int]] = defaultdict(list)
    zones: dict[str, str] = {}
    names: dict[str, str] = {}
    for node in state.nodes.values():
        ports[node.view.address].append(node.view.port)
        zones.setdefault(node.view.address, node.view.settings.get("availability-zone", ""))
        names.setdefault(node.view.address, node.view.myself.hostname)
    ordered = sorted(ports, key=lambda address: (ip_address(address).version, int(ip_address(address))))
    return tuple(
        HostSpec(
            f"h{n}",
            address,
            tuple(sorted(ports[address])),
            zone=zones[address],
            connect=address,
            hostname=names[address],
        )
        for n, address in enumerate(ordered, 1)
    )


def adopted_engine(views: Sequence[ServerFacts]) -> EngineChoice:
    """Allow all versions from the lowest series that runs to the highest one."""
    series = sorted({Version.parse(view.version).series for view in views})
    (low, minor), (high, last) = series[0], series[-1]
    return EngineChoice(Product(views[0].product), f">={low}.{minor},<{high}.{last + 1}")


def _spread(hosts: tuple[HostSpec, ...], teams: list[list[NodeState]]) -> Domain:
    """Return the widest failure domain in which no shard has two members now."""
    by_address = {host.address: host for host in hosts}
    if all(host.zone for host in hosts) and all(
        len({by_address[m.view.address].zone for m in team}) == len(team) for team in teams
    ):
        return Domain.ZONE
    apart = all(len({m.view.address for m in team}) == len(team) for team in teams)
    return Domain.HOST if apart else Domain.NONE


def _slots(spec: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    shares = {
        f"{shard.primary} ({state.nodes[shard.primary].view.at})": (
            sum(len(state.nodes[m].slots) for m in shard.members),
            shard.quota,
        )
        for shard in keep_observed_shards(topology_of(spec), state).shards
    }
    off = {where: pair for where, pair in shares.items() if abs(pair[0] - pair[1]) > pair[1] * TOLERANCE}
    if off:
        moved = sum(max(0, owned - quota) for owned, quota in shares.values())
        each = "; ".join(f"{where} owns {owned:,}, its share is {quota:,}" for where, (owned, quota) in off.items())
        yield Finding(
            "adopt-slots-uneven",
            Severity.WARNING,
            spec.name,
            f"cluster.yml gives every shard the same number of slots, but here {each}: the first apply moves {moved:,} "
            "slots",
            f"to see the cost first: shardwright plan {ENVIRONMENT} --servers-only; nothing changes until you run apply",
        )


def _placement(spec: ClusterSpec, teams: list[list[NodeState]]) -> Iterator[Finding]:
    together = [team for team in teams if len({m.view.address for m in team}) < len(team)]
    if together and len(spec.hosts) > 1:
        where = "; ".join(", ".join(str(m.seat) for m in team) for team in together[:6])
        yield Finding(
            "adopt-members-together",
            Severity.WARNING,
            spec.name,
            f"{len(together)} of {len(teams)} shards have several members on one host ({where}), so cluster.yml has "
            "spread: none",
            "if that host fails, all copies are lost: write  spread: host  and see what that moves: "
            f"shardwright plan {ENVIRONMENT} --servers-only",
        )


def _spare_finding(spare: Seat) -> Finding:
    return Finding(
        "unknown-member",
        Severity.WARNING,
        spare.name,
        f"{spare} is a member without slots, so cluster.yml leaves it out; it gets no new passwords or upgrades",
        "stop that server once your clients no longer use its address; the next deploy forgets it",
    )


def open_finding(spec: ClusterSpec) -> Finding:
    """The warning about servers that other machines reach without a password."""
    return Finding(
        "adopt-open",
        Severity.WARNING,
        spec.name,
        "the servers accept commands without a password from other machines, so cluster.yml has security: {open: true}",
        "give it a password, or make sure that a firewall admits only your clients",
    )


def access_findings(spec: ClusterSpec, unlike: Collection[Seat]) -> Iterator[Finding]:
    """Who can log in to the adopted servers, and who manages their hosts. For `unlike`, see `adopted_spec`."""
    if spec.security.open:
        yield open_finding(spec)
    if unlike:
        where = ", ".join(str(e) for e in sorted(unlike)[:6])
        yield Finding(
            "adopt-replication-password",
            Severity.WARNING,
            spec.name,
            f"{len(unlike)} nodes have another password for replication (masterauth) than the one given: {where}",
            "CONFIG SET masterauth to the cluster's password on these nodes, or a failover will cut them off",
        )
    if spec.replicas and not spec.persistence.uses_disk:
        yield Finding(
            "adopt-nothing-persisted",
            Severity.WARNING,
            spec.name,
            "the servers keep nothing on disk: a primary that restarts before a failover makes its replicas empty",
            "a deploy ends that risk: managed servers let a replica take over first",
        )
    yield Finding(
        "adopt-hosts-not-managed",
        Severity.INFO,
        spec.name,
        "shardwright does not manage the files and services of these servers yet, so no guard checks their data when "
        "they start",
        f"to hand the hosts over, one server at a time: shardwright deploy {ENVIRONMENT} --allow take-over",
    )
