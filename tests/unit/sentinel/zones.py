"""Servers with Sentinels on hosts in given zones."""

from __future__ import annotations

from pathlib import Path

from shardwright.model.seat import Seat
from shardwright.modes.sentinel.topology import Topology, place
from shardwright.spec.load import loads

SPEC = """\
name: ha
mode: sentinel
engine: valkey
security: {{open: true}}
spread: host
replicas: {replicas}
hosts:
{hosts}{more}
"""


def on(zones: str, more: str = "") -> Topology:
    """A server on each host; `zones` has a letter a host."""
    rows = "".join(f"  - {{name: h{n}, address: 10.0.0.{n}, zone: {zone}}}\n" for n, zone in enumerate(zones, 1))
    text = SPEC.format(replicas=len(zones) - 1, hosts=rows, more=more)
    seats = [Seat(f"h{n}:6379", f"h{n}", zone) for n, zone in enumerate(zones, 1)]
    return place(loads(text, directory=Path("/nowhere"), env={})[0], seats)
