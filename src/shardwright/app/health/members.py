"""The use case behind the fact `Cluster`: members, roles and health of a cluster, as one of its hosts can see them.

It needs no spec and no password: a script on the host asks the servers with the login that they use among themselves.
So the result says what runs, not whether that is what `cluster.yml` wants. `verify` says that.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import dropwhile
from typing import Literal, TypedDict

from shardwright.model.slots import SLOT_COUNT
from shardwright.model.wire import Reply, ReplyError
from shardwright.modes.cluster.observation import Health, PeerView, Role
from shardwright.modes.cluster.parsing import parse_nodes
from shardwright.modes.sentinel.parsing import parse_watch
from shardwright.modes.sentinel.state import Watch
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.server.replies import Unreadable, parse_info, printable, text_of

State = Literal["healthy", "degraded", "down", "absent", "unknown"]
Answers = dict[tuple[str, int], list[str]]
"""The lines that each address and port has answered."""


class Member(TypedDict):
    """One server or Sentinel. docs/hosts/pyinfra.md describes the fields."""

    address: str
    port: int
    endpoint: str
    role: Literal["primary", "replica", "sentinel"]
    up: bool
    primary: str | None
    slots: list[list[int]]


class Members(TypedDict):
    """A cluster, in JSON's types. docs/hosts/pyinfra.md describes the fields."""

    state: State
    reason: str
    mode: str | None
    tls: bool | None
    primary_name: str | None
    members: list[Member]
    sentinels: list[Member]


def members_script(name: str, prefix: str, seconds: int) -> str:
    """The shell script whose output `parse_members` reads.

    Args:
        name: the cluster's name.
        prefix: its `paths.prefix`; empty to look for it.
        seconds: no server is asked after this time.

    Raises:
        ValueError: an argument is invalid.
    """
    if not re.fullmatch(r"[a-z0-9][a-z0-9-]{0,62}", name):
        raise ValueError(f"cluster={name!r}: wanted the name in cluster.yml, such as 'cache'")
    if prefix and not prefix.startswith("/"):
        raise ValueError(f"prefix={prefix!r}: wanted an absolute path, such as '/opt/shardwright'")
    if not isinstance(seconds, int) or seconds < 1:
        raise ValueError(f"timeout={seconds!r}: wanted whole seconds, at least 1")
    values = f"name={name} prefix={shlex.quote(prefix)} seconds={seconds:d}\n"
    script = script_text("other_users.sh") + values + script_text("members.sh")
    return f'SELF={shlex.quote(script)}\neval "$SELF"\n'


def no_members(state: State, reason: str) -> Members:
    """The result without any member."""
    return Members(state=state, reason=reason, mode=None, tls=None, primary_name=None, members=[], sentinels=[])


def parse_members(output: Sequence[str]) -> Members:
    """The result for the output of `members_script`. Never raises."""
    fields: dict[str, str] = {}
    answers: Answers = {}
    lines: list[str] = []
    for line in output:
        word, _, text = line.partition(" ")
        if word == ">":
            lines.append(text)
        elif word == "asked" and (place := re.fullmatch(r"(.*):([0-9]{1,5})", text)):
            lines = answers[place[1], int(place[2])] = []
        else:
            fields[word] = printable(text, 1_000)
    if "absent" in fields:
        return no_members("absent", fields["absent"])
    if "unknown" in fields or "mode" not in fields:
        return no_members("unknown", fields.get("unknown", "the host gave no report"))
    mode, _, primary_name = fields["mode"].partition(" ")
    result = {"sentinel": _of_sentinels, "standalone": _of_server}.get(mode, _of_nodes)(answers)
    result.update({"mode": mode, "tls": fields.get("tls") == "yes", "primary_name": primary_name or None})
    return result


def _of_nodes(answers: Answers) -> Members:
    """The view of a node that serves clients; without one, that of the node that knows the most others."""
    views = []
    for (address, _), lines in answers.items():
        try:
            info, nodes = _replies(lines, 2)
            myself, peers = parse_nodes(text_of(nodes))
            serves = parse_info(info).get("cluster_state") == "ok"
        except Unreadable, IndexError:
            continue
        views.append((serves, _node_members(address, myself, peers)))
    if not views:
        return _unanswered(answers, "server")
    serves, members = max(views, key=lambda view: (view[0], len(view[1])))
    served = sum(last - first + 1 for member in members if member["up"] for first, last in member["slots"])
    if served < SLOT_COUNT:
        return _judged(members, [], outage=f"{served:,} of {SLOT_COUNT:,} slots have a primary that is up")
    return _judged(members, [], outage="" if serves else "the servers report cluster_state:fail")


def _node_members(asked: str, myself: PeerView, peers: Sequence[PeerView]) -> list[Member]:
    nodes = [myself, *(peer for peer in peers if not peer.handshake)]
    places = {node.id: (node.address, node.port) for node in nodes}
    places[myself.id] = (myself.address or asked, myself.port)
    in_shards = {node.primary_id or node.id for node in nodes if node.primary_id or node.slots}
    members = []
    for node in nodes:
        up = node is myself or (node.health is Health.OK and node.linked)
        if up and in_shards and node.role is Role.PRIMARY and node.id not in in_shards:
            continue  # a spare, which only redirects clients
        primary = places.get(node.primary_id) if node.primary_id else None
        member = _member(places[node.id], "primary" if node.role is Role.PRIMARY else "replica", up, primary)
        member["slots"] = [[part.first, part.last] for part in node.slots.ranges()]
        members.append(member)
    return members


def _of_server(answers: Answers) -> Members:
    """The view of a standalone server."""
    for place, lines in answers.items():
        try:
            primary = parse_info(_replies(lines, 1)[0]).get("role") == "master"
        except Unreadable:
            continue
        member = _member(place, "primary" if primary else "replica", True)
        return _judged([member], [], outage="" if primary else f"{member['endpoint']} is a replica")
    return _unanswered(answers, "server")


def _of_sentinels(answers: Answers) -> Members:
    """The view of the Sentinel that has seen the latest failover."""
    watches: dict[tuple[str, int], Watch] = {}
    for place, lines in answers.items():
        try:
            watches[place] = parse_watch(*_replies(lines, 4))
        except Unreadable:
            continue
    if not watches:
        return _unanswered(answers, "Sentinel")
    watch = max(watches.values(), key=lambda one: (one.epoch, not one.no_quorum))
    primary_up = not {"s_down", "o_down", "disconnected"} & {*watch.doubts}
    members = [_member(watch.primary, "primary", primary_up)]
    members += [_member(place, "replica", not known.lost, watch.primary) for place, known in watch.replicas.items()]
    # Those that there was no time to ask are judged by what the others say.
    alive = {place: not known.lost for place, known in watch.sentinels.items()}
    alive |= {place: place in watches for place in answers}
    sentinels = [_member(place, "sentinel", up) for place, up in alive.items()]
    outage = "" if primary_up else f"the primary {members[0]['endpoint']} is down"
    return _judged(members, sentinels, outage=outage, trouble=watch.no_quorum)


def _member(
    place: tuple[str, int],
    role: Literal["primary", "replica", "sentinel"],
    up: bool,
    primary: tuple[str, int] | None = None,
) -> Member:
    return Member(
        address=place[0],
        port=place[1],
        endpoint=_endpoint(place),
        role=role,
        up=up,
        primary=_endpoint(primary) if primary else None,
        slots=[],
    )


def _endpoint(place: tuple[str, int]) -> str:
    address, port = place
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def _judged(members: list[Member], sentinels: list[Member], *, outage: str, trouble: str = "") -> Members:
    """The result for these members. They are sorted, so that a template made from them changes only if they do."""
    members, sentinels = (sorted(group, key=lambda m: (m["address"], m["port"])) for group in (members, sentinels))
    if lost := [member["endpoint"] for member in (*members, *sentinels) if not member["up"]]:
        trouble = "down: " + ", ".join(lost)
    result = no_members("down" if outage else "degraded" if trouble else "healthy", outage or trouble)
    result.update({"members": members, "sentinels": sentinels})
    return result


def _unanswered(answers: Answers, kind: str) -> Members:
    """No answer could be used. If a server rejected the login, the cluster may well be healthy."""
    errors = [(place, line[1:]) for place, lines in answers.items() for line in lines if line.startswith("-")]
    errors = [(place, error) for place, error in errors if "Protocol error" not in error]  # our last request
    for place, error in errors:
        if error.startswith(("WRONGPASS", "NOAUTH", "NOPERM")):
            return no_members("unknown", f"{_endpoint(place)} rejects this host's login: {printable(error)}")
    reason = f"no {kind} gave its view; asked " + ", ".join(map(_endpoint, answers))
    return no_members(
        "down", f"{reason}; {_endpoint(errors[0][0])} says {printable(errors[0][1])}" if errors else reason
    )


def _replies(lines: Sequence[str], count: int) -> list[Reply]:
    """The first `count` replies after that to AUTH, from RESP whose lines have lost their carriage returns.

    Raises:
        Unreadable: the answer is cut short, or is no RESP.
    """
    rest = dropwhile(lambda line: not line.startswith(("$", "*", "-")), lines)  # openssl's remarks, and AUTH's +OK
    try:
        return [_reply(rest) for _ in range(count)]
    except (StopIteration, ValueError) as error:
        raise Unreadable("an incomplete answer") from error


def _reply(lines: Iterator[str]) -> Reply:
    line = next(lines)
    kind, text = line[:1], line[1:]
    if kind == "+":
        return text.encode()
    if kind == "-":
        return ReplyError(text)
    if kind == "*":
        return [_reply(lines) for _ in range(int(text))]
    if kind != "$":
        raise ValueError(kind)
    # The length counts the carriage returns, so it can't be used. Text of several lines ends with an empty one.
    first = next(lines)
    if len(first.encode()) == int(text):
        return first.encode()
    rows = [first]
    while row := next(lines):
        rows.append(row)
    return "\n".join(rows).encode()
