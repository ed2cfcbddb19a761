"""What must be there before a change. Each function gets the site, and two `ExitStack`s.

`obstacles` is closed when the interrupted command has ended, and `resources` after the whole run.
"""

from __future__ import annotations

import shutil
import subprocess

from tests.faults.ends.changes import BACKUP
from tests.faults.ends.hosts import DATA
from tests.faults.ends.members import BALLAST, BALLAST_BYTES
from tests.faults.power.servers import NAME, PASSWORD, patiently
from tests.faults.wire import Connection
from tests.faults.writers import LIBRARY
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block

PLAIN_UNIT = """\
[Service]
User=valkey
WorkingDirectory=/var/lib/plain/%i
ExecStart=/usr/bin/valkey-server /var/lib/plain/%i/plain.conf {option}
Restart=on-failure
RestartSec={seconds}
[Install]
WantedBy=multi-user.target
"""
STALE_STAT = f"""\
#!/bin/sh
case $* in '-f -c %T {DATA}'*)
    if findmnt -no OPTIONS {DATA} | grep -q nodiratime; then echo 'stat: Stale file handle' >&2; exit 1; fi ;;
esac
exec /usr/bin/stat "$@"
"""
"""Lab hosts can't mount NFS. This calls a mount stale while it has an option that a new mount lacks."""


def nothing(site, obstacles, resources):
    pass


def full_of_clients(site, obstacles, resources):
    server = obstacles.enter_context(Connection(next(iter(site.members.primaries())), PASSWORD))
    obstacles.callback(server.call, "CONFIG", "SET", *server.call("CONFIG", "GET", "maxclients"))
    server.call("CONFIG", "SET", "maxclients", 1)


def no_certificates(site, obstacles, resources):
    files = list(site.directory.glob(f"tls-{NAME}/*.pem"))
    assert files, "the deployment has certificates"
    for file in files:
        file.unlink()


def unused_engines(site, obstacles, resources):
    prefix = site.base / "prefix"
    for number in range(3):
        shutil.copytree(prefix / NAME / "current", prefix / f"valkey-9.0.{number}-00000000", dirs_exist_ok=True)


def stopped(site, obstacles, resources):
    site.run("stop --allow stops-servers")


def earlier_backup(site, obstacles, resources):
    key = site.directory / "backup.key"
    if not key.exists():
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True, timeout=60)
    site.run(BACKUP)


def deleted_keys(site, obstacles, resources):
    earlier_backup(site, obstacles, resources)
    site.members.on_ballast("DEL")


def only_a_backup(site, obstacles, resources):
    earlier_backup(site, obstacles, resources)
    site.wipe()


def lost_shard(site, obstacles, resources):
    earlier_backup(site, obstacles, resources)
    primary, replicas = max(site.members.shards().items())
    site.power_off([primary, *replicas])
    for _, port in (primary, *replicas):
        shutil.rmtree(site.base / f"data/{NAME}/{port}")
        for file in site.base.glob(f"config/{NAME}/{port}.*"):
            file.unlink()


def stale_mount(site, obstacles, resources):
    address, _ = min(site.members.primaries())
    (host,) = (host for host in site.hosts if host.address == address)
    host.exec("cat >/usr/local/bin/stat && chmod 755 /usr/local/bin/stat", stdin=STALE_STAT)
    host.exec(f"mount -o remount,bind,nodiratime {DATA}")


def plain_services(site):
    """Servers in the same places that shardwright has not installed. Without a guard, they must restart after a failover."""
    site.wipe()
    site.find_members()
    members, hosts = site.members, {host.address: host for host in site.hosts}
    for place in (*members.places, *members.sentinels):
        host, home = hosts[place[0]], f"/var/lib/plain/{place[1]}"
        name, option = ("sentinel", "--sentinel") if place in members.sentinels else ("server", "")
        unit = PLAIN_UNIT.format(option=option, seconds=4 * site.node_timeout if site.replicas else 1)
        host.exec(f"cat >/etc/systemd/system/{name}-{NAME}@.service", stdin=unit)
        lines = "\n".join([f"dir {home}", *_plain_settings(site, place), ""])
        host.exec(f"mkdir -p {home} && cat >{home}/plain.conf && chown -R valkey: {home}", stdin=lines)
        host.exec(f"systemctl enable --now {name}-{NAME}@{place[1]}")
        patiently(lambda place=place: Connection(place, PASSWORD), 60).close()
    if members.sharded:
        nodes = " ".join(f"{address}:{port}" for address, port in members.places)
        site.hosts[0].exec(f"valkey-cli -a {PASSWORD} --cluster create {nodes} --cluster-replicas 1 --cluster-yes")


def _plain_settings(site, place):
    first, timeout = site.members.places[0], 1000 * site.node_timeout
    yield from (f"bind {place[0]}", f"port {place[1]}", f"requirepass {PASSWORD}")
    if place in site.members.sentinels:
        yield f"sentinel monitor {NAME} {first[0]} {first[1]} 2"
        yield f"sentinel auth-pass {NAME} {PASSWORD}"
        yield f"sentinel down-after-milliseconds {NAME} {timeout}"
        yield f"sentinel failover-timeout {NAME} {2 * timeout}"
        return
    yield from (f"masterauth {PASSWORD}", "appendonly yes", "maxmemory 256mb", "repl-diskless-sync-delay 0")
    if site.members.sharded:
        yield from ("cluster-enabled yes", f"cluster-node-timeout {timeout}")
    elif place != first:
        yield f"replicaof {first[0]} {first[1]}"


def other_server(site, obstacles, resources):
    """The deployment is empty. A plain server and its snapshot have the ballast."""
    site.renew(site.commit)
    directory = site.directory / "source"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    port = site.import_source = resources.enter_context(block())[0]
    resources.callback(setattr, site, "import_source", None)
    settings = f"bind 127.0.0.1\nport {port}\nrequirepass {PASSWORD}\nlogfile log\nrepl-diskless-sync-delay 0\n"
    (directory / "server.conf").write_text(settings)
    process = resources.enter_context(subprocess.Popen([bundled_binary(), "./server.conf"], cwd=directory))
    resources.callback(process.kill)
    with patiently(lambda: Connection(port, PASSWORD), 60) as server:
        for key in BALLAST:
            server.call("SETRANGE", key, BALLAST_BYTES - 1, "x")
        server.call("FUNCTION", "LOAD", LIBRARY)
        server.call("SAVE")
