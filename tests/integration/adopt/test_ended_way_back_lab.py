"""The way back of a takeover ends after each of its effects. A single server shows the most: no replica hides a gap."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.hosts import old_setups as setups
from tests.kit.lab import Lab
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

KEYS = {"before the takeover": "1", "after the takeover": "2"}
COUNTER = """\
#!/bin/sh
/usr/bin/{program} "$@"
status=$?
if grep -q way-back /proc/self/cgroup; then
    echo "{program} $*" >>/run/effects
    while [ "$(wc -l </run/effects)" = "$(cat /run/last-effect)" ]; do sleep 0.1; done
fi
exit $status
"""
"""Counts the calls of a program by the script, and holds it up after the last one."""


class WayBack:
    """Debian's server after its takeover. Each write of the script ends with `sync`; all else is `systemctl`."""

    def __init__(self, lab: Lab, directory: Path) -> None:
        self.lab, self._image = lab, directory / "image"
        (self.host,) = lab.fresh(1)
        setups.install(self.host, "redis-server")
        self.old = setups.debian_server(self.host, "appendonly yes")
        self.old.client.set("before the takeover", "1")
        project = setups.Adopted(directory / "project", self.old, "--standalone")
        done = project.shardwright("deploy", ".", "--allow", "take-over,restarts-without-replica", timeout=600)
        assert done.code == 0, done
        self.old.client.set("after the takeover", "2")
        for program in ("sync", "systemctl"):
            setups.write(self.host, f"/usr/local/bin/{program}", COUNTER.format(program=program))
        self.host.exec("chmod 755 /usr/local/bin/* && rm -rf /var/cache/apt /var/log/journal")
        self.host.machine.shutdown()
        subprocess.run(["cp", "-a", self.host.machine.files, self._image], check=True)

    def begin(self, last: int) -> bool:
        """Start on the disk that the takeover has left. Returns as `go_on` does."""
        self.host.machine.kill()
        shutil.rmtree(self.host.machine.files)
        subprocess.run(["cp", "-a", self._image, self.host.machine.files], check=True)
        self.lab.start(self.host)
        wait_for(self.old.answers, "our server answers")
        self.host.exec(f"install -m 666 /dev/null /run/effects && echo {last} >/run/last-effect")
        self.host.exec("systemd-run -u way-back sh /etc/shardwright/trial/6379.give-back")
        return self.go_on(last)

    def go_on(self, last: int) -> bool:
        """Let the script run until it has had that many effects. Returns False if it ends before."""
        self.host.exec(f"echo {last} >/run/next && mv /run/next /run/last-effect")
        wait_for(lambda: len(self.effects()) >= last or self._has_ended(), f"effect {last}", 300)
        return len(self.effects()) >= last

    def interrupt(self) -> None:
        """Like Ctrl-C, to the script's process group."""
        pid = int(self.host.exec("systemctl show --value -p MainPID way-back").stdout)
        assert pid > 1, self.host.exec("cat /run/effects; journalctl -u way-back").stdout
        self.host.exec(f"kill -INT -{pid}")

    def effects(self) -> list[str]:
        return self.host.exec("cat /run/effects").stdout.splitlines()

    def _has_ended(self) -> bool:
        return self.host.exec("systemctl -q is-active way-back", check=False).returncode != 0

    def assert_is_back(self, keys: dict[str, str]) -> None:
        assert self.old.unit_state() == ("active", "enabled")
        assert self.host.exec("systemctl is-enabled shardwright-trial@6379", check=False).stdout == "disabled\n"
        assert self.old.client.mget([*keys]) == [*keys.values()]


@pytest.fixture(scope="module")
def way_back(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> WayBack:
    return WayBack(lab, tmp_path_factory.mktemp("way-back"))


def test_no_interrupt_ends_it_once_the_server_has_stopped(way_back: WayBack) -> None:
    last, interrupts = 1, 0
    way_back.begin(last)
    while way_back.go_on(last):
        if interrupts or not way_back.old.answers():
            way_back.interrupt()
            interrupts += 1
        last += 1
    way_back.assert_is_back(KEYS)
    assert interrupts > 1


def test_a_host_that_crashes_after_any_effect_serves_all_keys_and_can_go_on(way_back: WayBack) -> None:
    lab, old, last = way_back.lab, way_back.old, 1
    while way_back.begin(last):
        print(last, way_back.effects()[-1])
        lab.stop(old.host)
        lab.power_on(old.host)
        wait_for(old.answers, "one of the two services has started by itself", 120)
        assert old.client.mget([*KEYS]) == [*KEYS.values()]
        old.client.set("after the crash", "3")
        old.host.exec("systemctl is-system-running --wait", check=False)
        old.give_back()
        way_back.assert_is_back(KEYS | {"after the crash": "3"})
        last += 1
    way_back.assert_is_back(KEYS)
    assert last > 10
