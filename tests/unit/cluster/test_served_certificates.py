"""What is said of the certificates that servers show."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import pytest
from tests.kit.projects.certificates import Authority

from shardwright.members.security.served_certificates import findings, load_phases, outdated
from shardwright.model.certificates import Certificates, Leaf
from shardwright.model.report import Severity
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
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


@pytest.mark.parametrize("short", ["root", "between"])
def test_the_whole_chain_and_the_ca_are_dated_and_compared(tmp_path: Path, short: str) -> None:
    root = Authority(tmp_path, "root", days=2 if short == "root" else 3650)
    between = Authority(tmp_path, "between", root, days=2 if short == "between" else 3650)
    unused = Authority(tmp_path, "unused", days=1).cert.read_text()
    leaf = between.leaf("h1", ADDRESSES["h1"])[0].read_text()
    old_root, old_chain = root.cert.read_text(), leaf + between.cert.read_text()

    def found(served: str, days: int = 0, more_cas: str = "") -> dict[str, str]:
        hosts = {"h1": Leaf(leaf + between.cert.read_text(), Secret("unused"))}
        wanted = Certificates(more_cas + unused + root.cert.read_text(), "", hosts, ("", ""))
        then = current_time() + timedelta(days=days)
        return {finding.code: finding.message for finding in findings(wanted, {SEATS[0]: served}, AT, then)}

    assert f"depends on CN={short}, which expires in 2 days" in found(old_chain)["tls-expires-soon"]
    assert f"its issuer CN={short} is valid until" in found(old_chain, 3)["tls-expired"]
    assert "tls-wrong-ca" in found(leaf)
    root.renew()
    between.renew()
    assert found(old_chain).keys() == {"tls-not-loaded", *(["tls-expires-soon"] if short == "between" else [])}
    assert found(leaf + between.cert.read_text(), 3, old_root).keys() == {"tls-served"}


def test_the_ca_that_a_server_adds_to_a_lone_certificate_needs_no_reload() -> None:
    assert outdated(WANTED, {seat: pem + CA.certificate for seat, pem in GOOD.items()}) == ()


def test_one_server_loads_its_certificate_before_the_others() -> None:
    assert [len(phase.steps) for phase in load_phases(SEATS, 30)] == [1, 3]
    assert load_phases([], 30) == ()
