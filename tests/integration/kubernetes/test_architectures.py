"""One image for nodes with different architectures. The lab's nodes are x86_64, so an emulator runs the part for aarch64."""

from __future__ import annotations

import platform
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.kubernetes.node import Node
from tests.kit.kubernetes.node_ssh import ssh_to_nodes
from tests.kit.lab.common import install_missing
from tests.kit.pods.deployment import pods_of
from tests.kit.projects.environments import SHARDWRIGHT

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800)]
EMULATOR = "qemu-aarch64-static"
CTR = ("ctr", "--namespace=k8s.io", "images")
EMULATED = """
mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
mount --rbind /dev dev && mount --rbind /proc proc
LC_ALL=C PATH=/usr/local/bin:/bin:$PATH exec chroot . /bin/sh -c "$1"
"""
"""Runs a script in an image. The emulator is registered only in its user namespace, which needs Linux 6.7."""
SERVE = """
valkey-server --port 0 --unixsocket /tmp/socket --ignore-warnings ARM64-COW-BUG >/tmp/log &
for n in $(seq 300); do [ -S /tmp/socket ] || sleep 0.2; done
uname -m | awk '{ print $1 }' | sed 's/^/on /'
valkey-cli -s /tmp/socket ping
valkey-cli -s /tmp/socket shutdown nosave
"""


def build(directory: Path, *words: str) -> Path:
    """Run `shardwright bundle build`. Mirrors for tests may stand still, so their signatures may have expired."""
    command = [str(SHARDWRIGHT), *words, "--allow-expired", f"--output={directory}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stderr
    return Path(done.stdout.split()[-1])


def as_on_aarch64(node: Node, name: str, script: str) -> str:
    """Let the node's containerd unpack the image for aarch64, and run a script in that. Returns its output."""
    node.exec("mkdir", "-p", "/run/node/arm")
    node.exec(*CTR, "mount", "--rw", "--platform=linux/arm64", name, "/run/node/arm", timeout=300)
    try:
        for program in ("valkey-server", "busybox"):
            machine = node.exec("od", "-An", "-tu2", "-j18", "-N2", f"/run/node/arm/opt/engine/bin/{program}").stdout
            assert int(machine) == 183  # EM_AARCH64
        node.exec("mkdir", "/run/node/arm/dev", "/run/node/arm/proc")
        own = ("unshare", "--map-root-user", "--mount", "--wd=/run/node/arm")
        return node.exec(*own, "sh", "-ec", EMULATED, "sh", script, timeout=300).stdout
    finally:
        node.exec(*CTR, "unmount", "--rm", "/run/node/arm")


@pytest.mark.skipif(platform.machine() != "x86_64", reason="it emulates aarch64 on x86_64")
def test_a_node_with_another_architecture_gets_its_engine_by_the_command_of_the_hint(
    kubernetes: KubernetesCluster, tmp_path: Path
) -> None:
    if (lab := kubernetes.lab) is None:
        pytest.skip("the nodes of a cluster that somebody else runs are not ours to change")
    install_missing({EMULATOR: "qemu-user-static"})
    node, own = lab.node("n2"), build(tmp_path / "bundles", "bundle", "build", "--with-shell")
    with pods_of(lab, tmp_path, "none", "mixed") as pods, ssh_to_nodes(lab, tmp_path) as ssh:
        pods.kubectl(
            "create", "clusterrolebinding", "mixed", "--clusterrole=shardwright", "--serviceaccount=mixed:deployer"
        )
        bundled = ("engine: valkey", f"engine: {{product: bundled, bundle: {own}}}"), ("name: cache", "name: mixed")
        allow = ("--data", "allow=deletes-volumes")
        (node.home / "uname").write_text("#!/bin/sh\necho aarch64\n")
        node.exec("sh", "-c", "chmod +x /run/node/uname && mount --bind /run/node/uname /usr/bin/uname")
        try:
            pods.write(*bundled, ("  image: none\n", ssh.nodes()))
            before = [one.exec(*CTR, "list").stdout for one in lab.nodes]
            code, said = pods.run("deploy", *allow)
            assert (code, "[node-architecture] n2" in said) == (3, True), said
            assert ([one.exec(*CTR, "list").stdout for one in lab.nodes], pods.uids()) == (before, set())

            (hint,) = re.findall(r"hint: shardwright (bundle build [^;]*);", said)
            other = build(tmp_path / "bundles", *shlex.split(hint))
            pods.write(*bundled, ("  image: none\n", f"{ssh.nodes()}  bundles: [{other}]\n"))
            code, said = pods.run("deploy", *allow)
            assert (code, pods.whole()) == (0, True), said
            assert "nothing was changed" in pods.run("deploy")[1]
        finally:
            node.exec("umount", "/usr/bin/uname")
        name = pods.kubectl("get", "pod", "mixed-shard-1-0", "--output=jsonpath={.spec.containers[0].image}")
        tools = pods.shell("mixed-shard-1-0", "ls /bin; echo; busybox --list").split("\n\n")
        assert {*tools[0].split()} == {*tools[1].split(), "busybox"}
    listed = {one.exec(*CTR, "list", f"name=={name}").stdout for one in lab.nodes}
    assert ["linux/amd64,linux/arm64" in text and "pinned=pinned" in text for text in listed] == [True]
    words = ["image", "build", f"--bundle={other}", f"--bundle={own}", f"--out={node.home / 'both.tar'}"]
    by_hand = subprocess.run([str(SHARDWRIGHT), *words], capture_output=True, text=True, timeout=300).stdout.split()
    assert (by_hand[0], by_hand[1] in listed.pop()) == (name, True)
    node.exec(*CTR, "import", "--platform=linux/arm64", "/run/node/both.tar", timeout=300)
    assert as_on_aarch64(node, name, SERVE) == "on aarch64\nPONG\n"
    lab.kubectl("delete", "clusterrolebinding", "mixed")
    for one in lab.nodes:
        one.exec(*CTR, "remove", name)
