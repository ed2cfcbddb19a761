"""The bundle follows the script of a batch. It arrives whole, and a run keeps one copy of it for all hosts."""

import hashlib
import random
import tracemalloc
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.kit.loopback.local_shell import local_shell

from shardwright.adapters.ssh import send_all
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.model import BundleSource
from shardwright.platforms.hosts.bootstrap import BEGINS, Root
from shardwright.platforms.hosts.changes.actions import InstallBundle, ReloadManager
from shardwright.platforms.hosts.changes.change_script import batch_script, read_result
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.control.host_access import attachment_of
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.spec.model import HostSpec

HOST = HostSpec("h1", "127.0.0.1", (6379,), connect="@local")
INSTALL = [Change(Stage.ENGINE, "install the bundle", InstallBundle())]
SIZE = 1_000_000


def with_archive(blueprint, tmp_path, content):
    """The blueprint with a bundle whose install script copies the archive to `tmp_path / "arrived"`."""
    archive = tmp_path / "engine.tar.gz"
    archive.write_bytes(content)
    source = BundleSource(
        archive=str(archive),
        sha256=hashlib.sha256(content).hexdigest(),
        install_script='cp "$1" "$3"',
        target=str(tmp_path / "arrived"),
        current=str(tmp_path / "current"),
    )
    return replace(blueprint, engine=replace(blueprint.engine, source=source))


def test_the_archive_arrives_whole_also_after_it_was_replaced(blueprint, tmp_path):
    for content in (random.randbytes(SIZE), b"another"):
        bundled = with_archive(blueprint, tmp_path, content)
        script = batch_script(INSTALL, bundled, "debian", "", lock_wait=0)
        output = local_shell().change(HOST, script, seconds=60, attachment=attachment_of(INSTALL, bundled))
        assert read_result(output.lines, INSTALL, output.ok, output.errors).done == tuple(INSTALL)
        assert (tmp_path / "arrived").read_bytes() == content


def test_other_batches_do_not_carry_the_archive(blueprint, tmp_path):
    reload = [Change(Stage.FILES, "reload", ReloadManager())]
    assert attachment_of(reload, with_archive(blueprint, tmp_path, b"engine")) == b""


def test_memory_does_not_grow_by_an_archive_for_each_host(blueprint, tmp_path):
    bundled, inputs = with_archive(blueprint, tmp_path, random.randbytes(SIZE)), []

    def run(host, stdin, seconds):
        inputs.append(list(stdin))
        return 0, BEGINS, ""

    def install(_):
        script = batch_script(INSTALL, bundled, "debian", "", lock_wait=0)
        shell.change(HOST, script, seconds=60, attachment=attachment_of(INSTALL, bundled))

    shell = HostShell(SimpleNamespace(root=lambda host: Root(), run=run))
    tracemalloc.start()
    try:
        run_parallel(install, range(60))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert sum(len(part) for parts in inputs for part in parts) > 60 * SIZE
    assert peak < 20 * SIZE


@pytest.mark.parametrize("size", [0, 1, 32704, 32705, SIZE])
def test_ssh_gets_one_packet_at_a_time(size):
    data, parts = random.randbytes(size), []
    send_all(SimpleNamespace(out_max_packet_size=32768, sendall=parts.append), data)
    assert b"".join(parts) == data
    assert all(len(part) <= 32768 for part in parts)
