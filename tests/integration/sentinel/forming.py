"""Form a primary with its replicas and Sentinels, and check them with redis-py."""

from __future__ import annotations

from tests.kit.loopback.sentinels import Machine


def form(machine: Machine) -> None:
    machine.deploy()
    with machine.at(machine.primary()).client() as primary:
        primary.set("kept", "yes")
        assert primary.wait(2, 4000) == 2


def assert_whole(machine: Machine) -> None:
    """Judged by what each server and Sentinel tells redis-py."""
    primary = machine.primary()
    for port in machine.ports:
        role = machine.at(port).role()
        assert role[0] == "master" if port == primary else role[:4] == ["slave", machine.address, primary, "connected"]
        assert machine.at(port).get("kept") == "yes"
        assert machine.at(port).config_get("replica-priority") == {"replica-priority": "100"}
        said = machine.at(port + 20_000).sentinel_master("cache")
        assert (said["port"], said["num-slaves"], said["num-other-sentinels"]) == (primary, 2, 2)
    assert machine.planned() == ""
