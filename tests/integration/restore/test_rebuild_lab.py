"""Real hosts lose their disks or their NFS export, and one command brings the data back. Prints what docs/ shows."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.integration.restore.rebuilds import KEYS, LIBRARY
from tests.kit.backups.lab_rebuilds import ONE_HOST, clients, succeed
from tests.kit.failures.aside import LINKS
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.hosts.lab_sentinels import Deployment
from tests.kit.hosts.nfs import nfs
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.guest import Guest, NfsServer, own_kernel
from tests.kit.lab.guest_kernel import fastest_kernel
from tests.kit.projects.environments import CANARY, ROOT, SHARDWRIGHT, Environment, client, logs_in
from tests.kit.waiting import wait_for

from shardwright.spec.model.mounts import NFS_OPTIONS

__all__ = ["nfs"]
pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(2400)]

ON_NFS = ONE_HOST + 'storage: [{{use: data, path: /srv/data, server: {1}, export: "/export/{{host}}"}}]\n'
TOOK = re.compile(r"\(\d[^()]* (s|min)\)$", re.MULTILINE)


def fill_in(host: LabHost) -> None:
    with clients(host) as cluster:
        cluster.function_load(LIBRARY)
        cluster.mset_nonatomic(KEYS)


def assert_back(host: LabHost, servers: int, wanted: dict[str, str]) -> None:
    with clients(host) as cluster:
        assert cluster.mget_nonatomic([*wanted]) == [*wanted.values()]
        assert cluster.dbsize(target_nodes="primaries") == len(wanted)
        nodes = (at.split(":") for at in cluster.cluster_nodes())  # CLUSTER SLOTS omits replicas before a first write
        assert [client(ip, int(port)).fcall_ro("greet", 0) for ip, port in nodes] == ["hello"] * servers


def test_six_hosts_are_reimaged_and_then_the_two_of_one_shard(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(6)
    site = Deployed(tmp_path, hosts, "bundled")
    succeed(site, "deploy .")
    fill_in(hosts[0])
    succeed(site, "backup . --to sets")
    clients(hosts[0]).set("only in the torn set", 1)
    succeed(site, "backup . --to sets")
    good, torn = sorted((tmp_path / "sets").iterdir())
    (torn / "shard-2.rdb").write_bytes(b"")

    lab.stop(*hosts)
    lab.reset(*hosts)
    assert site.untouched()
    said = succeed(site, "restore . --from sets")
    assert f"600 keys of {good.name} are restored" in said
    assert [h for h in hosts if "cmdstat_restore" in client(h.address, 6379).info("commandstats")] == []
    assert TOOK.search(said)
    assert_back(hosts[0], 6, KEYS)
    assert site.run().changed_nothing

    with clients(hosts[0]) as cluster:
        members = {node.host for node in cluster.nodes_manager.slots_cache[8_000]}
        newer = {key: "newer" for key in KEYS if cluster.get_node_from_key(key).host not in members}  # type: ignore[union-attr]
        cluster.mset_nonatomic(newer)
    one, other = (host for host in hosts if host.address in members)
    lab.stop(one, other)
    lab.reset(one, other)
    assert "no member of shard-2 owns slots" in site.shardwright("status", ".").out
    refused = site.shardwright("restore", ".", "--from", str(torn), "--into=lost-shards", "--allow=loses-shard")
    assert "[backup-damaged]" in refused.err, refused
    said = site.shardwright("restore", ".", "--from", "sets", "--into=lost-shards", "--allow=loses-shard", "--dry").out
    assert f"would restore the lost shards from sets/{good.name}" in said
    assert site.untouched(*(host for host in hosts if host not in (one, other)))
    said = succeed(site, "restore . --from sets --into lost-shards --allow loses-shard")
    assert TOOK.search(said)
    assert_back(one, 6, KEYS | newer)
    succeed(site, "verify .")


def test_hosts_that_see_the_backup_read_it_themselves(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    site = Deployed(tmp_path, hosts, "bundled", "storage: [{use: backup, path: /srv/backup}]")
    succeed(site, "deploy .")
    fill_in(hosts[0])
    succeed(site, "backup . --to sets")
    (file,) = tmp_path.glob("sets/*/shard-2.rdb")
    subprocess.run(["chown", "-R", "4321:4321", tmp_path / "sets"], check=True)  # no user of the hosts
    good = file.read_bytes()
    file.write_bytes(good[:-1] + bytes([good[-1] ^ 1]))
    lab.stop(*hosts)
    lab.reset(*hosts)
    refused = site.shardwright("restore", ".", "--from", "sets")
    assert ("[backup-damaged]" in refused.err, site.untouched()) == (True, True), refused

    for host in hosts:
        host.machine.share(tmp_path / "sets", "/srv/backup/sets")
    said = " ".join(succeed(site, "restore . --from sets --dry").split())
    assert re.search("would read 3 snapshots .* themselves; 3 checksums would be compared only on the hosts", said)
    refused = site.shardwright("restore", ".", "--from", "sets")
    assert (refused.code, "shard-2.rdb has sha256" in refused.err) == (4, True), refused
    assert not any(logs_in(host.address, 6379, CANARY) for host in hosts)

    file.write_bytes(good)
    hosts[2].exec("umount /srv/backup/sets")
    said = " ".join(succeed(site, "restore . --from sets").split())
    assert re.search(r"hosts read 2 snapshots .* this machine sent 1 snapshot .* because h3 can't read", said)
    assert_back(hosts[0], 3, KEYS)


def test_an_encrypted_backup_of_redis_is_streamed_to_hosts_without_its_engine_here(lab: Lab, tmp_path: Path) -> None:
    """Debian's Redis can't read the values of the bundled engine, so copying keys would fail."""
    hosts = lab.fresh(3)
    site = Deployed(tmp_path, hosts, "redis")
    succeed(site, "deploy .")
    fill_in(hosts[0])
    large = {"large": os.urandom(10_000_000).hex()}
    clients(hosts[0]).mset_nonatomic(large)
    subprocess.run("age-keygen -o key && age-keygen -y key >recipients", shell=True, cwd=tmp_path, check=True)
    succeed(site, "backup . --to sets --recipients recipients")
    succeed(site, "remove . --data delete_data=trial")
    succeed(site, "restore . --from sets --identity key")
    assert_back(hosts[0], 3, KEYS | large)
    assert [host.exec("find /etc/shardwright /var/lib/shardwright -name '*seed*'").stdout for host in hosts] == [""] * 3
    lab.restart(*hosts)
    succeed(site, "deploy .")
    assert_back(hosts[0], 3, KEYS | large)


def test_sentinels_with_the_hosts_own_engine_are_reimaged(lab: Lab, tmp_path: Path) -> None:
    """Under systemd, with a user of their own. Debian's Redis can't read the values of the bundled engine."""
    hosts = lab.fresh(3)
    site = Deployment(tmp_path, hosts, "redis")
    succeed(site, "deploy .")
    site.client.master_for("cache").mset(KEYS)
    succeed(site, "backup . --to sets")
    lab.stop(*hosts)
    lab.reset(*hosts)
    succeed(site, "restore . --from sets")
    assert [client(host.address, 6379).mget([*KEYS]) for host in hosts] == [[*KEYS.values()]] * 3
    client(site.primary().address, 6379).delete("key-1")
    assert "nothing was changed" in succeed(site, "restore . --from sets")
    assert [client(host.address, 6379).dbsize() for host in hosts] == [len(KEYS) - 1] * 3


def test_timers_back_up_and_drill(lab: Lab, tmp_path: Path) -> None:
    """The fourth host runs this checkout with this Python, as a user without an ssh agent or variables."""
    *hosts, control = lab.fresh(4)
    site = Deployed(tmp_path, hosts, "bundled", "backup: {to: /home/deploy/sets}")
    succeed(site, "deploy .")
    fill_in(hosts[0])
    python = Path(sys.executable).resolve()
    control.machine.share(Path(sys.base_prefix), sys.base_prefix)
    control.machine.share(ROOT, "/opt/checkout")
    control.machine.share(Path(sysconfig.get_path("purelib")), "/opt/packages")
    control.exec(["chmod", "o+x", *map(str, Path(sys.base_prefix).parents)])  # it may lie in the home of root
    control.exec([str(python), "-m", "venv", "--without-pip", "/opt/venv"])
    control.exec(
        "cd /opt/venv/lib/python3.*/site-packages && tee checkout.pth", stdin="/opt/checkout/src\n/opt/packages\n"
    )
    files = {str(path): path.read_text() for path in (control.ssh_key, control.known_hosts)}
    files["/home/deploy/cluster.yml"] = (tmp_path / "cluster.yml").read_text()
    quoted = re.sub(r'["\\$`]', r"\\\g<0>", CANARY)
    files["/etc/default/shardwright-backup-trial"] = f'SHARDWRIGHT_PASSWORD="{quoted}"\n'
    for path, text in files.items():
        control.exec(["install", "-D", "-m", "600", "-o", "deploy", "/dev/stdin", path], stdin=text)
    control.ssh("/opt/venv/bin/python -m shardwright.frontends.cli backup schedule . --out units --metrics m.prom")
    control.ssh("sudo cp units/* /etc/systemd/system/ && sudo systemctl daemon-reload")

    for unit in ("shardwright-backup-trial", "shardwright-backup-drill-trial"):
        control.exec(f"touch -d '8 days ago' /var/lib/systemd/timers/stamp-{unit}.timer")  # so a run is due
        control.exec(f"rm -f /home/deploy/m.prom; systemctl enable --now {unit}.timer")
        control.exec("timeout 240 sh -c 'until [ -e /home/deploy/m.prom ]; do sleep 1; done'", check=False, timeout=300)
        journal = control.exec(f"journalctl --sync; journalctl -u {unit}").stdout
        assert control.exec(f"systemctl show --value -p Result {unit}").stdout == "success\n", journal
        assert "600 keys" in journal, journal
    assert re.search(r"drill_last_success_timestamp_seconds\S+ [1-9]", control.ssh("cat m.prom").stdout)
    assert "good: 3 shards, 600 keys" in succeed(
        site, f"backup check {next(control.machine.merged.glob('home/deploy/sets/trial-*'))}"
    )


def test_backups_and_drills_on_an_nfs_mount(lab: Lab, nfs: NfsServer, tmp_path: Path) -> None:
    """A guest runs the commands, and is nobody on the export."""
    hosts = lab.fresh(3)
    site = Deployed(tmp_path, hosts, "bundled", "backup: {to: /mnt/sets}")
    succeed(site, "deploy .")
    fill_in(hosts[0])
    nfs.directory.chmod(0o1777)
    with Guest(lab.home / "guest", hosts[0].machine.network, 9) as guest:
        guest.share(ROOT)
        guest.share(tmp_path)
        guest.exec(f"mount -t nfs4 -o {NFS_OPTIONS} {nfs.address}:/export /mnt")
        for verb in ("create", "drill"):
            guest.exec(f"SHARDWRIGHT_PASSWORD={shlex.quote(CANARY)} {SHARDWRIGHT} backup {verb} {tmp_path}", 600)
    folder, record, _loaded = sorted((nfs.directory / "sets").iterdir())
    assert '"keys": 600, "failure": ""' in record.read_text()
    assert "good: 3 shards, 600 keys" in succeed(site, f"backup check {folder}")


def assert_outage_as_told(site: Environment, host: LabHost, nfs: NfsServer) -> None:
    checked = site.shardwright("storage", "check", ".")
    print(checked)
    assert re.search(r"stops answering, and goes on without loss.*\[nfs-outage\]", checked.out), checked
    port = clients(host).get_node_from_key("count").port  # type: ignore[union-attr]
    one = redis.Redis(host.address, port, password=CANARY, socket_timeout=10, retry=Retry(NoBackoff(), 0))
    counts = [one.incr("count")]
    nfs.stop()
    with pytest.raises(redis.TimeoutError):
        wait_for(lambda: counts.append(one.incr("count")), "the server stops", 120)
    with pytest.raises(redis.TimeoutError):
        one.ping()
    checked = site.shardwright("storage", "check", ".")
    print(checked)
    assert re.search(r"\[storage-silent\] h1.*/srv/data", checked.err), checked
    nfs.start()
    files = [file for file in nfs.directory.rglob("*.aof") if LINKS not in file.parts]
    wait_for(lambda: sum(f.read_bytes().count(b"\ncount\r") for f in files) >= counts[-1], "all is saved", 300)
    wait_for(lambda: site.shardwright("status", ".").code == 0, "the servers go on", 120)


def test_an_nfs_server_goes_away_and_later_loses_its_export(lab: Lab, nfs: NfsServer, tmp_path: Path) -> None:
    (host,), export = lab.fresh(1), nfs.directory / "h1"
    export.chmod(0o1777)
    site, allow = (
        Environment(tmp_path, ON_NFS.format(host, nfs.address)),
        "keeps-data-on-nfs,keeps-data-on-slow-storage",
    )
    with own_kernel(host, "nfs-common", kernel=fastest_kernel()):
        succeed(site, f"deploy . --data allow={allow}")
        fill_in(host)
        succeed(site, "backup . --to sets")
        assert_outage_as_told(site, host, nfs)

        nfs.stop()
        shutil.rmtree(export)
        subprocess.run(["install", "-d", "-m", "1777", export], check=True)
        nfs.start()
        host.ssh("! stat -f /srv/data", timeout=300)
        said = succeed(site, f"restore . --from sets --allow kills-primary,adopts-mount,{allow}")
        assert TOOK.search(said)
        assert_back(host, 3, KEYS)
        wait_for(lambda: any(b"key-599" in f.read_bytes() for f in export.rglob("*.aof.*")), "it is on the export", 60)
