"""Judges the TLS that servers offer, and plans to reload their certificates. Pure.

A server reads its certificate only at its start or on command. A new file alone changes nothing.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime

from shardwright.members.security.tls_phases import AUTH, OPTIONS, TRUSTED, Settings
from shardwright.model.certificates import Certificates
from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase, Until
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.security_steps import LoadCertificate
from shardwright.model.wording import count
from shardwright.server.certificates import (
    WARN_DAYS,
    Fault,
    first_expiry,
    has_both_usages,
    is_served,
    keeps,
    served_faults,
)
from shardwright.spec.model.tls import Tls

FAIL_DAYS = 7
LIMIT, LIMIT_PODS = 30.0, 150.0
"""Time limits in seconds for loading a certificate. A pod may see a changed Secret more than a minute late."""

BRING_CA = (
    "if shardwright made the CA, copy the directory tls from the machine that first deployed the cluster and put it "
    "beside cluster.yml; else name the CA of the servers in tls.ca"
)
LOAD = f"shardwright deploy {ENVIRONMENT}  makes the servers load it"
LOAD_CA = f"if the Secret of tls.secret has a new CA,  {LOAD}. It needs the right pods/exec for that"
_CA_NAME = re.compile(r"ca-[0-9a-f]{8}\.crt")

Served = Mapping[Seat, str]
"""The certificates that each server presents to new connections, its own first, as PEM."""


def outdated(wanted: Certificates, served: Served) -> tuple[Seat, ...]:
    """Servers that present neither their host's certificate with its intermediate ones, nor one that may stay."""
    seats = []
    for seat, pem in sorted(served.items()):
        if not is_served(wanted.leaf(seat).certificate, pem) and not keeps(wanted, wanted.holder(seat), pem):
            seats.append(seat)
    return tuple(seats)


def rejected(wanted: Certificates, served: Served, now: datetime) -> tuple[Seat, ...]:
    """Those of the `outdated` servers whose certificates other servers reject."""

    def is_rejected(pem: str) -> bool:
        days, _ = first_expiry(wanted.ca, pem, now)
        return days <= 0 or (wanted.mutual and not has_both_usages(pem))

    return tuple(seat for seat in outdated(wanted, served) if is_rejected(served[seat]))


def load_phases(seats: Sequence[Seat], limit: float) -> tuple[Phase, ...]:
    """Reload the certificate on one server first, then on the others."""
    parts = ("load the certificate on one server", seats[:1]), ("load the certificates", seats[1:])
    return tuple(Phase(name, tuple(map(LoadCertificate, part)), Until.SERVED, limit) for name, part in parts if part)


def findings(
    wanted: Certificates, served: Served, addresses: Mapping[Seat, str], now: datetime, ca_hint: str = BRING_CA
) -> Iterator[Finding]:
    """Check the certificates that servers present.

    Gives one finding for each bad certificate, or one that all are valid.

    Args:
        wanted: the certificates of `cluster.yml`.
        served: the certificate of each server that answered.
        addresses: the address that each server announces.
        now: the current time.
        ca_hint: what to do about a certificate of another CA.
    """
    stale, bad = {*outdated(wanted, served)}, False
    for pem, seats in _by_certificate(served):
        who = _who(seats)
        name = wanted.name(seats[0], addresses[seats[0]])
        faults = served_faults(wanted.ca, pem, name, now, mutual=wanted.mutual)
        found = [*_judged(faults, seats[0], who, ca_hint), *_expiring(wanted, pem, seats[0], who, now)]
        found += _stale(seats[0], who) if seats[0] in stale and not faults else ()
        bad = bad or bool(found)
        yield from found
    if served and not bad:
        left = min(first_expiry(wanted.ca, pem, now)[0] for pem in {*served.values()})
        text = (
            f"{count(len(served), 'server')} show the certificates of cluster.yml; the first expires in {left:.0f} days"
        )
        yield Finding("tls-served", Severity.OK, "tls", text)


def _by_certificate(served: Served) -> Iterable[tuple[str, list[Seat]]]:
    groups: dict[str, list[Seat]] = {}
    for seat, pem in sorted(served.items()):
        groups.setdefault(pem, []).append(seat)
    return groups.items()


def _judged(faults: Iterable[Fault], seat: Seat, who: str, ca_hint: str) -> Iterator[Finding]:
    for fault in faults:
        text = f"the certificate of {who}: {fault.found}; wanted: {fault.wanted}"
        hint = ca_hint if fault.code == "tls-wrong-ca" else fault.hint
        yield Finding(fault.code, Severity.ERROR, str(seat), text, hint)


def _expiring(wanted: Certificates, pem: str, seat: Seat, who: str, now: datetime) -> Iterator[Finding]:
    left, issuer = first_expiry(wanted.ca, pem, now)
    if 0 < left < WARN_DAYS:
        is_of_previous_ca = keeps(wanted, wanted.holder(seat), pem)  # any other would be due for renewal
        grave = Severity.ERROR if left < FAIL_DAYS else Severity.WARNING
        text = f"the certificate of {who} expires in {left:.0f} days"
        hint = f"if it is your own (tls.cert), renew it; then run  shardwright deploy {ENVIRONMENT}"
        if is_of_previous_ca:
            hint = "it is of the previous CA. Finish that change:  shardwright explain tls: Change the CA"
        if issuer:
            text = f"the certificate of {who} depends on {issuer}, which expires in {left:.0f} days"
            hint = f"renew it in tls.cert or tls.ca, or change the CA; then run  shardwright deploy {ENVIRONMENT}"
        yield Finding("tls-expires-soon", grave, str(seat), text, hint)


def _stale(seat: Seat, who: str) -> Iterator[Finding]:
    text = f"the certificate of {who}, or an intermediate one, is not the one that cluster.yml has for the host"
    yield Finding("tls-not-loaded", Severity.WARNING, str(seat), text, LOAD)


def other_cas(wanted: Certificates, running: Mapping[Seat, Settings]) -> tuple[Seat, ...]:
    """Servers that have loaded other CAs than those of `cluster.yml`. On hosts, the name of their file shows that."""
    names = {seat: settings.get(TRUSTED, "").rpartition("/")[2] for seat, settings in sorted(running.items())}
    return tuple(seat for seat, name in names.items() if _CA_NAME.fullmatch(name) and name != wanted.ca_name)


def ca_findings(seats: Sequence[Seat]) -> Iterator[Finding]:
    """One warning for all servers of `other_cas`."""
    if seats:
        text = f"the CAs that {_who(seats)} loaded differ from those in cluster.yml"
        yield Finding("tls-not-loaded", Severity.WARNING, str(seats[0]), text, LOAD)


def drift(certificates: Iterable[Seat], cas: Iterable[Seat]) -> Iterator[Drift]:
    """One row for each server that has loaded other certificates, or other CAs."""
    for name, seats in (("certificates", certificates), ("CAs", cas)):
        for seat in seats:
            wanted = "those of cluster.yml"
            yield Drift("tls-not-loaded", Truth.SERVER, seat.name, name, wanted, "others are loaded", Fix.DEPLOY, LOAD)


def _who(seats: Sequence[Seat]) -> str:
    return f"{seats[0]}" + (f" and {count(len(seats) - 1, 'more server')}" if len(seats) > 1 else "")


def required_settings(tls: Tls) -> Settings:
    """The settings that decide who can connect and how, with the values that `CONFIG GET` must return."""
    return {
        **OPTIONS,
        **({} if tls.plain else {"port": "0"}),
        **({"tls-auth-clients-user": "CN"} if tls.certificate_users else {}),
        "tls-expected-peer-name": tls.peer_name,
        "tls-replication": "yes",
        "tls-cluster": "yes",
        AUTH: tls.auth_clients.value,
    }


def setting_findings(required: Settings, running: Mapping[Seat, Settings]) -> Iterator[Finding]:
    """One error for each server with other values. `running` has what servers know of these, and `cluster-enabled`."""
    for seat, told in sorted(running.items()):
        runs = {**OPTIONS, **told}
        names = [name for name in required if name != "tls-cluster" or runs.get("cluster-enabled") == "yes"]
        if wrong := [f"{n} is {runs.get(n)!r}, wanted {required[n]!r}" for n in names if runs.get(n) != required[n]]:
            hint = f"shardwright deploy {ENVIRONMENT}  corrects it. If a pod stays as it is, delete it"
            yield Finding("tls-settings", Severity.ERROR, str(seat), "; ".join(wrong), hint)
