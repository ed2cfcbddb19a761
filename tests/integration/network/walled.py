"""A deployment on lab hosts with firewall rules, and ways to see who reaches its ports."""

from __future__ import annotations

import json
from pathlib import Path

from tests.kit.lab import LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import Result

INSTALL = "apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends"
UFW = f"{INSTALL} ufw && ufw logging off && ufw allow 22/tcp && ufw --force enable"
OUR_TRACES = "nft list tables | grep shardwright; find /etc -path '*shardwright*firewall*' -o -name nftables.service.d"
CLIENT, BUS = 6379, 16379
PASSWORD = {"password": {"env": "SHARDWRIGHT_PASSWORD"}}
TRUSTED = PASSWORD | {"trusted_network": True}
TABLE = "inet shardwright-trial"


class Walled(Played):
    """A deployment on lab hosts, whose file is given as fields."""

    def __init__(self, directory: Path, hosts: list[LabHost], **fields: object) -> None:
        super().__init__(directory, "")
        self.machine = hosts[0].machine.network.gateway
        self.fields = {
            "name": "trial",
            "engine": "redis",
            "replicas": 0,
            "ssh": {"user": "deploy", "key": str(hosts[0].ssh_key), "known_hosts": str(hosts[0].known_hosts)},
            "hosts": rows(hosts),
            "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
            "firewall": {"clients": [self.machine]},
        }
        self.change(**fields)

    def change(self, **fields: object) -> None:
        """None takes a field out."""
        self.fields = {name: value for name, value in (self.fields | fields).items() if value is not None}
        self.write(json.dumps(self.fields, indent=1))

    def admit(self, *sources: str) -> None:
        self.change(firewall={"clients": [self.machine, *sources]})

    def deploy(self, *options: str) -> Result:
        result = self.run("cluster", *options, timeout=900)
        assert result.code == 0, result
        assert "proved: " in result.out
        return result

    def refuses(self, code: str, *options: str) -> str:
        result = self.run("cluster", *options, timeout=900)
        assert result.code != 0, result
        assert code in result.err, result
        return " ".join(result.err.split())

    def drift(self) -> set[tuple[str, str]]:
        result = self.shardwright("drift", ".", "--hosts", "--json")
        assert result.code in (0, 1), result
        return {(row["subject"], row["name"]) for row in json.loads(result.out)["drift"]}


def rows(hosts: list[LabHost]) -> list[dict[str, object]]:
    return [{"name": host.name, "address": host.address} for host in hosts]


def reached(source: LabHost, targets: list[LabHost], *ports: int) -> set[tuple[str, int]]:
    """The hosts and ports that accept a connection from `source`."""
    tries = (
        f"(timeout 4 bash -c ': <>/dev/tcp/{host.address}/{port}' && echo {host.name} {port}) &"
        for host in targets
        for port in ports
    )
    lines = source.exec(f"{' '.join(tries)} wait").stdout.splitlines()
    return {(name, int(port)) for name, port in map(str.split, lines)}


def every(hosts: list[LabHost], *ports: int) -> set[tuple[str, int]]:
    return {(host.name, port) for host in hosts for port in ports}


def traces(hosts: list[LabHost]) -> str:
    return "".join(host.exec(OUR_TRACES).stdout for host in hosts)


def second_address(host: LabHost) -> str:
    network, _, last = host.address.rpartition(".")
    return f"{network}.{int(last) + 100}"


def connect_from_second_interface(host: LabHost, others: list[LabHost]) -> None:
    source = second_address(host)
    host.exec(
        f"ip link add eth1 type veth peer name eth2 && ip address add {source}/32 dev eth1 && ip link set eth1 up"
    )
    for other in others:
        host.exec(f"ip route add {other.address}/32 dev eth0 src {source}")
