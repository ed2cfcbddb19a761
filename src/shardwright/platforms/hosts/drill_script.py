"""The script that a drill runs on a host: `drill.sh` with its settings in front. Pure text.

The host also keeps this script for the timer that repairs the host. The timer selects the other verb by an environment
variable.
"""

from __future__ import annotations

import shlex

from shardwright.model.drill import DrillKind, DrillTarget
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.seats import endpoints_of
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.spec.model import ClusterSpec
from shardwright.spec.sentinel import PORT_DISTANCE

STRIKE, LIFT = "strike", "lift"
DONE = {STRIKE: "struck", LIFT: "lifted"}
"""The line that the script prints when it has done everything, by verb."""


def drill_script(verb: str, blueprint: Blueprint, spec: ClusterSpec, target: DrillTarget, seconds: int) -> str:
    """A script that breaks or repairs the part of `target` that is on the blueprint's host.

    Args:
        verb: `STRIKE` (break) or `LIFT` (repair).
        blueprint: of the host.
        spec: has the addresses and ports of all nodes.
        target: what the drill breaks.
        seconds: time after which the host repairs itself.
    """
    places = endpoints_of(spec)
    zone = target.kind is DrillKind.ZONE
    processes = blueprint.instances if target.kind is DrillKind.HOST else blueprint.servers
    victims = [] if zone else [i for i in processes if i.seat in target.nodes]
    mates = sorted({places[seat].host for seat in target.nodes if seat.host != blueprint.host}) if zone else []
    ports = sorted({port for at in places.values() for port in (at.port, at.bus_port, at.tls_port) if port})
    if spec.sentinel is not None:
        ports += sorted({at.port + PORT_DISTANCE for at in places.values()})
    values = {
        "SW_NAME": blueprint.cluster,
        "SW_KIND": target.kind.value,
        "SW_SECONDS": str(seconds),
        "SW_PORTS": " ".join(map(str, ports)),
        "SW_MATES": " ".join(mates),
        "SW_MANAGER": blueprint.manager.value,
        "SW_CONTROL": blueprint.control,
        "SW_VICTIMS": "\n".join(f"{i.endpoint.port}|{i.service}|{i.pidfile}|{i.data}" for i in victims),
    }
    lines = [f"{name}={shlex.quote(value)}" for name, value in values.items()]
    return "\n".join([*lines, f"SW_VERB=${{SW_VERB-{verb}}}", script_text("drill.sh")])


def failure(lines: tuple[str, ...], errors: tuple[str, ...]) -> str:
    """Why the script failed, in the words of the host."""
    said = [line.partition("\t")[2] for line in lines if line.startswith("failed\t")]
    return "; ".join(said) or " ".join(errors)[-200:] or "no words"
