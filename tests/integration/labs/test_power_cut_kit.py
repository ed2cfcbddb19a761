"""The kit's power cut loses what was not synced, and nothing else."""

import subprocess

import pytest
from tests.kit.failures.power import cut_power, disk_at
from tests.kit.lab import LabError
from tests.kit.lab.disk import FILE_SYSTEMS, Disk

WRITE = "echo kept >synced && sync synced . && echo lost >unsynced"


@pytest.mark.root
@pytest.mark.parametrize("kind", FILE_SYSTEMS)
def test_a_cut_loses_the_page_cache_and_ends_the_processes(tmp_path, kind):
    with disk_at(tmp_path / "base", kind) as disk:
        process = subprocess.Popen(["sleep", "600"], cwd=disk.path)
        subprocess.run(WRITE, shell=True, cwd=disk.path, check=True)
        cut_power(disk)
        assert process.wait(60) == -9
        assert "".join(file.read_text() for file in disk.path.iterdir()) == "kept\n"
    assert not disk.path.is_mount()


@pytest.mark.root
def test_a_directory_on_another_disk_is_never_cut(tmp_path):
    with disk_at(tmp_path / "outer") as outer:
        unmounted = Disk(outer.path / "inner", "ext4")
        unmounted.path.mkdir()
        with pytest.raises(LabError, match="is not a loop mount of"):
            unmounted.cut()
        subprocess.run(WRITE, shell=True, cwd=outer.path, check=True)


@pytest.mark.lab
@pytest.mark.long
@pytest.mark.parametrize("kind", FILE_SYSTEMS)
def test_a_host_boots_from_what_it_had_synced(lab, kind):
    (host,) = lab.fresh(1, file_system=kind)
    host.exec(f"cd /srv && {WRITE}")
    lab.cut_power(host)
    assert (host.machine.files / "srv/synced").read_text() == "kept\n"
    lab.start(host)
    assert host.ssh("cat /srv/*").stdout == "kept\n"
    lab.reset(host)
    assert (host.exec("ls /srv").stdout, host.machine.disk.kind) == ("", kind)
