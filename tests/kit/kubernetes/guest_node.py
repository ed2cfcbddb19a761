"""A node with a kernel of its own (User-Mode Linux), so that its pods can mount NFS.

It is slow. So it has a taint, and gets only the pods that ask for it with `ON_GUEST`.
With an older kernel, their probes only connect.
"""

from __future__ import annotations

import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from tests.kit.kubernetes import worker
from tests.kit.kubernetes.lab import KubernetesLab
from tests.kit.kubernetes.node import Node, filled
from tests.kit.lab.common import LabError, run
from tests.kit.lab.guest import Guest
from tests.kit.lab.guest_kernel import fastest_kernel

NUMBER = 9
ON_GUEST = f"  nodeSelector: {{kubernetes.io/hostname: n{NUMBER}}}\n  tolerations: [{{key: guest, operator: Exists}}]\n"
"""Lines for the section `kubernetes` of a `cluster.yml`."""
_PATH = "PATH=/run/build/bin:$PATH"


class GuestNode(Node):
    """Runs the daemons of a node in a guest. The guest ends with `stack`."""

    start_limit = 300.0

    def __init__(self, lab: KubernetesLab, stack: ExitStack) -> None:
        super().__init__(lab.home, lab.nodes[0].build, lab.nodes[0].network, NUMBER)
        self.gateway, self._stack = f"{self.network.prefix}.0.1", stack
        self.guest = Guest(self.home, self.network, NUMBER, self.home / "disk")
        self.guest.memory = "2G"
        self.guest.program = fastest_kernel()

    def boot(self) -> None:
        """Start the kernel, with an empty disk."""
        self.home.mkdir()
        self._stack.callback(shutil.rmtree, self.home)
        run("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", self.home / "disk", "2G")
        self._stack.enter_context(self.guest)
        values = {"HOME": str(self.home), "BUILD": str(self.build), "GATEWAY": self.gateway}
        self.guest.exec(filled("guest-init", values))

    def start(self, program: str, *options: str) -> None:
        """See `Node.start`."""
        self.guest.exec(f"{_PATH} setsid --fork {program} {shlex.join(options)} >>/run/node/{program}.log 2>&1")

    def exec(
        self, *command: str, check: bool = True, timeout: float = 60, stdin: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """See `Node.exec`."""
        code, out, err = self.guest.run(None, f"{_PATH} {shlex.join(command)}", stdin or "", timeout)
        if check and code:
            raise LabError(f"{self.name}: {shlex.join(command)}: exit {code}: {err or out}")
        return subprocess.CompletedProcess(command, code, out, err)

    def make_cgroups(self) -> None:
        """See `Node.make_cgroups`."""
        self.exec("mkdir", f"/sys/fs/cgroup/{self.cgroup}")


@contextmanager
def guest_node(lab: KubernetesLab) -> Iterator[GuestNode]:
    """Add the node to a running lab. At the end it is killed and removed."""
    with ExitStack() as stack:
        node = GuestNode(lab, stack)
        stack.callback(lab.kubectl, "delete", "node", node.name, "--ignore-not-found")
        if not fastest_kernel().is_fast:
            lab.kubectl("apply", "-f", "-", stdin=filled("guest-probes.yaml", {}))
        worker.start_containerd(node)
        route = ("route", "replace", node.network.pods_of(NUMBER), "via", node.address)
        run("ip", *route)
        for other in lab.nodes:
            run("ip", "-n", other.namespace, *route)
            node.exec("ip", "route", "add", node.network.pods_of(other.number), "via", other.address)
        # Newer guest kernels can't translate addresses. So another node does that, and must see the replies, too.
        proxy = lab.nodes[0]
        node.exec("ip", "route", "add", node.network.services, "via", proxy.address)
        rule = f"POSTROUTING -t nat -s {node.network.pods_of(NUMBER)} -j MASQUERADE".split()
        proxy.exec("iptables", "-A", *rule)
        stack.callback(proxy.exec, "iptables", "-D", *rule)
        worker.start_agents(node, lab.kubeconfig.read_text(), with_proxy=False)
        lab.wait_ready(node, "")
        lab.kubectl("taint", "node", node.name, "guest:NoSchedule")
        yield node
