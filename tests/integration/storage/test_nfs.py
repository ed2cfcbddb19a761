"""Data on real NFS: the kernel of a guest mounts an export of NFS-Ganesha, where root is nobody (root_squash).

A guest is slow where the machine is busy. So it runs the scripts of a deploy that touch the mount, and no server.
"""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.hosts.nfs import Host, nfs
from tests.kit.lab import Lab
from tests.kit.lab.guest import Guest, NfsServer
from tests.kit.lab.network import network_of
from tests.kit.waiting import wait_for

from shardwright.app.environment import load
from shardwright.errors import ShardwrightError
from shardwright.model.backup import ShardSnapshot, SnapshotCounts
from shardwright.model.slots import ALL_SLOTS
from shardwright.platforms.hosts.changes.plan import Stage
from shardwright.platforms.hosts.control.check_storage import measure
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.shared_backup import SharedBackup
from shardwright.platforms.hosts.control.try_exports import try_exports
from shardwright.platforms.hosts.storage.verdict import judge
from shardwright.spec.model.mounts import StorageUse

__all__ = ["nfs"]
pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

SPEC = """\
name: trial
engine: bundled
shards: 3
replicas: 0
spread: none
security: {open: true}
service_manager: direct
hosts: [{name: h1, address: ADDRESS, ports: [7001, 7002, 7003]}]
storage:
  - {use: data, path: /srv/data, server: SERVER, export: "/export/{host}"}
"""


@pytest.mark.long
def test_data_on_nfs_has_the_right_owner_and_a_mark_of_its_export(lab: Lab, nfs: NfsServer, tmp_path: Path) -> None:
    network, spec = network_of(lab.home), tmp_path / "cluster.yml"
    spec.write_text(SPEC.replace("ADDRESS", network.address(1)).replace("SERVER", nfs.address))
    with Guest(lab.home / "guest", network, 1) as guest:
        host = Host(guest, spec)
        failure = host.apply(Stage.MOUNTS, Stage.OWNERSHIP).failure
        assert failure is not None
        assert failure.code == "nfs-owner", failure
        told = re.search(r"on the NFS server (\S+), as root: chown (\d+:\d+) /export/h1 ", failure.hint)
        assert told, failure.hint
        assert told[1] == nfs.address
        subprocess.run(["chown", told[2], nfs.directory / "h1"], check=True)  # its administrator does as told

        result = host.apply(Stage.OWNERSHIP, Stage.FILES)
        assert result.failure is None, result.failure
        assert host.guard("adopt") == ""
        mark = nfs.directory / "h1/trial/7001/.shardwright-node"
        assert mark.read_text() == f"shardwright trial h1 7001\n{nfs.address}:/export/h1/trial/7001\n"
        assert f"{mark.stat().st_uid}:{mark.stat().st_gid}" == told[2]
        (mark.parent / "dump.rdb").write_bytes(b"REDIS0011")
        (mark.parent / "dump.rdb").chmod(0o600)
        seen = host.look()
        assert seen.data_of("h1:7001").mark == "shardwright trial h1 7001", (
            "root is nobody there, and sees it all the same"
        )
        assert seen.data_of("h1:7001").rdb == 9

        stale = replace(seen, stale=("h1:7001",), adopted=(7001, 7002))
        losses = try_exports(host.access, HostInspection(host.host, stale, host.blueprint))
        assert [hazard.subject for hazard in losses] == ["h1:7002"], "only the first server has a directory"

        state = measure(host.access, host.host, host.blueprint, host.server.data, StorageUse.DATA)
        assert state.faults == ()
        assert state.mount.source == f"{nfs.address}:/export/h1"
        assert {"vers=4.1", "hard"} <= set(state.mount.options.split(","))
        assert "noresvport" not in state.mount.options
        assert state.sync is not None
        assert "data-on-nfs" in {finding.code for finding in judge(state, "everysec")}

        subprocess.run(["cp", "-aT", nfs.directory / "h1", nfs.directory / "copy-h1"], check=True)
        spec.write_text(spec.read_text().replace("/export/{host}", "/export/copy-{host}"))
        load.cache_clear()
        host = Host(guest, spec)
        assert host.apply(Stage.MOUNTS).failure is None
        assert "[data-dir-moved]" in host.guard("adopt")
        assert host.look().moved[0][1][1] == f"{nfs.address}:/export/copy-h1/trial/7001"
        assert host.guard("moved") == ""
        assert host.guard("adopt") == ""


@pytest.mark.long
def test_a_private_backup_is_read_as_its_owner_and_a_dead_export_is_given_up(
    lab: Lab, nfs: NfsServer, tmp_path: Path
) -> None:
    network, spec = network_of(lab.home), tmp_path / "cluster.yml"
    text = SPEC.replace("ADDRESS", network.address(1)).replace("SERVER", nfs.address)
    spec.write_text(text.replace("use: data, path: /srv/data", "use: backup, path: /srv/backup"))
    folder, content = nfs.directory / "h1/sets/trial-1", os.urandom(3_000_000)
    folder.mkdir(parents=True)
    (folder / "shard-1.rdb").write_bytes(content)
    subprocess.run("chown -R 4321:4321 sets && chmod -R go= sets", shell=True, cwd=folder.parents[1], check=True)
    snapshot = ShardSnapshot("shard-1", ALL_SLOTS, "", "shard-1.rdb", len(content), "", SnapshotCounts(0, 0, 0))
    with Guest(lab.home / "guest", network, 1) as guest:
        host, here = Host(guest, spec), Path("/mnt/elsewhere/sets/trial-1")
        assert host.apply(Stage.MOUNTS, Stage.OWNERSHIP).failure is None
        guest.exec(f"install -d -o {host.blueprint.user.name} {host.server.data}/.shardwright-seed")
        guest.exec("! ls /srv/backup/sets")
        shared = SharedBackup(host.access.spec, host.shell, here, here)
        found = shared.find(host.host, snapshot)
        assert found == "/srv/backup/sets/trial-1"

        def copy(start: int, end: int) -> int:
            return shared.copy(host.host, host.blueprint, host.server, found, snapshot, range(start, end))

        assert copy(0, 1_000) == 1_000
        nfs.stop()
        assert copy(1_000, len(content)) == 1_000
        with pytest.raises(ShardwrightError, match="no answer within 15 s"):
            shared.find(host.host, snapshot)
        nfs.start()
        sizes = [1_000]
        wait_for(lambda: sizes.append(copy(sizes[-1], len(content))) or sizes[-1] == len(content), "the rest", 300)
        arrived = guest.exec(f"sha256sum {host.server.data}/.shardwright-seed/incoming")
        assert arrived.startswith(hashlib.sha256(content).hexdigest())
