"""Runs the command line, pyinfra or Ansible, lists its effects in a file, and ends it at one of them.

    python -m tests.faults.ends.ending ENDING NUMBER PATTERN hosts|pods shardwright|pyinfra|ansible-playbook ARGUMENTS...

Only effects that match the pattern count. The first has the number 1, so 0 lets the run finish.
"""

from __future__ import annotations

import sys

if __name__ == "__main__" and sys.argv[5] == "pyinfra":
    __import__("gevent.monkey").monkey.patch_all()  # as pyinfra does, before all other imports

import os
import re
import runpy
import signal
import threading
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

from tests.kit.failures import effects
from tests.kit.ports import block

SIGNALS = {"kill": signal.SIGKILL, "kill-during": signal.SIGKILL, "interrupt": signal.SIGINT, "freeze": signal.SIGSTOP}
ENDINGS = (*SIGNALS, "error", "silence")
EFFECTS, LAST_EFFECT = "effects.txt", "last-effect.txt"
DURING = 0.3
"""Seconds from the start of an effect until `kill-during` strikes, unless the effect ends sooner."""


class Ending:
    def __init__(self, kind, number, pattern):
        self.kind, self.number, self.pattern = kind, number, pattern
        self.group, self.silent_peer = os.getpid(), None
        self.previous = self.last = ""
        self.turn = threading.Lock()

    def handle(self, request):
        if request.peer == self.silent_peer:
            return request.time_out()
        if not request.effect:
            return request.send()
        # Effects of other threads wait for the last one. Otherwise a run could never end between two servers.
        with self.turn:
            is_last = self._count(f"{request.peer} {request.effect}")
            if is_last and self.kind in SIGNALS:
                return self._send_and_signal(request)
        if not is_last:
            return request.send()
        if self.kind == "error":
            self._announce()
            return request.refuse()
        request.send()
        self.silent_peer = request.peer
        self._announce()
        return request.time_out()

    def _count(self, name):
        """Whether the run ends at this effect."""
        # How often a pause is renewed depends on time.
        is_renewal = name == self.previous and name.endswith("CLIENT PAUSE")
        self.previous = name
        if is_renewal or not re.search(self.pattern, name):
            return False
        with Path(EFFECTS).open("a") as file:
            print(name, file=file)
        count = len(Path(EFFECTS).read_text().splitlines())  # each task of Ansible has its own process
        if count == self.number:
            self.last = name
        return count == self.number

    def _send_and_signal(self, request):
        if self.kind == "kill-during":
            threading.Timer(DURING, self._signal).start()
        try:
            return request.send()
        finally:
            self._signal()

    def _signal(self):
        self._announce()
        os.killpg(self.group, SIGNALS[self.kind])  # the group, as a terminal or a CI runner does
        time.sleep(0.05)  # lets the main thread take the signal

    def _announce(self):
        Path(LAST_EFFECT).write_text(self.last)


def run_command_line():
    runpy.run_module("shardwright.frontends.cli", run_name="__main__")


def reconcile_once():
    """Stop the reconciler after its first deploy, as the kubelet would. The exit code says whether that was proved."""
    results = []

    def stop_after_a_deploy(port):
        while not results:
            time.sleep(0.3)
            with suppress(OSError), closing(HTTPConnection("127.0.0.1", port, timeout=20)) as connection:
                connection.request("GET", "/metrics")
                metrics = connection.getresponse().read().decode()
                results.extend(re.findall(r'reconcile_deploys_total{result="(?!postponed)(\w+)"} [1-9]', metrics))
        os.kill(os.getpid(), signal.SIGTERM)

    with block() as ports, suppress(SystemExit):
        sys.argv += ["--listen", f"127.0.0.1:{ports[0]}"]
        threading.Thread(target=stop_after_a_deploy, args=(ports[0],), daemon=True).start()
        run_command_line()
    sys.exit(int(results != ["proved"]))


def main():
    _, kind, number, pattern, platform, *sys.argv = sys.argv
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell ignores it for its background jobs
    handle = Ending(kind, int(number), pattern).handle
    effects.watch_servers(handle)
    if platform == "pods":
        effects.watch_api(handle)
    else:
        effects.watch_hosts(handle)
    if "backup" in sys.argv:
        effects.watch_backups(handle)
    if sys.argv[0] == "pyinfra":
        runpy.run_module("pyinfra", run_name="__main__")
    elif sys.argv[0] == "ansible-playbook":
        # Tasks leave the group, and Ansible passes SIGINT on to them. A lost runner takes them along, too.
        if kind != "interrupt":
            os.setsid = lambda: None
        runpy.run_module("ansible.cli.playbook", run_name="__main__")
    elif sys.argv[1] == "reconcile":
        reconcile_once()
    else:
        run_command_line()


if __name__ == "__main__":
    main()
