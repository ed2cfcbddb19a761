"""`try_guards`: checks that the guard of each host can connect to servers with TLS.

The guard uses another TLS client than shardwright and the servers do, and needs it only after a crash or before a stop.
Each host tries its own servers, and one of the next host. So every certificate is tried on both ends of a connection,
and the work grows with the number of servers, not with its square.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Sequence

from shardwright.errors import ObservationError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.ports import Addresses, Shell
from shardwright.spec.model import ClusterSpec, HostSpec

START_SECONDS, TARGET_SECONDS = 15.0, 5.0
"""Time limits for the script itself, and for each server that it tries."""
_ERROR_PREFIX = re.compile(r"^[0-9A-F]+:error:[0-9A-F]+:")


def try_guards(spec: ClusterSpec, addresses: Addresses, shell: Shell, seats: Collection[Seat]) -> tuple[Finding, ...]:
    """Return a finding for each host whose guard can't connect. `seats` are those that accept connections with TLS."""
    by_host: dict[str, list[Seat]] = {}
    for seat in sorted(seats):
        by_host.setdefault(seat.host, []).append(seat)
    hosts = [host for host in spec.hosts if host.name in by_host]
    guard = HostPaths.of(spec).guard

    def try_host(index: int) -> Finding | None:
        host, next_host = hosts[index], hosts[(index + 1) % len(hosts)]
        targets = [*dict.fromkeys((*by_host[host.name], by_host[next_host.name][0]))]
        return _try_host(host, guard, targets, addresses, shell)

    return tuple(finding for finding in run_parallel(try_host, range(len(hosts))) if finding is not None)


def _try_host(
    host: HostSpec, guard: str, targets: Sequence[Seat], addresses: Addresses, shell: Shell
) -> Finding | None:
    endpoints = {seat: addresses.endpoint(seat) for seat in targets}
    places = {(at.host, str(at.peer_port)): seat for seat, at in endpoints.items()}
    lines = "\n".join(map(" ".join, places))
    values = f"guard={shlex.quote(guard)} targets={shlex.quote(lines)}\n"
    script = script_text("other_users.sh") + values + script_text("try_guard.sh")
    try:
        output = shell.read(host, script, seconds=START_SECONDS + TARGET_SECONDS * len(targets)).lines
    except ObservationError as error:
        return _not_tried(host, error.message)
    if "end" not in output:
        return _not_tried(host, f"{guard} or the certificate can't be read")
    for line in output:
        match line.split("\t"):
            case ["refused", address, port, reason]:
                text = (
                    f"the guard of {host.name} can't connect to {places[address, port]}, so a crashed primary would stay "
                    f"down: {_ERROR_PREFIX.sub('', reason)}"
                )
                hint = f"shardwright deploy {ENVIRONMENT}  updates the guard and the certificates"
                return Finding("guard-tls-refused", Severity.ERROR, host.name, text, hint)
    return None


def _not_tried(host: HostSpec, reason: str) -> Finding:
    text = f"the guard of {host.name} was not tried with TLS: {reason}"
    hint = f"check that you can use sudo there; then run  shardwright deploy {ENVIRONMENT}"
    return Finding("guard-not-tried", Severity.WARNING, host.name, text, hint)
