"""Nothing meant for a lab leaves the machine when the lab is down, and no route stays.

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
from tests.kit.waiting import wait_for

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
LEAVE_A_CLIENT = """
import subprocess, sys
subprocess.Popen([sys.executable, "-uc", sys.argv[1]], env={}, start_new_session=True)
lab.down()
"""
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
        # It does not get the mark of the labs that this process has used.
        self._entry = ["prlimit", "--locks=unlimited", "nsenter", f"--target={first.pid}", "--net", "--mount"]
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
def test_a_client_that_outlives_its_test_run_fails_on_this_machine(machine: Machine, up: str) -> None:
    routes = machine.routes()
    test_run = machine.python(up + LEAVE_A_CLIENT, CLIENT)
    addresses = test_run.stdout.readline().split()
    assert test_run.wait(120) == 0
    next_run = machine.python(up + "lab.down()")
    assert (next_run.communicate(timeout=120)[0].split(), next_run.returncode) == (addresses, 0)
    wait_for(lambda: len(now := machine.routes()) == len(set(now)), "the end of the second fence")

    errors = {connect(test_run, address) for address in addresses}
    assert (errors, machine.packets_sent()) == ({"EHOSTUNREACH"}, 0)
    connect(test_run, "203.0.113.1")
    assert machine.packets_sent() > 0, "the counter must see what does leave"

    test_run.stdin.close()
    wait_for(lambda: machine.routes() == routes, "the routes of before")


def test_a_client_from_another_terminal_fails_on_this_machine(machine: Machine) -> None:
    routes = machine.routes()
    listen = "import socket; server = socket.create_server(('', 6379)); print(f'{net.prefix}.0.1'); input(); lab.down()"
    owner, client = machine.python(KUBERNETES + listen), machine.python(CLIENT)
    addresses = owner.stdout.readline().split()
    balancer, server = addresses[-1], owner.stdout.readline().strip()
    assert {connect(client, address) for address in (balancer, server)} == {"EINPROGRESS"}
    owner.communicate("down\n", timeout=120)

    errors = {connect(client, address) for address in addresses}
    assert (errors, machine.packets_sent()) == ({"EHOSTUNREACH"}, 0)

    client.stdin.close()
    wait_for(lambda: machine.routes() == routes, "the routes of before")


@pytest.mark.parametrize("verb", ["status", "deploy"])
def test_a_command_for_the_labs_inventory_sends_nothing_when_the_lab_is_gone(machine, tmp_path, verb):
    environment = shutil.copytree(ROOT / "inventories/lab", tmp_path / "lab")
    spec = environment / "cluster.yml"
    lines = [line for line in spec.read_text().splitlines() if not line.startswith("  key:")]
    spec.write_text("\n".join(lines).replace("/var/cache/shardwright-lab", str(tmp_path)))
    output = machine.run(f"SHARDWRIGHT_PASSWORD={CANARY}", "env", f"--chdir={tmp_path}", SHARDWRIGHT, verb, environment)
    assert "labs/lab/ssh_config" in output
    assert machine.packets_sent() == 0
