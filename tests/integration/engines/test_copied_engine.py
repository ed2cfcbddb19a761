"""What the init container of a drill copies out of an image runs elsewhere, with its own loader and libraries."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.engines.modules import build_module
from tests.kit.engines.releases import NAMES, releases
from tests.kit.imports.importing import old_server, saved
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import ROOT

from shardwright.app.backup.local_engine import local_engine, local_modules
from shardwright.app.environment import read
from shardwright.backups.control.ask_servers import ask
from shardwright.backups.control.snapshot_check import check_snapshot
from shardwright.backups.control.snapshot_server import SEAT, loaded_snapshot

pytestmark = [pytest.mark.engine, pytest.mark.independent]


def copy_engine(server: Path, target: Path, *modules: Path) -> None:
    line = ["sh", ROOT / "charts/shardwright/copy-engine.sh", target, server.name.partition("-")[0], *modules]
    subprocess.run(line, env={"PATH": f"{server.parent}:{os.environ['PATH']}"}, check=True, timeout=120)


@releases(NAMES[-1], long=NAMES[:-1])
def test_the_copy_checks_and_loads_a_snapshot_with_keys_of_a_module(binary: Path, tmp_path: Path, monkeypatch) -> None:
    module, copy = build_module(tmp_path / "image/tally.so"), tmp_path / "copy"
    with old_server(tmp_path, binary, loadmodule=str(module)) as server:
        number = server.execute_command("TALLY.ADD", "a")
        file = saved(server, tmp_path / "saved.rdb")
    copy_engine(binary, tmp_path / "made", module, tmp_path / "on-a-volume.so")
    module.unlink()
    monkeypatch.setenv("SHARDWRIGHT_ENGINE_COPY", str((tmp_path / "made").rename(copy)))
    (tmp_path / "cluster.yml").write_text(f"{SPEC}modules: [{module}]\n")
    spec = read(tmp_path / "cluster.yml", passwords=False).spec

    with local_engine() as program, loaded_snapshot(program, file, local_modules(spec, program)) as reader:
        assert check_snapshot(program, file).keys == 1
        found, info = ask(reader, SEAT, ("TALLY.GET", "a"), ("INFO", "server"))
        maps = Path("/proc", info.decode().partition("process_id:")[2].split()[0], "maps").read_text()
    assert found == number
    assert {Path(word).is_relative_to(copy) for word in maps.split() if ".so" in word} == {True}


@pytest.mark.long
def test_a_program_for_musl_gets_its_loader(tmp_path: Path) -> None:
    compiler = shutil.which("musl-gcc") or pytest.skip("there is no musl-gcc: install musl-tools")
    source = "#include <stdio.h>\nint main(int count, char **words) { return puts(words[0]) < 0; }"
    subprocess.run(
        [compiler, "-xc", "-", "-o", tmp_path / "redis-server"], input=source.encode(), check=True, timeout=120
    )
    copy_engine(tmp_path / "redis-server", tmp_path / "copy")
    (loader,) = (tmp_path / "copy/lib").glob("ld-musl-*")
    check = tmp_path / "copy/bin/redis-check-rdb"
    assert subprocess.check_output([check], text=True, timeout=60).endswith("/redis-check-rdb\n")
    loader.unlink()
    assert subprocess.run([check], timeout=60).returncode
