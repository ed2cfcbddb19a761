"""`processes`: the processes on each seat of a cluster, which are one server and its exporter."""

from __future__ import annotations

from functools import partial

from shardwright.members.replication.exporters import exporters
from shardwright.members.settings.server_configuration import STOP_SECONDS, server_configuration
from shardwright.model.process import SERVER, Needs, Process, ProcessFile
from shardwright.model.seat import Seat
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.model import ClusterSpec


def processes(spec: ClusterSpec, topology: Topology) -> dict[Seat, tuple[Process, ...]]:
    """The processes on each seat of `topology`, including spares, as `spec` configures them."""
    configuration = ProcessFile("conf", partial(server_configuration, spec, topology), secret=spec.security.closed)
    server = Process(
        SERVER,
        "server",
        {"client": 0, "bus": spec.bus_offset, **({"tls": spec.tls.port_offset} if spec.tls else {})},
        (configuration,),
        stop=STOP_SECONDS,
        needs=Needs(address_per_server=True, has_spares=any(seat.stays_as_spare for seat in topology.spares)),
    )
    return dict.fromkeys((*topology.nodes, *topology.spares), (server, *exporters(spec)))
