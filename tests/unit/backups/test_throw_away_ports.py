"""Drills that run on one machine at the same time."""

from shardwright.backups.control.throw_away_cluster import reserved_ports


def with_bus(ports):
    return {*ports, *(port + len(ports) for port in ports)}


def test_two_drills_get_different_ports_before_any_server_listens():
    with reserved_ports(3) as first, reserved_ports(3) as second:
        assert len(with_bus(first) | with_bus(second)) == 12
