"""Makes a node a worker: starts containerd with the lab's images, the kubelet and kube-proxy."""

from __future__ import annotations

from pathlib import Path

from tests.kit.kubernetes.node import Node

IMPORT = ("ctr", "--namespace=k8s.io", "images", "import")


def start_containerd(node: Node) -> None:
    """Boot the node, start containerd and import the images of the build."""
    node.boot()
    values = {"PODS": node.network.pods_of(node.number)}
    node.write("containerd.toml", "containerd.toml", values)
    node.write("cni/10-pods.conflist", "cni.conflist", values)
    node.start("containerd", "--config=/run/node/containerd.toml")
    node.wait("containerd to answer", lambda: node.exec("ctr", "version", check=False).returncode == 0, "containerd")
    for image in sorted((node.build / "images").glob("*.tar")):
        import_image(node, image)


def import_image(node: Node, archive: Path) -> None:
    """Import an OCI archive on the node, for its kubelet."""
    node.exec(*IMPORT, str(archive), timeout=300)


def start_agents(node: Node, kubeconfig: str, *, with_proxy: bool = True) -> None:
    """Start the kubelet, which registers the node at the API server, and kube-proxy."""
    node.make_cgroups()
    (node.home / "kubeconfig").write_text(kubeconfig)
    (node.home / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    values = {"ADDRESS": node.address, "DNS": node.network.service(10), "UNIQUE": node.cgroup}
    node.write("kubelet.yaml", "kubelet.yaml", values)
    common = ("--kubeconfig=/run/node/kubeconfig", f"--hostname-override={node.name}")
    zone = f"--node-labels=topology.kubernetes.io/zone=z{node.number}"
    node.start("kubelet", *common, "--config=/run/node/kubelet.yaml", f"--node-ip={node.address}", zone)
    if with_proxy:
        proxy = (f"--cluster-cidr={node.network.pods}", "--proxy-mode=iptables", "--conntrack-max-per-core=0")
        node.start("kube-proxy", *common, *proxy)
