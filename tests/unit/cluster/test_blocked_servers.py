"""A change of TLS is neither invented nor begun because one server takes no commands."""

from __future__ import annotations

import pytest

from shardwright.adapters.clock import RealClock
from shardwright.errors import ServersSilent
from shardwright.members.applied_phases import PhaseRecord
from shardwright.members.phase_frame import PhaseFrame
from shardwright.members.security.control.tls_change import TlsChange
from shardwright.model.endpoint import Endpoint
from shardwright.model.progress import no_progress
from shardwright.model.seat import Seat
from shardwright.model.wire import ReplyError, Silence
from shardwright.ports import no_lock

PRIMARY, REPLICA = Seat("a:7000", "a"), Seat("a:7001", "a")
PORTS = {PRIMARY: 7000, REPLICA: 7001}
BUSY = ReplyError("BUSY Valkey is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.")
FULL = Silence(PRIMARY, "clients-full", "ERR max number of clients reached", "127.0.0.1", 7000)
REPLIES = {
    "CONFIG": [b"port", b"7001", b"tls-port", b"0"],
    "INFO": b"role:slave\r\nmaster_port:7000\r\n",
}


class Pair:
    """A transport to a blocked primary and its replica."""

    def __init__(self, blocked):
        self.blocked, self.sent = blocked, []

    def ask(self, requests, *, timeout):
        self.sent += [command[:2] for batch in requests.values() for command in batch]
        return {seat: self.answer(seat, batch) for seat, batch in requests.items()}

    def answer(self, seat, batch):
        if seat == REPLICA:
            return [REPLIES[command[0]] for command in batch]
        return self.blocked if isinstance(self.blocked, Silence) else [self.blocked] * len(batch)

    def endpoint(self, seat):
        return Endpoint("127.0.0.1", PORTS[seat], PORTS[seat] + 10_000)


def change(pair: Pair, more: dict[str, str]) -> TlsChange:
    files = {seat: {"port": str(port), "cluster-enabled": "yes", **more} for seat, port in PORTS.items()}
    return TlsChange(pair, RealClock(), lambda: files, lambda: None, (lambda _: {}) if more else None)


@pytest.mark.parametrize("blocked", [BUSY, FULL])
def test_the_port_of_a_blocked_primary_is_no_old_port(blocked) -> None:
    assert change(Pair(blocked), {}).forecast(PORTS) == ()


@pytest.mark.parametrize(("blocked", "advice"), [(BUSY, "a:7000 FUNCTION KILL"), (FULL, "ss -Htn sport = :7000")])
def test_no_server_encrypts_its_links_while_another_can_not(blocked, advice: str) -> None:
    pair = Pair(blocked)
    with pytest.raises(ServersSilent) as raised:
        change(pair, {"tls-replication": "yes"}).apply(PORTS, PhaseFrame(no_lock, no_progress, PhaseRecord()))
    assert advice in raised.value.hint
    assert ("CONFIG", "SET") not in pair.sent
