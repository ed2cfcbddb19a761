"""The script that tries to connect to bus ports from a host, and the parser for its output. Pure.

A bus port that is blocked between two hosts, even in one direction, is the most common reason why a cluster doesn't
form, and no server reports it.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Mapping

from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.state.host_questions import script_text

CONNECT_SECONDS = 2
PATIENCE_SECONDS = 8
"""Limit for the second try, after a timeout. On a busy host the script itself may be slow."""
AT_ONCE = 32
NOT_TRIED = "the bus ports could not be tried from there"
NO_MEANS = "no bash, python3 or nc"


def probe_script(targets: Collection[Endpoint], trust: str = "") -> str:
    """A script that tries to connect to the bus ports of `targets`.

    `trust` is the directory of the host's certificates; it is empty without TLS.
    """
    pairs = "\n".join(f"{at.host} {at.bus_port}" for at in dict.fromkeys(targets))
    settings = f"limit={CONNECT_SECONDS}\npatience={PATIENCE_SECONDS}\nat_once={AT_ONCE}\ntargets='{pairs}'\n"
    settings += f"trust={shlex.quote(trust)}\n"
    return settings + script_text("probe.sh")


def probe_timeout(targets: Collection[Endpoint]) -> float:
    """Time limit of the script, in seconds."""
    return 15 + (CONNECT_SECONDS + PATIENCE_SECONDS) * (1 + len(targets) / AT_ONCE)


def closed_ports(lines: Iterable[str], targets: Mapping[Seat, Endpoint]) -> list[tuple[Seat, str]] | None:
    """The targets that the host could not reach, each with the reason; None if it has no tool to connect with."""
    said = list(lines)
    if "end" not in said:
        return None
    places = {(at.host, str(at.bus_port)): seat for seat, at in targets.items()}
    rows = [line.split("\t") for line in said if line.startswith("closed\t")]
    return [(places[row[1], row[2]], row[3]) for row in rows if len(row) == 4 and (row[1], row[2]) in places]
