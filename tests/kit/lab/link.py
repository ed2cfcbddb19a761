"""A second site: some hosts of a lab stand behind a slow link, which a test can cut. This machine stays in the first site.

The kernel may lack netem. So these hosts get a bridge of their own, and a process carries the frames between two taps.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import select
import struct
import subprocess
import sys
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from tests.kit.lab.common import Unavailable, run

TUNSETIFF, TAP_WITHOUT_HEADER, CLONE_NEWNET = 0x400454CA, 0x1002, 0x40000000
CLIENT = 100
"""The number of the address that clients behind the link have."""


class Link:
    """While it is entered, `hosts` are `round_trip` seconds away. They stay behind the link when they boot."""

    def __init__(self, hosts, round_trip):
        self.network, self.round_trip = hosts[0].machine.network, round_trip
        self.numbers = [host.machine.number for host in hosts]
        self.near_tap, self.far_tap = f"{self.network.bridge}t1", f"{self.network.bridge}t2"

    def __enter__(self):
        if not Path("/dev/net/tun").exists():
            raise Unavailable("a link between sites needs /dev/net/tun")
        network = self.network
        run("ip", "link", "add", network.far_bridge, "type", "bridge", "forward_delay", "0")
        members = " ".join(map(str, (*self.numbers, CLIENT)))
        run("ip", "link", "set", network.far_bridge, "alias", members, "arp", "off", "up")
        taps = [_tap(self.near_tap), _tap(self.far_tap)]
        words = [sys.executable, "-m", __name__, str(self.round_trip / 2), *map(str, taps)]
        self.carrier = subprocess.Popen(words, stdin=subprocess.PIPE, pass_fds=taps, cwd=Path(__file__).parents[3])
        for tap in taps:
            os.close(tap)
        run("ip", "link", "set", self.far_tap, "master", network.far_bridge, "up")
        self.heal()
        for number in self.numbers:
            run("ip", "link", "set", network.port(number), "master", network.far_bridge)
        network.plug(CLIENT)
        return self

    def __exit__(self, *_):
        self.carrier.communicate(timeout=30)
        self.network.unplug(CLIENT)
        for number in self.numbers:
            run("ip", "link", "set", self.network.port(number), "master", self.network.bridge, check=False)
        run("ip", "link", "delete", self.network.far_bridge)

    def cut(self):
        run("ip", "link", "set", self.near_tap, "nomaster", "down")

    def heal(self):
        run("ip", "link", "set", self.near_tap, "master", self.network.bridge, "up")

    def beyond(self, action):
        """Call `action` as a client behind the link. The threads and processes that it starts are there, too."""

        def call():
            with Path("/run/netns", self.network.namespace(CLIENT)).open() as space:
                if ctypes.CDLL(None, use_errno=True).setns(space.fileno(), CLONE_NEWNET):
                    raise OSError(ctypes.get_errno(), "setns")
            return action()

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(call).result()


def _tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
    return tap


def _carry(delay, one, other):
    """Runs until its input is closed."""
    under_way = deque()
    while True:
        pause = max(0.0, under_way[0][0] - time.monotonic()) if under_way else None
        for source in select.select([0, one, other], [], [], pause)[0]:
            if source == 0:
                return
            under_way.append((time.monotonic() + delay, other if source == one else one, os.read(source, 65536)))
        while under_way and under_way[0][0] <= time.monotonic():
            with suppress(OSError):  # the link is cut
                os.write(*under_way.popleft()[1:])


if __name__ == "__main__":
    _carry(float(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
