"""The twin: plain servers and Sentinels that boot from copies of the same disks, without the guard.

They need the same addresses, so they run in a network namespace of their own, which has no link to any other. Only the
thread that starts and reads them is in it.
"""

from __future__ import annotations

import ctypes
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from tests.kit.lab.common import run
from tests.kit.processes import kill_working_in

CLONE_NEWNET = 0x40000000
OF_THE_HOST = ("dir ", "pidfile ", "logfile ", "supervised ")


def start_twin(program, disks, directory, servers, boots, watch):
    """Boot each address after its seconds in `boots`, and call `watch`. Returns the future of its result."""
    shutil.copytree(disks, directory)
    thread = ThreadPoolExecutor(1)
    future = thread.submit(_live, directory, servers, boots, watch, program)
    thread.shutdown(wait=False)
    return future


def _live(directory, servers, boots, watch, program):
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "the twin got no network of its own")
    lines = ["link set lo up", *(f"address add {host.name}/32 dev lo" for host in directory.iterdir())]
    run("ip", "-batch", "-", stdin="\n".join(lines) + "\n")
    processes = []
    start = time.monotonic()
    try:
        for place in sorted([*servers.places, *servers.sentinels], key=lambda place: boots[place[0]]):
            time.sleep(max(start + boots[place[0]] - time.monotonic(), 0))
            address, port = place
            data = directory / address / f"data/{port}"
            deployed = directory / address / f"config/{port}.conf"
            if data.exists() and deployed.exists():  # else the cut came before this server was installed
                processes.append(_start(program, address, data, deployed, place in servers.sentinels))
        return watch()
    finally:
        for process in processes:
            process.kill()
            process.wait()
        kill_working_in(directory)


def _start(program, address, data, deployed, is_sentinel):
    rewritten = data / "started.conf"
    learned = rewritten.read_text().splitlines() if rewritten.exists() else []
    # Of a server's rewritten file, only its role counts: other lines may be settings of the guard.
    if is_sentinel and learned:
        lines = learned
    else:
        lines = deployed.read_text().splitlines() + [line for line in learned if line.startswith("replicaof ")]
    lines = [line for line in lines if not line.startswith(OF_THE_HOST)]
    (data / "twin.conf").write_text("\n".join([*lines, f"bind-source-addr {address}", ""]))
    words = ["setpriv", "--pdeathsig=KILL", *program, data / "twin.conf", *["--sentinel"] * is_sentinel]
    with (data / "twin.log").open("w") as log:
        return subprocess.Popen(words, cwd=data, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
