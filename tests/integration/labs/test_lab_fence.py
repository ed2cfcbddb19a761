"""Nothing meant for a lab leaves the machine when the lab is gone, and no two runs share a lab.

The machine is a network namespace. Its default route leads to a link that ends in it, and a rule counts the packets.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.kit.lab import Lab
from tests.kit.lab.common import TOOLS, install_missing, run
from tests.kit.projects.environments import CANARY, ROOT, SHARDWRIGHT

pytestmark = pytest.mark.lab

SETUP = """
export PATH=$PATH:/usr/sbin:/sbin
mount -t tmpfs tmpfs /run
mount -t sysfs sysfs /sys
ip link set lo up
ip link add uplink type veth peer name end
ip address add 198.51.100.2/24 dev uplink
ip link set end up
ip link set uplink up
ip route add default via 198.51.100.1
iptables -A OUTPUT -o uplink
echo ready
exec cat
"""
HOSTS = """
from types import SimpleNamespace
from tests.kit.lab import Lab, nat, network
lab = Lab()
net = network.network_of(lab.home)
net.up()
net.plug(1)
nat.Router(SimpleNamespace(address=net.address(1), machine=SimpleNamespace(network=net, number=1)))
print(net.address(1), net.gateway, nat.PRIVATE, flush=True)
"""
KUBERNETES = """
from tests.kit.kubernetes import KubernetesLab, network
lab = KubernetesLab()
net = network.network_of(lab.home)
net.up(1)
print(net.address(0), f"{net.prefix}.65.2", net.service(1), f"{net.prefix}.192.1", flush=True)
"""
OWN_LAB = """
import sys
from tests.kit.lab import Lab, network
lab = Lab.of_this_run("same-file")
lab.down()
net = network.network_of(lab.home)
net.up()
print(net.bridge, flush=True)
sys.stdin.read()
"""
UNFENCE = (sys.executable, "-m", "tests.kit.lab", "unfence")
CLIENT = """
import errno, socket, sys
connections = []
for address in sys.stdin:
    connections.append(socket.socket())
    connections[-1].setblocking(False)
    print(errno.errorcode[connections[-1].connect_ex((address.strip(), 6379))])
"""


class Machine:
    """A machine without a way out. Its processes end with `stack`."""

    def __init__(self, cache: Path, stack: ExitStack) -> None:
        self._stack = stack
        first = self._start("unshare", "--net", "--mount", "sh", "-ec", SETUP)
        assert first.stdout.readline() == "ready\n"
        self._entry = ["nsenter", f"--target={first.pid}", "--net", "--mount"]
        self._entry += ["env", f"--chdir={ROOT}", f"SHARDWRIGHT_LAB_CACHE={cache}"]

    def _start(self, *words: str) -> subprocess.Popen[str]:
        return self._stack.enter_context(
            subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        )

    def python(self, *words: str) -> subprocess.Popen[str]:
        return self._start(*self._entry, sys.executable, "-uc", *words)

    def run(self, *words) -> str:
        done = run(*self._entry, *words, check=False)
        return done.stdout + done.stderr

    def routes(self) -> list[str]:
        return [route["dst"] for route in json.loads(run(*self._entry, "ip", "-json", "route").stdout)]

    def packets_sent(self) -> int:
        return int(run(*self._entry, "iptables", "-nvxL", "OUTPUT", "1").stdout.split()[0])


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    if reason := Lab.available():
        pytest.skip(reason)
    install_missing(TOOLS)
    with ExitStack() as stack:
        yield Machine(tmp_path, stack)


def connect(client: subprocess.Popen[str], address: str) -> str:
    print(address, file=client.stdin, flush=True)
    return client.stdout.readline().strip()


@pytest.mark.parametrize("up", [HOSTS, KUBERNETES], ids=["hosts", "kubernetes"])
def test_a_client_that_starts_after_the_labs_end_fails_until_the_fence_is_removed(machine, up):
    routes = machine.routes()
    output = machine.run(sys.executable, "-c", up + "lab.down()")
    addresses = output.splitlines()[0].split()
    assert output.count("python3 -m tests.kit.lab unfence") == 1
    next_output = machine.run(sys.executable, "-c", up + "lab.down()")
    assert next_output.split() == addresses, "the next lab takes the same addresses, and the notice is not repeated"

    client = machine.python(CLIENT)
    assert {connect(client, address) for address in addresses} == {"EHOSTUNREACH"}
    assert machine.packets_sent() == 0
    connect(client, "203.0.113.1")
    assert machine.packets_sent() > 0, "the counter must see what does leave"

    machine.run(*UNFENCE)
    assert machine.routes() == routes


@pytest.mark.parametrize(("up", "bridge"), [(HOSTS, "swl0"), (KUBERNETES, "swk0")], ids=["hosts", "kubernetes"])
def test_the_fence_stands_if_a_lab_never_gets_its_down(machine, up, bridge):
    addresses = machine.run(sys.executable, "-c", up).splitlines()[0].split()
    assert "wanted no lab" in machine.run(*UNFENCE)
    assert machine.run("ip", "link", "delete", bridge) == ""

    client = machine.python(CLIENT)
    assert {connect(client, address) for address in addresses} == {"EHOSTUNREACH"}
    assert machine.packets_sent() == 0


@pytest.mark.long
def test_two_runs_of_one_file_get_two_labs_and_a_third_removes_that_of_a_killed_run(machine):
    killed = machine.python(OWN_LAB)
    first_bridge = killed.stdout.readline().strip()
    second_bridge = machine.python(OWN_LAB).stdout.readline().strip()
    assert first_bridge != second_bridge
    assert {first_bridge, second_bridge} <= set(machine.run("ls", "/sys/class/net").split())

    killed.kill()
    killed.wait(60)
    machine.run(sys.executable, "-c", "from tests.kit.lab import Lab; Lab.of_this_run('another-file')")

    links = machine.run("ls", "/sys/class/net").split()
    assert first_bridge not in links
    assert second_bridge in links


@pytest.mark.parametrize("verb", ["status", "deploy"])
def test_a_command_for_the_labs_inventory_sends_nothing_when_the_lab_is_gone(machine, tmp_path, verb):
    environment = shutil.copytree(ROOT / "inventories/lab", tmp_path / "lab")
    spec = environment / "cluster.yml"
    lines = [line for line in spec.read_text().splitlines() if not line.startswith("  key:")]
    spec.write_text("\n".join(lines).replace("/var/cache/shardwright-lab", str(tmp_path)))
    output = machine.run(f"SHARDWRIGHT_PASSWORD={CANARY}", "env", f"--chdir={tmp_path}", SHARDWRIGHT, verb, environment)
    assert "labs/lab/ssh_config" in output
    assert machine.packets_sent() == 0
