"""Advice for servers that gave no view, by the reason of their silence. Pure. Used by errors and findings."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from shardwright.errors import ObservationError
from shardwright.model.option_words import ENVIRONMENT, FIREWALL
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.model.wording import count
from shardwright.server.error_replies import lacks_right

CUT_OFF = frozenset({"timed-out", "unreachable"})
"""The reasons of silence behind a firewall that drops packets."""
_WAYS = {
    "unauthorised": "give the password that the servers have; to change it:  shardwright explain rotating",
    "refused": f"shardwright deploy {ENVIRONMENT}  starts it, or says why it does not start; after a stop of all, "
    f"shardwright start {ENVIRONMENT}  keeps the primaries",
    "timed-out": f"check that its host is up; {FIREWALL}. Otherwise the server hangs: read its log, and see its "
    "process (ps). State T means stopped: kill -CONT PID continues it",
    "unreachable": f"check that its host is up; {FIREWALL}",
    "loading": "wait until it has loaded its data",
    "busy": "it runs a script: wait until it ends, or run SCRIPT KILL (FUNCTION KILL) there",
    "tls-refused": f"see the findings on certificates: shardwright verify {ENVIRONMENT}",
    "clients-full": "close unused clients (CLIENT LIST, CLIENT KILL) or raise maxclients",
}


def remedy(silence: Silence | None) -> str:
    """How to bring this server back."""
    if silence and lacks_right(silence.detail):
        return f"run there: {_grant(silence.detail)}"
    return _WAYS.get(
        silence.reason if silence else "", f"see its log and its host; then: shardwright deploy {ENVIRONMENT}"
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
