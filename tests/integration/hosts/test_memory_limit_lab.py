"""`maxmemory` as a share, under the limits of systemd. The lab's systemd knows them, but can't enforce them."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.hosts.one_host import CLUSTER, PORTS, OneHost
from tests.kit.lab import Lab
from tests.kit.projects.environments import client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]


def test_a_slice_is_divided_among_the_servers_and_a_unit_is_not(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    site = OneHost(tmp_path, host, "bundled", CLUSTER.replace("settings: {", "settings: {maxmemory: 60%, "))

    def limit(unit: str, text: str) -> None:
        drop_ins = f"'/etc/systemd/system/{unit}.d'"
        host.exec(f"mkdir {drop_ins} && cat >{drop_ins}/limit.conf && systemctl daemon-reload", stdin=text)

    def maxmemories() -> list[int]:
        return [client(host.address, port).info()["maxmemory"] >> 20 for port in PORTS]

    limit(r"system-shardwright\x2dtrial.slice", "[Slice]\nMemoryMax=1500M\n")
    site.does("deploy .")
    assert maxmemories() == [300, 300, 300]
    assert site.does("deploy .").changed_nothing

    limit("shardwright-trial@.service", "[Service]\nMemoryMax=400M\n")
    site.does("deploy .")
    assert maxmemories() == [240, 240, 240]
