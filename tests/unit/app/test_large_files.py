"""A file of another tool that exceeds its limit is refused by its size, before any of it is read."""

import os
import tracemalloc
from pathlib import Path

import pytest

from shardwright.adapters import ssh_config
from shardwright.app.project.image_project import project_files
from shardwright.app.project.tool_image import write_tool_image
from shardwright.errors import ShardwrightError
from shardwright.platforms.kubernetes.control.client import kubeconfig_loader
from shardwright.platforms.kubernetes.control.images.image_libraries import surroundings
from shardwright.spec.local_files.regular_files import read_configuration

KUBECONFIG = """
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://127.0.0.1:6443"}}]
users: [{name: u, user: {tokenFile: large}}]
"""


def log_in_with_token(file):
    file.with_name("kubeconfig").write_text(KUBECONFIG)
    kubeconfig_loader.load(str(file.with_name("kubeconfig")), "")


def pack(file):
    file.rename(file.with_name("cluster.yml"))
    project_files(file.parent)


def add_program(file):
    file.chmod(0o755)
    write_tool_image(file.with_name("tool.tar"), None, {}, [str(file)], None)


@pytest.mark.parametrize(
    ("read", "limit"),
    [
        pytest.param(lambda file: list(ssh_config.lines_of(file)), "33,554,432", id="ssh-configuration"),
        pytest.param(lambda file: kubeconfig_loader.load(str(file), ""), "33,554,432", id="kubeconfig"),
        pytest.param(log_in_with_token, "33,554,432", id="token"),
        pytest.param(pack, "1,073,741,824", id="project"),
        pytest.param(add_program, "1,073,741,824", id="program"),
        pytest.param(surroundings, "1,073,741,824", id="busybox"),
    ],
)
def test_a_large_file_is_refused_unread(tmp_path, read, limit):
    file = tmp_path / "large"
    file.touch()
    os.truncate(file, (1 << 30) + 1)
    tracemalloc.start()
    try:
        with pytest.raises((ShardwrightError, OSError), match=f"more than {limit} bytes"):
            read(file)
        assert tracemalloc.get_traced_memory()[1] < 5_000_000
    finally:
        tracemalloc.stop()


def test_a_configuration_may_be_a_pipe_or_empty_but_not_endless():
    reader, writer = os.pipe()
    os.write(writer, b"Host *\n")
    os.close(writer)
    assert read_configuration(f"/dev/fd/{reader}") == b"Host *\n"
    os.close(reader)
    assert read_configuration(Path(os.devnull)) == b""
    with pytest.raises(OSError, match="more than 33,554,432 bytes"):
        read_configuration("/dev/zero")
