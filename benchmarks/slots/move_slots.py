"""The part of `moving.py` that shardwright does, in a process of its own: it plans and carries out a cluster.yml.

    python benchmarks/slots/move_slots.py FILE WAY [preview]

It prints the seconds and the CPU seconds of that, without the start of Python. It also runs with an earlier release.
"""

from __future__ import annotations

import json
import sys
import time
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.app.environment import topology_of
from shardwright.members.run_context import RunContext
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control import run
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.plan import reshard
from shardwright.spec.load import loads


class Loopback:
    """The addresses of servers on this machine."""

    def endpoint(self, seat: Seat) -> Endpoint:
        port = int(seat.name.rpartition(":")[2])
        return Endpoint("127.0.0.1", port, port + 10_000)


def forced(way: str) -> AbstractContextManager[object]:
    """With `by key`, plans inside this context move slots key by key. For any other way, the plan decides."""
    if way != "by key":
        return nullcontext()
    planned = reshard._step
    return patch.object(
        reshard, "_step", lambda *given, **named: replace(planned(*given, **named), atomic=False, imported=False)
    )


def main() -> None:
    spec, _ = loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
    topology = topology_of(spec)
    transport = RespTransport(Loopback())
    begun, cpu = time.monotonic(), time.process_time()
    context, figures = RunContext(transport, RealClock()), {}
    with forced(sys.argv[2]):
        if "preview" in sys.argv[3:]:
            figures["estimate"] = run.preview_plan(topology, context).price.total.seconds
        converge(topology, context)
    print(json.dumps({"seconds": time.monotonic() - begun, "cpu": time.process_time() - cpu, **figures}))
    transport.close()


if __name__ == "__main__":
    main()
