"""A primary on real NFS whose export is replaced. It runs in a guest; the other servers run on this machine."""

from __future__ import annotations

import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.hosts.nfs import Host, nfs
from tests.kit.lab import Lab
from tests.kit.lab.guest import Guest, NfsServer
from tests.kit.lab.guest_connections import GuestConnections
from tests.kit.lab.network import network_of
from tests.kit.loopback.local_shell import local_shell
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

from shardwright.app import remount as remounting
from shardwright.app.environment import load
from shardwright.app.front_end import FrontEnd
from shardwright.app.open_session import open_session
from shardwright.app.request import Request
from shardwright.app.run import run_stages
from shardwright.app.session import Session
from shardwright.errors import ApplyError, PlanError
from shardwright.model.run import Command
from shardwright.platforms.hosts.changes.plan import Stage
from shardwright.platforms.hosts.control.host_access import HostAccess
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.spec.model import HostSpec

__all__ = ["nfs"]
pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

SPEC = """\
name: stale
engine: bundled
spread: none
security: {{open: true}}
service_manager: direct
user: ""
settings: {{cluster-node-timeout: 600000}}
hosts: [{{name: h1, address: {guest}, ports: [7001]}}, {{name: h2, address: {here}, ports: [7002, 7003, 7004, 7005, 7006]}}]
storage: [{{use: data, path: /srv/data, server: {here}, export: "/export/{{host}}"}}]
"""
SERVER = "{0} --bind {1} --bind-source-addr {1} --port {2} --cluster-enabled yes --protected-mode no --appendonly yes"
KEYS = {f"key-{n}": f"value-{n}" for n in range(60)}


class Patient(HostShell):
    """Runs the scripts of h1 in the guest, and those of h2 here. Looks only at storage and processes, without limits."""

    def __init__(self, guest: Guest) -> None:
        super().__init__(GuestConnections(guest))

    def _run(self, host: HostSpec, boot: str, script: str, seconds: float):  # type: ignore[no-untyped-def]
        lines = [line for line in script.splitlines() if line.startswith("  main) main ")]
        for line in lines:
            script = script.replace(line, "  main) together instances mounts processes; say end ;;")
        return (super() if host.name == "h1" else local_shell())._run(host, boot, script, 5 * seconds)


@pytest.fixture
def host(lab: Lab, nfs: NfsServer, tmp_path: Path) -> Iterator[Host]:
    """The guest, while all six servers run."""
    network, spec, engine = network_of(lab.home), tmp_path / "cluster.yml", bundled_binary()
    spec.write_text(SPEC.format(guest=network.address(1), here=nfs.address))
    (nfs.directory / "h1").chmod(0o1777)
    with Guest(lab.home / "guest", network, 1) as guest, ExitStack() as ending:
        made = Host(guest, spec)
        assert made.apply(Stage.MOUNTS).failure is None
        guest.share(engine.parents[1])
        data, pidfile, config = made.server.data, Path(made.server.pidfile), Path(made.server.config)
        guest.exec(f"mkdir -p {data} {pidfile.parent} {config.parent} && : >{config.parent}/7001.expected")
        guest.exec(f"cd {data}; {SERVER.format(engine, guest.address, 7001)} --pidfile {pidfile} >/jobs/log 2>&1 &")
        for port in range(7002, 7007):
            (tmp_path / str(port)).mkdir()
            words = [*shlex.split(SERVER.format(engine, nfs.address, port)), "--logfile", "log"]
            ending.callback(ending.enter_context(subprocess.Popen(words, cwd=tmp_path / str(port))).kill)
        yield made
        print((guest.home / "jobs/log").read_text())


def test_a_replica_takes_over_and_then_the_export_is_mounted_again(host: Host, nfs: NfsServer, tmp_path: Path) -> None:
    environment = load(host.spec)
    access = HostAccess(environment.spec, environment.blueprints, Patient(host.guest))

    def session() -> Session:
        return Session(environment, HostsPlatform(), Request(Command.REMOUNT))

    def remount(*allow: str, dry: bool = False):
        request = Request(Command.REMOUNT, dry, allow, tmp_path / "reports")
        with open_session(environment, request, FrontEnd()) as opened:
            opened.site.access, opened.platform = access, replace(opened.platform, lock=None, supervisor=None)
            return run_stages(opened, [remounting.remount])

    def clients() -> redis.RedisCluster:
        return redis.RedisCluster(nfs.address, 7002, socket_timeout=60, decode_responses=True)

    with session().context() as context:
        environment.mode.deploy(context, extra_findings=(), saved_plan=None)
    clients().mset_nonatomic(KEYS)
    primary = redis.Redis(host.guest.address, 7001, socket_timeout=120)
    assert (primary.role()[0], primary.dbsize() > 0) == (b"master", True)
    assert remount(dry=True).notes == ()
    nodes = nfs.directory / "h1/stale/7001/nodes.conf"  # a server exits if it can't save it, so gossip must be over
    wait_for(lambda: time.time() - nodes.stat().st_mtime > 20, "the primary has heard all news", 300)

    nfs.stop()
    shutil.rmtree(nfs.directory / "h1")
    nfs.start()
    host.guest.exec("! stat -f /srv/data", timeout=300)
    assert primary.ping(), "PING does not notice"
    primary.bgsave()
    wait_for(lambda: primary.info("persistence")["rdb_last_bgsave_status"] == "err", "the snapshot has failed")
    with session().context() as context:
        (found,) = (f for f in environment.mode.status(context).findings if f.code == "persistence-failing")
    assert (found.subject, "storage remount" in found.hint) == ("h1:7001", True)

    with pytest.raises(ApplyError, match="can't be mounted again"):
        remount("adopts-mount")
    nfs.stop()
    subprocess.run(["install", "-d", "-m", "1777", nfs.directory / "h1"], check=True)
    nfs.start()

    *planned, consent = remount(dry=True).notes
    assert consent.startswith("needs --allow adopts-mount")
    assert planned[0].startswith("would fail over from h1:7001 to h2:"), planned
    with pytest.raises(PlanError, match=r"adopts-mount.* has no data of h1:7001") as refused:
        remount()
    assert not refused.value.changes
    assert primary.role()[0] == b"master"

    changes = [text for _, text in remount("adopts-mount").record.host_changes]
    assert changes == [*(line.removeprefix("h1: would ") for line in planned[-3:]), "give up the data of h1:7001"]
    assert clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]
    host.guest.exec("echo again >/srv/data/written && ! pidof valkey-server && ! grep ' /mnt ' /proc/mounts")
    assert (nfs.directory / "h1/written").read_text() == "again\n"
    host.guest.exec("! ls /etc/shardwright/stale/7001.expected")


def test_systemd_does_not_restart_a_killed_server(lab: Lab) -> None:
    (one,) = lab.fresh(1)
    stubborn = ["sh", "-c", "trap '' TERM; : >/run/began; exec sleep 9999"]
    one.exec(["systemd-run", "-u", "stubborn", "-p", "Restart=on-failure", "-p", "TimeoutStopSec=9999", *stubborn])
    one.exec("until [ -e /run/began ]; do sleep 0.2; done")
    one.exec(
        ["sh"], stdin=f"{script_text('services.sh')}\n{script_text('remove.sh')}\nkill_instance systemd stubborn /x"
    )
    assert one.exec("sleep 1; systemctl show --value -p MainPID stubborn").stdout == "0\n"
