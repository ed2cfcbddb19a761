"""What a removal takes."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from pathlib import Path

from tests.kit.loopback.host_changes import sh

from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.removal import Removal, removals
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.model import HostState, PathState

__all__ = ["sh"]


def test_everything_of_a_host_goes_but_its_data(blueprint: Blueprint, running: HostState) -> None:
    taken = {c.stage: c.text for c in removals(blueprint, running, with_data=False)}
    assert "stop h1:6379" in taken[Removal.SERVICES]
    for path in ("/etc/shardwright/captured/6379.conf", "/etc/systemd/system/shardwright-captured@.service"):
        assert path in taken[Removal.FILES]
    assert blueprint.instances[0].data not in "".join(taken.values())


def test_a_key_goes_even_if_cluster_yml_no_longer_has_tls(blueprint: Blueprint, running: HostState) -> None:
    key = "/etc/shardwright/captured/server.pem"
    left = replace(running, paths=(*running.paths, (key, PathState("file"))))
    found = [
        any(key in change.text for change in removals(blueprint, state, with_data=False)) for state in (running, left)
    ]
    assert found == [False, True]


def test_only_data_with_the_mark_of_its_server_is_deleted(sh: Path, tmp_path: Path) -> None:
    ours, other = tmp_path / "7001", tmp_path / "7002"
    for directory in (ours, other):
        directory.mkdir()
        (directory / "dump.rdb").write_text("REDIS")
        mark = f"shardwright trial h1 {directory.name}\nnfs1:/export/h1/{directory.name}\n"
        (directory / ".shardwright-node").write_text(mark)  # on NFS, it also names the export
    library = "".join(map(script_text, ("other_users.sh", "services.sh", "remove.sh")))
    script = f'{library}\ndrop_data "shardwright trial h1 7001" "$1"\n'
    runs = [
        subprocess.run([sh / "sh", "-c", script, "sh", directory], capture_output=True, text=True, check=False)
        for directory in (ours, other)
    ]
    assert runs[0].returncode == 0, runs[0]
    assert not ours.exists()
    assert "[data-of-another]" in runs[1].stderr
    assert (other / "dump.rdb").exists()
