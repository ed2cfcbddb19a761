"""`Router`: real NAT in front of a lab host, in a network namespace between the host and the bridge.

The router takes the host's address on the bridge, so ssh and clients reach the host as before. Every host behind a
router has the same private address. A boot puts the host back on the bridge.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.kit.lab import fence
from tests.kit.lab.common import run

if TYPE_CHECKING:
    from tests.kit.lab.lab import LabHost

SUBNET, PRIVATE, GATEWAY = "10.213.77.0/24", "10.213.77.2", "10.213.77.1"


class Router:
    """Translates all ports of the host's lab address to `PRIVATE`. The host itself can't reach that address yet."""

    def __init__(self, host: LabHost) -> None:
        fence.put_up(SUBNET)  # this machine never has a route to it
        network, number = host.machine.network, host.machine.number
        self._inside = network.namespace(number)
        self._space = f"{self._inside}-nat"  # the lab removes it with those of the hosts
        run("ip", "netns", "delete", self._space, check=False)
        run("ip", "netns", "add", self._space)
        _ip(self._inside, f"link set eth0 netns {self._space}")
        _ip(
            self._space,
            f"link add lan type veth peer name eth0 netns {self._inside}",
            f"address add {GATEWAY}/24 dev lan",
            "link set lan up",
            "link set lo up",
            "link set eth0 up",
        )
        _ip(self._inside, f"address add {PRIVATE}/24 dev eth0", "link set eth0 up", f"route add default via {GATEWAY}")
        run("ip", "netns", "exec", self._space, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
        self._gateway = network.gateway
        self.move(host.address)

    def move(self, public: str) -> None:
        """Give the host this public address instead of its present one, without hairpin NAT."""
        self.public = public
        _ip(
            self._space,
            "address flush dev eth0",
            f"address add {public}/24 dev eth0",
            f"route replace default via {self._gateway}",
        )
        self._rule("-F")
        self._rule("-A", "PREROUTING", "-i", "eth0", "-d", public, "-j", "DNAT", "--to-destination", PRIVATE)
        self._rule("-A", "POSTROUTING", "-s", PRIVATE, "-j", "SNAT", "--to-source", public)

    def hairpin(self) -> None:
        """Let the host reach its own public address."""
        self._rule("-A", "PREROUTING", "-i", "lan", "-d", self.public, "-j", "DNAT", "--to-destination", PRIVATE)

    def on_host(self, *words: str) -> None:
        """Run a program of this machine in the host's network: the hosts have no iptables."""
        run("ip", "netns", "exec", self._inside, *words)

    def _rule(self, *words: str) -> None:
        run("ip", "netns", "exec", self._space, "iptables", "-w", "-t", "nat", *words)


def _ip(space: str, *lines: str) -> None:
    run("ip", "-n", space, "-batch", "-", stdin="\n".join(lines) + "\n")
