"""What is said of the certificates that servers show."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest

from shardwright.model.certificates import Certificates
from shardwright.model.report import Severity
from shardwright.model.seat import Seat
from shardwright.modes.security.served_certificates import findings, load_phases, outdated
from shardwright.server.certificates import current_time, new_ca, new_leaf

NOW = current_time()
CA = new_ca("cache", NOW)
ADDRESSES = {"h1": "10.0.0.1", "h2": "10.0.0.2"}
LEAVES = {host: new_leaf(CA, (address,), NOW) for host, address in ADDRESSES.items()}
WANTED = Certificates(CA.certificate, "tls/ca.crt", LEAVES, ("", ""))
SEATS = [Seat(f"{host}:{port}", host) for host in ADDRESSES for port in (6379, 6380)]
AT = {seat: ADDRESSES[seat.host] for seat in SEATS}
GOOD = {seat: LEAVES[seat.host].certificate for seat in SEATS}


@pytest.mark.parametrize(
    ("days", "expected"),
    [
        (0, [("tls-served", Severity.OK)]),
        (334, [("tls-served", Severity.OK)]),
        (336, [("tls-expires-soon", Severity.WARNING)] * 2),
        (359, [("tls-expires-soon", Severity.ERROR)] * 2),
        (366, [("tls-expired", Severity.ERROR)] * 2),
        (-1, [("tls-not-yet-valid", Severity.ERROR)] * 2),
    ],
)
def test_the_time_that_is_left_is_judged_once_for_each_certificate(
    days: int, expected: list[tuple[str, Severity]]
) -> None:
    found = findings(WANTED, GOOD, AT, NOW + timedelta(days=days))
    assert [(finding.code, finding.severity) for finding in found] == expected


def test_other_certificates_are_told_from_those_of_another_ca() -> None:
    renewed = new_leaf(CA, ("10.0.0.1",), NOW).certificate
    foreign = new_leaf(new_ca("cache", NOW), ("10.0.0.2",), NOW).certificate
    served = {**GOOD, SEATS[1]: renewed, SEATS[3]: foreign}
    assert outdated(WANTED, served) == (SEATS[1], SEATS[3])
    found = {finding.subject: finding for finding in findings(WANTED, served, AT, NOW)}
    assert {name: f.code for name, f in found.items()} == {"h1:6380": "tls-not-loaded", "h2:6380": "tls-wrong-ca"}
    assert "directory tls" in found["h2:6380"].hint


def test_a_new_ca_is_told_for_a_day() -> None:
    made = replace(WANTED, ca_key="tls/ca.key")
    found = [[f.code for f in findings(made, GOOD, AT, NOW + timedelta(days=days))] for days in (0.9, 1.1)]
    assert found == [["tls-new-ca", "tls-served"], ["tls-served"]]


def test_one_server_loads_its_certificate_before_the_others() -> None:
    assert [len(phase.steps) for phase in load_phases(SEATS, 30)] == [1, 3]
    assert load_phases([], 30) == ()
