"""`deploy/drift.py` over ssh on real hosts with systemd: kernel, units, files of root, and servers behind a firewall."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.lab import Lab
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.long, pytest.mark.lab, pytest.mark.timeout(600)]

UNIT = "shardwright-trial@6379"


def drift(cluster: Deployed, code: int) -> list[dict[str, Any]]:
    done = cluster.run("drift")
    assert done.code == code, done
    assert CANARY not in done.out + done.err
    rows: list[dict[str, Any]] = json.loads((cluster.directory / "reports" / "latest.json").read_text())["drift"]
    return rows


def test_drift_is_found_in_kernel_units_files_and_servers(lab: Lab, tmp_path: Path) -> None:
    one, two, three = lab.fresh(3)
    cluster = Deployed(tmp_path, [one, two, three], "bundled", "transport: ssh")
    assert cluster.run().proved
    assert drift(cluster, 0) == []

    one.exec(["sysctl", "-w", "vm.overcommit_memory=0"])
    one.exec(["chmod", "644", "/etc/shardwright/trial/6379.conf"])
    two.exec(["systemctl", "disable", UNIT])
    two.exec(["sh", "-c", "echo 'hz 50' >> /etc/shardwright/trial/6379.conf"])
    two.exec(["sh", "-c", "rm /etc/sysctl.d/0-shardwright-trial.conf"])
    three.exec(["sh", "-c", "echo '# by hand' >> /etc/systemd/system/shardwright-trial@.service"])

    # What lies there is as rendered, and something else is in force.
    units = "/etc/systemd/system"
    overrides = {
        one: f"{units}/{UNIT}.service.d/override.conf",
        two: f"{units}/{UNIT}.service",
    }
    one.exec(["sh", "-c", f"mkdir {units}/{UNIT}.service.d; printf '[Service]\\nNice=5\\n' >{overrides[one]}"])
    two.exec(
        ["sh", "-c", f"sed s/TimeoutStopSec=.*/TimeoutStopSec=1/ {units}/shardwright-trial@.service >{overrides[two]}"]
    )
    for host in (one, two):
        host.exec(["systemctl", "daemon-reload"])

    rows = drift(cluster, 1)
    for host, file in overrides.items():
        (row,) = [r for r in rows if file in r["found"] and r["subject"].startswith(host.name)]
        assert row["mend"] == "person"
        assert row["name"] == f"{UNIT}.service"
    found = {(r["subject"].partition(":")[0], r["truth"], Path(r["name"]).name, r["wanted"], r["mend"]) for r in rows}
    assert found >= {
        (one.name, "kernel", "vm.overcommit_memory", "1", "deploy"),
        (one.name, "file", "6379.conf", "mode 640 root:shardwright", "deploy"),
        (two.name, "service", f"{UNIT}.service", "started at boot", "deploy"),
        (two.name, "file", "hz", "no such line", "deploy"),
        (two.name, "file", "0-shardwright-trial.conf", "as rendered", "deploy"),
        (three.name, "file", "shardwright-trial@.service", "as rendered", "deploy"),
    }
    assert {r["truth"] for r in rows} == {"kernel", "file", "service"}
    assert one.exec(["cat", "/proc/sys/vm/overcommit_memory"]).stdout.strip() == "0", "drift changes nothing"

    for host, file in overrides.items():
        host.exec(["sh", "-c", f"rm {file}; systemctl daemon-reload"])
    assert cluster.run().code == 0
    assert drift(cluster, 0) == []

    three.exec(["systemctl", "stop", UNIT])
    rows = drift(cluster, 1)
    assert {(r["truth"], r["subject"], r["mend"]) for r in rows} >= {
        ("service", f"{three.name}:6379", "deploy"),
        ("cluster", f"{three.name}:6379", "deploy"),
    }
