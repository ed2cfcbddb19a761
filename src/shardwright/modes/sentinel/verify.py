"""`verify`: compares the servers and Sentinels with `cluster.yml`. Pure.

It checks every single Sentinel: one with an outdated primary sends clients to the wrong server, even if all others are
right.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from shardwright.errors import about
from shardwright.members.replication.down_members import missing_names
from shardwright.members.replication.resync_loop import link_hint, loop_findings
from shardwright.members.replication.silence_remedies import remedy
from shardwright.members.replication.stranded_replicas import stranded_findings, upgrade_hint
from shardwright.members.replication.unsaved_copies import unsaved_findings
from shardwright.members.replication.zones import TWO_SITES, outside_findings, primary_zone
from shardwright.members.settings.capacity_findings import client_limits, full_memory
from shardwright.members.settings.running_servers import failing_disks, running
from shardwright.model.endpoint import host_port
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.report import Finding, MemberRow, Report, Severity, ShardRow
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.model.wording import count
from shardwright.modes.sentinel.domain_losses import domain_losses
from shardwright.modes.sentinel.forget_lost import strangers
from shardwright.modes.sentinel.standalone import standalone_findings
from shardwright.modes.sentinel.state import Address, ServerView, State, count_replicas, unreached
from shardwright.modes.sentinel.topology import ANNOUNCED_IP, ANNOUNCED_PORT, Topology
from shardwright.server.fork_memory import copied_by_save
from shardwright.server.limits import replicas_to_write

_GRAVEST_FIRST = (Severity.ERROR, Severity.WARNING, Severity.INFO, Severity.OK)
DEPLOY = f"shardwright deploy {ENVIRONMENT}"


def verify(topology: Topology, state: State, extra_findings: Iterable[Finding] = ()) -> Report:
    """The report on `state`. `extra_findings` are findings from elsewhere.

    The most severe findings come first, then the order of the checks decides.
    """
    found = [
        *_silent(state),
        *stranded_findings(state.stranded, state.servers),
        *(standalone_findings(topology, state) if topology.standalone else _with_sentinels(topology, state)),
        *running(topology, state.servers),
        *failing_disks(state.servers),
        *unsaved_findings(state.servers),
        *client_limits(topology, state.servers),
        *_primary(topology, state),
        *extra_findings,
    ]
    found.sort(key=lambda finding: _GRAVEST_FIRST.index(finding.severity))
    rows = (_row(topology, state),)
    return Report(
        topology.name,
        topology.product,
        tuple(found),
        rows,
        sentinels=len(state.sentinels),
        standalone=topology.standalone,
        missing=missing_names(topology.down, state.silences.values()),
    )


def _with_sentinels(topology: Topology, state: State) -> Iterator[Finding]:
    yield from _agreement(topology, state)
    yield from _quorum(topology, state)
    yield from _known(topology, state)
    yield from _roles(topology, state)
    yield from _survival(topology)
    yield from _sites(topology, state)
    yield from _one_replica(topology)
    yield from _greeting_bans(state)


def _greeting_bans(state: State) -> Iterator[Finding]:
    """Only a warning: Sentinels also greet each other directly, and through the other servers."""
    for seat, view in state.servers.items():
        for user, _ in view.banned:
            text = f"{seat} refuses the greetings of Sentinels (user {user}): a failover sets that for a while"
            hint = f"if that run has ended,  {DEPLOY}  undoes it"
            yield Finding("setting-temporary", Severity.WARNING, str(seat), text, hint)


def _silent(state: State) -> Iterator[Finding]:
    for seat, silence in state.silences.items():
        yield Finding("node-silent", Severity.ERROR, str(seat), about(seat, silence.detail), remedy(silence))


def _primary(topology: Topology, state: State) -> Iterator[Finding]:
    """The primary must have loaded its data, and have room for writes and for the copies of its replicas."""
    seat = state.primary
    if seat is None:
        return
    view = state.servers[seat]
    if view.loading:
        text = f"{seat} is loading its data, and refuses commands with LOADING"
        yield Finding("node-not-serving", Severity.ERROR, seat.name, text, "wait until it has loaded its data")
    if view.primary is None:
        yield from full_memory(seat, view)
    yield from loop_findings(topology.primary_name, seat, view, state.replicas_of(seat))


def _agreement(topology: Topology, state: State) -> Iterator[Finding]:
    """Every Sentinel must watch the same primary, consider it healthy, and not be in TILT mode."""
    name, watches = topology.primary_name, state.watches
    for seat, view in state.sentinels.items():
        if view.tilt:
            text = f"{seat} is in TILT mode and takes part in no failover: its clock has jumped"
            yield Finding(
                "sentinel-tilt", Severity.ERROR, str(seat), text, "check the host's clock and load; wait 30 s"
            )
        for other in sorted(view.names - {name}):
            text = f"{seat} monitors a primary named {other}, but cluster.yml calls it {name}"
            yield Finding("primary-renamed", Severity.ERROR, str(seat), text, f"send it: SENTINEL REMOVE {other}")
        if view.watch is None:
            yield Finding("sentinel-idle", Severity.ERROR, str(seat), f"{seat} does not watch {name}", f"run: {DEPLOY}")
        elif view.watch.doubts:
            text = f"{seat} reports {', '.join(view.watch.doubts)} for the primary {state.called(view.watch.primary)}"
            yield Finding(
                "primary-doubted",
                Severity.ERROR,
                str(seat),
                text,
                f"wait until the failover is over; if it persists: {DEPLOY}",
            )
    said = {(watch.primary, watch.epoch) for watch in watches.values()}
    if len(said) > 1:
        each = "; ".join(f"{s} names {state.called(w.primary)}, epoch {w.epoch}" for s, w in watches.items())
        hint = f"wait some seconds; if it persists, check the network between them, and run: {DEPLOY}"
        yield Finding("sentinels-disagree", Severity.ERROR, name, each, hint)
    elif said and watches.keys() >= {*topology.sentinels}:
        ((primary, epoch),) = said
        text = f"all {len(watches)} Sentinels name {state.called(primary)} as the primary {name}, epoch {epoch}"
        yield Finding("sentinels-agree", Severity.OK, name, text)


def _quorum(topology: Topology, state: State) -> Iterator[Finding]:
    watches = state.watches
    for seat, watch in watches.items():
        if watch.no_quorum:
            hint = f"a failover needs the other Sentinels. Bring their hosts back, and start them:  {DEPLOY_LINE}"
            yield Finding("sentinel-no-quorum", Severity.ERROR, str(seat), about(seat, watch.no_quorum), hint)
        for name, value in topology.options:
            if (found := watch.options.get(name, "nothing")) != value:
                text = f"{seat} has {name} {found}, wanted {value}"
                yield Finding("sentinel-option", Severity.ERROR, str(seat), text, f"run: {DEPLOY}")
    if len(watches) == len(topology.sentinels) and not any(watch.no_quorum for watch in watches.values()):
        text = f"each Sentinel reaches enough others for a failover: a quorum of {topology.quorum}, and a majority"
        yield Finding("sentinel-quorum", Severity.OK, topology.primary_name, text)


def _known(topology: Topology, state: State) -> Iterator[Finding]:
    """Every Sentinel must know all replicas and other Sentinels, and no others: dead ones count in votes."""
    others, replicas = len(topology.sentinels) - 1, len(topology.nodes) - 1
    counts = {seat: (len(watch.sentinels), count_replicas(watch, state)) for seat, watch in state.watches.items()}
    wrong = {seat: found for seat, found in counts.items() if found != (others, replicas)}
    for seat, (known_sentinels, known_replicas) in wrong.items():
        text = f"{seat} knows {known_sentinels} other Sentinels and {count(known_replicas, 'replica')}"
        hint = f"{DEPLOY}  makes the Sentinels forget members that are down; stop any extra ones first"
        yield Finding("sentinel-counts", Severity.ERROR, str(seat), f"{text}, wanted {others} and {replicas}", hint)
    for seat, watch in state.watches.items():
        if lost := unreached(watch, state):
            text = f"{seat} does not reach {', '.join(map(str, lost))}, so a failover may fail"
            yield Finding(
                "sentinel-cut-off", Severity.ERROR, str(seat), text, "check the firewalls between their hosts"
            )
    misplaced = [*wrong_addresses(state)]
    yield from misplaced
    if state.watches and not wrong and not misplaced:
        text = f"each Sentinel knows {others} other Sentinels and {count(replicas, 'replica')}"
        yield Finding("sentinels-known", Severity.OK, topology.primary_name, text)


def _roles(topology: Topology, state: State) -> Iterator[Finding]:
    """The server that the Sentinels name must be a primary, and all others must be its replicas."""
    named = state.primary
    if named is None:
        if len(state.named) == 1 and not state.silences:
            text = f"the Sentinels name {state.called(state.named[0])}, which is not a server in cluster.yml"
            yield Finding("role-differs", Severity.ERROR, topology.primary_name, text, f"run: {DEPLOY}")
        return
    at, lost = state.servers[named].at, False
    for seat, view in state.servers.items():
        wanted = None if seat == named else at
        if view.primary != wanted:
            lost = True
            role = f"a replica of {state.called(view.primary)}" if view.primary else "a primary"
            text = f"{seat} says that it is {role}; the Sentinels name {named} as the primary"
            yield Finding("role-differs", Severity.ERROR, str(seat), text, f"run: {DEPLOY}")
        elif not view.primary_link_up:
            lost = True
            text = f"{seat} has no link to its primary {named}, or has not finished its full sync"
            hint = link_hint(seat, state.servers[named], state.replicas_of(named))
            if seat in state.stranded:
                hint = upgrade_hint(state.stranded, state.servers[named])
            yield Finding("replica-link-down", Severity.ERROR, str(seat), text, hint)
    if not lost and len(state.servers) == len(topology.nodes):
        replicas = count(len(topology.nodes) - 1, "replica follows", "replicas follow")
        text = f"{named} says that it is the primary, and {replicas} it"
        yield Finding("roles-confirmed", Severity.OK, str(named), text)


def _survival(topology: Topology) -> Iterator[Finding]:
    for loss in domain_losses(topology):
        if loss.survived:
            yield Finding(f"{loss.level}-loss-survived", Severity.OK, topology.name, loss.message)
        else:
            yield Finding(f"{loss.level}-loss-fatal", Severity.INFO, topology.name, loss.message, loss.hint)


def _sites(topology: Topology, state: State) -> Iterator[Finding]:
    """With a primary zone: the primary should be there, and no zone should decide a failover alone."""
    zone = primary_zone(topology)
    if not zone:
        return
    if state.primary is not None:
        yield from outside_findings(zone, topology.primary_name, state.primary, topology.nodes)
    ((fullest, most),) = Counter(seat.zone for seat in topology.sentinels).most_common(1)
    if 2 * most > topology.voters:
        text = (
            f"{most} of {topology.voters} Sentinels are in zone {fullest}: no failover is possible without that "
            "zone, and if it is cut off, it elects a primary of its own"
        )
        hint = f"run a Sentinel at a third site, on a host with  instances: 0; see {TWO_SITES}"
        yield Finding("domain-shared", Severity.WARNING, fullest, text, hint)


def _one_replica(topology: Topology) -> Iterator[Finding]:
    settings = dict(topology.settings)
    if len(topology.nodes) == 2 and not replicas_to_write(settings):
        fate = "kept only in files aside" if settings.get("appendonly") == "yes" else "lost"
        text = (
            "the primary accepts writes without its only replica; if it is cut off and replaced, the writes of clients "
            f"that still reach it are {fate}"
        )
        hint = "add a second replica; or set min-replicas-to-write to 1, which stops writes while a server is down"
        yield Finding("writes-without-replica", Severity.INFO, topology.name, text, hint)


def _row(topology: Topology, state: State) -> ShardRow:
    primary = state.primary
    members = {
        seat: _member(seat, state.servers.get(seat), state, primary)
        for seat in dict.fromkeys((*topology.nodes, *state.servers))
    }
    replicas = tuple(row for seat, row in members.items() if seat != primary)
    return ShardRow(topology.primary_name, SlotSet(), members[primary] if primary else None, replicas)


def _member(seat: Seat, view: ServerView | None, state: State, primary: Seat | None) -> MemberRow:
    if view is None:
        return MemberRow(seat.name, "", seat.host, seat.zone, seat.rack, "silent", "", False, None, 0)
    lag = max(0, state.servers[primary].offset - view.offset) if primary and view.primary_link_up else None
    return MemberRow(
        node=seat.name,
        address=host_port(*view.at),
        host=seat.host,
        zone=seat.zone,
        rack=seat.rack,
        role="replica" if view.primary else "primary",
        version=view.version,
        link_up=view.primary_link_up,
        lag=lag,
        keys=view.keys,
        memory=view.memory,
        resident=view.load.resident,
        copied=copied_by_save(view, view.load),
    )


def wrong_addresses(state: State) -> Iterator[Finding]:
    """An error for each server or Sentinel that announces a wrong address, or that a Sentinel knows by one.

    The Sentinels then know the right number of members, but can't use this one in a failover.
    """
    for seat, server in state.staying.items():
        attached = server.primary in state.named and server.primary_link_up and not server.hidden
        if text := _announces(seat, server) or (attached and _mistaken(seat, server.at, state)):
            reconnect = "CLIENT KILL TYPE master"  # a replica announces its address when it connects
            announce = f"CONFIG SET {ANNOUNCED_IP} {server.at[0]} {ANNOUNCED_PORT} 0"
            yield _finding(seat, server.at, text, announce, reconnect)
    for seat, sentinel in state.sentinels.items():
        if seat in state.watches and not seat.leaving and (text := _mistaken(seat, sentinel.at, state)):
            announce = "SENTINEL CONFIG SET announce"
            yield _finding(seat, sentinel.at, text, f"{announce}-ip {sentinel.at[0]}", f"{announce}-port 0")


def _announces(seat: Seat, server: ServerView) -> str:
    """A primary counts, too: it announces that address as soon as it becomes a replica."""
    host, port = server.at
    said = server.settings.get(ANNOUNCED_IP) or host, int(server.settings.get(ANNOUNCED_PORT, 0)) or port
    return "" if said == server.at else f"{seat} announces {host_port(*said)}, wanted {host_port(host, port)}"


def _mistaken(seat: Seat, at: Address, state: State) -> str:
    """The first Sentinel that lacks this member, and knows an address of no member instead; empty if there is none."""
    if state.silences:  # the address of a silent member looks like a stranger's
        return ""
    for sentinel, watch in state.watches.items():
        known = {*watch.sentinels} if seat in state.sentinels else {*watch.replicas, watch.primary}
        if sentinel != seat and at not in known and (instead := known & strangers(state, watch) - state.departed):
            return f"{sentinel} does not know {seat} at {host_port(*at)}; it knows {host_port(*min(instead))} instead"
    return ""


def _finding(seat: Seat, at: Address, text: str, *commands: str) -> Finding:
    hint = f"run on {host_port(*at)}: {'  then: '.join(commands)}  then, from here: shardwright deploy {ENVIRONMENT}"
    return Finding("address-differs", Severity.ERROR, str(seat), text, hint)
