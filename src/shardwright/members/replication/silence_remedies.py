"""Advice for servers that gave no view, by the reason of their silence. Pure. Used by errors and findings."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from shardwright.errors import ObservationError
from shardwright.model.option_words import ENVIRONMENT, FIREWALL
from shardwright.model.process import seat_name
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.model.wording import count
from shardwright.server.error_replies import lacks_right, runs_function

CUT_OFF = frozenset({"timed-out", "unreachable"})
"""The reasons of silence behind a firewall that drops packets."""
START_SERVER = (
    f"shardwright deploy {ENVIRONMENT}  starts it, or says why it does not start; if all were stopped, "
    f"shardwright start {ENVIRONMENT}  keeps the same primaries"
)
_WAYS = {
    "unauthorised": "give the password that the servers have; to change it:  shardwright explain rotating  If it "
    "is lost:  shardwright explain incidents",
    "refused": START_SERVER,
    "timed-out": f"check that its host is up; {FIREWALL}. Otherwise the server hangs: read its log, and check its "
    "process (ps). State T means stopped: kill -CONT PID resumes it",
    "unreachable": f"check that its host is up; {FIREWALL}",
    "loading": "wait until it has loaded its data",
    "tls-refused": f"see the findings on certificates: shardwright verify {ENVIRONMENT}",
}


def remedy(silence: Silence | None) -> str:
    """How to bring this server back."""
    if silence and lacks_right(silence.detail):
        return f"run there: {_grant(silence.detail)}"
    if silence and silence.reason == "busy":
        return _end_script(silence)
    if silence and silence.reason == "clients-full":
        return too_many_clients(silence.seat, silence.port)
    if silence and silence.dropped:
        start = f"if it does not run,  shardwright deploy {ENVIRONMENT}  starts it"
        return f"{start}. Otherwise {too_many_clients(silence.seat, silence.port)}"
    return _WAYS.get(
        silence.reason if silence else "", f"see its log and its host; then: shardwright deploy {ENVIRONMENT}"
    )


def too_many_clients(seat: Seat, port: int) -> str:
    """What to do about a server at `maxclients`. No command helps, because none can be sent to it."""
    more = "If all are needed, then raise maxclients in cluster.yml, and deploy"
    if seat_name(seat) != seat.name:
        more = "No setting raises the limit of a Sentinel, so let each client process share one connection to it"
    return (
        f"it is at maxclients. On its host,  ss -Htn sport = :{port or 'PORT'}  lists the clients: stop the one that "
        f"holds the most connections. {more}"
    )


def _end_script(silence: Silence) -> str:
    """Only the reply to the kill shows whether the script has written."""
    kill = "FUNCTION KILL" if runs_function(silence.detail) else "SCRIPT KILL"
    return (
        f"it is running a script: wait, or kill it:  shardwright cli {ENVIRONMENT} {silence.seat} {kill}  "
        "UNKILLABLE means that the script has written data; "
        f"in that case, only  shardwright cli {ENVIRONMENT} {silence.seat} SHUTDOWN NOSAVE  and  shardwright "
        f"deploy {ENVIRONMENT}  help. That loses the writes that are neither on its disk nor on a replica"
    )


def remedies(silences: Iterable[Silence | None]) -> str:
    """How to bring these servers back. Repeats no advice."""
    return "; ".join(dict.fromkeys(map(remedy, silences)))


def refusal_hint(silences: Sequence[Silence | None], asked: int) -> str:
    """The hint of a run that stops for these silences. If none of the `asked` servers is reached, suspect a firewall."""
    reasons = {silence.reason if silence else "" for silence in silences}
    everyone = len(silences) == asked
    if everyone and reasons <= CUT_OFF:
        return f"check that the hosts are up; {FIREWALL}"
    advice = f"bring them back: {remedies(silences)}"
    return f"{advice}; {FIREWALL}" if everyone and reasons == {"refused"} else advice


def unreached(silences: Iterable[Silence | None]) -> list[str]:
    """The names of the servers that sent nothing at all."""
    return [silence.seat.name for silence in silences if silence and silence.reason in {*CUT_OFF, "refused"}]


def lacking_rights(silences: Mapping[Seat, Silence]) -> ObservationError | None:
    """The error if all these servers are silent because shardwright's user may not run a command; else None."""
    denied = {seat: silence.detail for seat, silence in sorted(silences.items()) if lacks_right(silence.detail)}
    if not denied or len(denied) < len(silences):
        return None
    first, words = next(iter(denied.items()))
    others = f" (and {count(len(denied) - 1, 'other server')})" if len(denied) > 1 else ""
    return ObservationError(
        "user-lacks-rights",
        f"{first}{others}: {words}",
        hint=f"run on each server: {_grant(words)}  If the user is listed under users in cluster.yml,  shardwright "
        f"deploy {ENVIRONMENT}  restores its rights, provided that another user may run ACL SETUSER",
    )


def _grant(refusal: str) -> str:
    """The command that gives the right that a server missed. Redis 7.0 does not name the user."""
    user, command = re.search(r"User (\S+) has no", refusal), re.search(r"run the '([^']+)' command", refusal)
    return f"ACL SETUSER {user[1] if user else 'NAME'} +{command[1] if command else 'COMMAND'}"
