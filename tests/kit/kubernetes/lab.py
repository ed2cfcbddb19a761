"""A Kubernetes lab for tests: start and remove it, stop and start nodes, import images.

A lab keeps running when the process that made it ends. The next process finds it by name. Several labs can run at the
same time.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.kit.kubernetes import control_plane, worker
from tests.kit.kubernetes.build import build_directory, ensure_build
from tests.kit.kubernetes.network import CONTROL_PLANE, network_of
from tests.kit.kubernetes.node import Node, filled
from tests.kit.lab.common import LabError, cache_dir, install_missing, locked, run
from tests.kit.lab.probes import unmet_need

TOOLS = {"runc": "runc", "iptables": "iptables", "ip": "iproute2", "openssl": "openssl"}
DEFAULT_LAB = "lab"
READY_LIMIT = 120.0


class KubernetesLab:
    """One lab on this machine: a control plane, and the nodes n1, n2, ... in the zones z1, z2, ..."""

    def __init__(self, name: str = DEFAULT_LAB, say: Callable[[str], None] = lambda text: None) -> None:
        self.name = name
        self.home = cache_dir() / "kubernetes" / "labs" / name
        self.kubeconfig = self.home / "kubeconfig"
        self._lock = cache_dir() / "kubernetes" / "labs.lock"
        self.say = say

    @staticmethod
    def available() -> str | None:
        """None if a lab can run here; otherwise the reason, for skipping a test."""
        need = unmet_need(TOOLS)
        return f"a Kubernetes lab needs {need}" if need else None

    # --- life ----------------------------------------------------------------------------------

    def up(self, nodes: int = 3) -> None:
        """Make sure that a lab with this number of nodes runs.

        A running lab is kept, and its stopped nodes are started. If an earlier `up` was killed, the lab is made again.

        Raises:
            Unavailable: Kubernetes is not built yet, and can't be built here.
            LabError: it did not start, with the end of the log; or it already runs with another number of nodes.
        """
        build = self.prepare()
        with locked(self._lock):
            if self._runs():
                if len(self.nodes) != nodes:
                    raise LabError(f"lab {self.name} runs with {len(self.nodes)} nodes, wanted {nodes}: `down` first")
                for lost in [node.name for node in self.nodes if not node.first_process()]:
                    self.start(lost)
                return
            self._down()
            network = network_of(self.home)
            network.up(nodes)
            control = Node(self.home, build, network, CONTROL_PLANE)
            workers = [Node(self.home, build, network, number) for number in range(1, nodes + 1)]
            self._start(control, workers)
            (self.home / "lab.json").write_text(json.dumps({"build": str(build), "nodes": nodes}))

    def prepare(self) -> Path:
        """Build Kubernetes if needed, and install the tools that are missing. Returns the build directory."""
        build = ensure_build(self.say)  # first: without Go, nothing is installed
        install_missing(TOOLS, self.say)
        return build

    def _start(self, control: Node, workers: list[Node]) -> None:
        """Start everything. The nodes import their images while the API server starts."""
        control.boot()
        kubeconfig = control_plane.make_keys(control)
        for file in (self.kubeconfig, control.home / "kubeconfig"):
            file.touch(mode=0o600)
            file.write_text(kubeconfig)
        control_plane.start_etcd(control)
        control_plane.start_api(control)
        with ThreadPoolExecutor(len(workers)) as pool:
            list(pool.map(worker.start_containerd, workers))
        control.wait(
            "the API server to answer", lambda: self._says("get", "--raw", "/readyz") == "ok", "kube-apiserver"
        )
        control_plane.start_controllers(control)
        for node in workers:
            worker.start_agents(node, kubeconfig)
        self.kubectl("apply", "-f", "-", stdin=filled("objects.yaml", {"DNS": control.network.service(10)}))
        for node in workers:
            self.wait_ready(node, "")
        ready = ("rollout", "status", "deployment/coredns", f"--timeout={READY_LIMIT:g}s")
        self.kubectl("--namespace=kube-system", *ready, timeout=READY_LIMIT + 10)

    def down(self) -> None:
        """Stop and delete the lab, whatever its state."""
        with locked(self._lock):
            self._down()

    def _down(self) -> None:
        """Works with the names in the lab's network only, so that it can also remove an incomplete lab."""
        if not (self.home / "network.json").exists():
            return
        network = network_of(self.home)
        numbers = network.present()
        nodes = [Node(self.home, build_directory(), network, number) for number in numbers]
        for node in nodes:
            node.kill()
        for node in nodes:
            node.remove_cgroups()
        network.down()
        shutil.rmtree(self.home)

    def stop(self, node: str) -> None:
        """Simulate the loss of a node. From then on, services are reached through another node."""
        self.node(node).kill()
        living = [other for other in self.nodes if other.first_process()]
        if living:
            living[0].network.route_services(living[0].number)

    def start(self, node: str) -> None:
        """Boot a stopped node with its old disk."""
        found = self.node(node)
        known = self._ready(found)
        worker.start_containerd(found)
        worker.start_agents(found, self.kubeconfig.read_text())
        self.wait_ready(found, known)

    def restart_api(self) -> None:
        """Kill the API server and start it again. It takes a few seconds until it answers."""
        control = self.node("control-plane")
        control.end("kube-apiserver")
        control_plane.start_api(control)

    # --- what is there -------------------------------------------------------------------------

    @property
    def nodes(self) -> list[Node]:
        """The worker nodes n1, n2, ...; empty while the lab is down."""
        return [node for node in self._all() if node.number != CONTROL_PLANE]

    def node(self, name: str) -> Node:
        """A node by its name: ``n1``, or ``control-plane``."""
        found = {node.name: node for node in self._all()}
        if name not in found:
            raise LabError(f"lab {self.name} has no node {name}; it has: {', '.join(found) or 'none, it is down'}")
        return found[name]

    def _all(self) -> list[Node]:
        try:
            record = json.loads((self.home / "lab.json").read_text())
        except FileNotFoundError:
            return []
        network, build = network_of(self.home), Path(record["build"])
        return [Node(self.home, build, network, number) for number in range(record["nodes"] + 1)]

    def _runs(self) -> bool:
        """Whether the lab was started completely, and its control plane still runs."""
        return any(node.number == CONTROL_PLANE and node.first_process() for node in self._all())

    def kubectl(self, *words: str, stdin: str | None = None, timeout: float = 300) -> str:
        """Run kubectl as the administrator. Returns its output.

        Raises:
            LabError: it failed. The message has its output.
        """
        return run(*self.kubectl_command(*words), stdin=stdin, timeout=timeout).stdout

    def kubectl_command(self, *words: str) -> list[str]:
        """The command line of kubectl as the administrator."""
        return [str(build_directory() / "bin/kubectl"), f"--kubeconfig={self.kubeconfig}", *words]

    def _says(self, *words: str) -> str:
        """The output of kubectl; empty if it fails."""
        return run(*self.kubectl_command(*words), check=False).stdout.strip()

    def wait_ready(self, node: Node, known: str) -> None:
        """Wait until the kubelet reports the node as Ready again. `known` is the time of its last report."""
        node.wait("to be Ready", lambda: self._ready(node) not in ("", known), "kubelet")

    def _ready(self, node: Node) -> str:
        """When the kubelet last reported the node as Ready; empty if it is not."""
        path = '{.status.conditions[?(@.type=="Ready")]}'
        found = self._says("get", "node", node.name, f"-o=jsonpath={path}")
        condition = json.loads(found) if found else {}
        return str(condition["lastHeartbeatTime"]) if condition.get("status") == "True" else ""

    def import_image(self, archive: Path) -> None:
        """Import an OCI archive on every node."""
        for node in self.nodes:
            worker.import_image(node, archive)
