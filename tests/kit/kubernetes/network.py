"""The network of one lab: a bridge, a namespace for each node, and routes to all pods and services.

Nodes have routes to each other's pods, so this machine forwards nothing. It reaches pods directly, and services through
one of the nodes. Each lab has its own /16: nodes are in the first /24, pods start at .64, and services at .128.
"""

from __future__ import annotations

import ipaddress
import json
from dataclasses import dataclass
from pathlib import Path

from tests.kit.lab.common import LabError, run
from tests.kit.lab.fence import put_up, routed_networks

FIRST, LABS = 160, 32
CONTROL_PLANE = 0
"""The number of the control plane. Nodes start at 1."""


@dataclass(frozen=True)
class ClusterNetwork:
    """The names and addresses of one lab. Each lab on this machine has its own `index`."""

    index: int

    @property
    def prefix(self) -> str:
        """The first two numbers of all addresses."""
        return f"10.{FIRST + self.index}"

    @property
    def subnet(self) -> str:
        """The range of all addresses."""
        return f"{self.prefix}.0.0/16"

    @property
    def pods(self) -> str:
        """The range of all pods."""
        return f"{self.prefix}.64.0/18"

    @property
    def services(self) -> str:
        """The range of all services."""
        return f"{self.prefix}.128.0/18"

    @property
    def bridge(self) -> str:
        """The name of the bridge. All other names start with it."""
        return f"swk{self.index}"

    def address(self, number: int) -> str:
        """The address of a node."""
        return f"{self.prefix}.0.{10 + number}"

    def pods_of(self, number: int) -> str:
        """The range of a node's pods."""
        return f"{self.prefix}.{64 + number}.0/24"

    def service(self, last: int) -> str:
        """The address of a service: 1 is the API server, 10 is CoreDNS."""
        return f"{self.prefix}.128.{last}"

    def unique(self, number: int) -> str:
        """The name of a node's network namespace and cgroups."""
        return f"{self.bridge}-n{number}"

    def port(self, number: int) -> str:
        """The network interface of a node on the bridge."""
        return f"{self.bridge}n{number}"

    def hardware_address(self, number: int) -> str:
        """The MAC address of a guest; 0 is the bridge."""
        return f"02:53:4b:{self.index:02x}:00:{number:02x}"

    # --- effects -------------------------------------------------------------------------------

    def up(self, nodes: int) -> None:
        """Create the bridge, and the namespaces of the control plane and the nodes."""
        put_up(self.subnet)
        run("ip", "link", "add", self.bridge, "type", "bridge", "forward_delay", "0")
        run("ip", "address", "add", f"{self.prefix}.0.1/24", "dev", self.bridge)
        # Without an address of its own, a bridge takes the lowest of its ports. That may change when a guest joins.
        run("ip", "link", "set", self.bridge, "address", self.hardware_address(0), "up")
        # Or an address without a route, such as that of a load balancer that is gone, would follow the default route.
        run("ip", "route", "add", self.subnet, "dev", self.bridge)
        for number in range(nodes + 1):
            self._plug(number, nodes)
        for number in range(1, nodes + 1):
            run("ip", "route", "add", self.pods_of(number), "via", self.address(number))
        self.route_services(1)

    def _plug(self, number: int, nodes: int) -> None:
        space, port = self.unique(number), self.port(number)
        run("ip", "netns", "add", space)
        run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", space)
        run("ip", "link", "set", port, "master", self.bridge, "up")
        lines = [
            "link set lo up",
            f"address add {self.address(number)}/24 dev eth0",
            "link set eth0 up",
            f"route add default via {self.prefix}.0.1",
        ]
        others = (other for other in range(1, nodes + 1) if other != number)
        lines += [f"route add {self.pods_of(other)} via {self.address(other)}" for other in others]
        run("ip", "-n", space, "-batch", "-", stdin="\n".join(lines) + "\n")
        run("nsenter", f"--net=/run/netns/{space}", "sysctl", "-qw", "net.ipv4.ip_forward=1")

    def route_services(self, number: int) -> None:
        """Route services through node `number`, which must be running."""
        run("ip", "route", "replace", self.services, "via", self.address(number))

    def present(self) -> list[int]:
        """The numbers of the nodes that have a namespace."""
        start = f"{self.bridge}-n"
        return [int(path.name.removeprefix(start)) for path in Path("/run/netns").glob(f"{start}*")]

    def down(self) -> None:
        """Remove everything that exists.

        Links are deleted first, because they would outlive their namespaces for a moment.
        """
        for number in self.present():
            run("ip", "link", "delete", self.port(number), check=False)
            run("ip", "netns", "delete", self.unique(number))
        if Path(f"/sys/class/net/{self.bridge}").exists():
            run("ip", "link", "delete", self.bridge)


def network_of(home: Path) -> ClusterNetwork:
    """The network of the lab whose state is in `home`. A new lab gets a free one, which is saved there.

    The caller must hold the lock of all labs.

    Raises:
        LabError: all networks overlap with routes of this machine or belong to other labs.
    """
    record = home / "network.json"
    if record.exists():
        return ClusterNetwork(int(json.loads(record.read_text())["index"]))
    taken = {json.loads(file.read_text())["index"] for file in home.parent.glob("*/network.json")}
    used = routed_networks()
    for index in range(LABS):
        network = ClusterNetwork(index)
        own = ipaddress.IPv4Network(network.subnet)
        if index not in taken and not any(own.overlaps(other) for other in used):
            home.mkdir(parents=True, exist_ok=True)
            draft = record.with_suffix(".draft")
            draft.write_text(json.dumps({"index": index}))
            draft.replace(record)
            return network
    raise LabError(f"no free network for the lab: 10.{FIRST}.0.0/16 and the {LABS - 1} after it are all in use")
