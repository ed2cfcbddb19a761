"""Security patches of packages reach running servers: from `engine.repository`, and from a distribution's apt and dnf."""

from __future__ import annotations

import json
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hosts.packaged_cluster import APT_PIN, Cluster, text_of
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.maker_sites import AptRepository, Signer, architecture, signers
from tests.kit.lab.rpms import RpmRepository, add_repository, served
from tests.kit.lab.stand_in import pose
from tests.kit.projects.environments import CANARY, SHARDWRIGHT, Environment, Result, client
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for
from tests.released.record import check_out

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1200)]


@pytest.fixture(scope="module")
def signer() -> Iterator[Signer]:
    if not shutil.which("gpg-agent"):
        pytest.skip("signed repositories need gnupg")
    with signers("maker") as (maker,):
        yield maker


def is_put_off(cluster: Cluster, why: str, *options: str) -> None:
    """A deploy ends as a deploy with nothing to do, and says why it does not roll."""
    processes, packages = cluster.running("process_id"), cluster.shell("ls -l --full-time /usr/bin/*-server")
    result = cluster.verb("deploy", *options)
    assert result.proved, result
    assert result.changed_nothing, result
    assert "roll-put-off" in text_of(result), result
    assert why in text_of(result), result
    assert cluster.running("process_id") == processes
    assert cluster.shell("ls -l --full-time /usr/bin/*-server") == packages


@pytest.mark.long
def test_a_security_update_of_apt_arrives_although_the_lists_are_old(lab: Lab, tmp_path: Path, signer: Signer) -> None:
    old, update, fix = "5:7.0.15-1ubuntu1", "5:7.0.15-1ubuntu2", "5:7.0.15-1ubuntu2.1"
    site = tmp_path / "site"
    main, security = AptRepository(site / "main", "noble"), AptRepository(site / "security", "noble-security")
    main.engine("redis", old)
    main.publish(signer)
    security.package("other", "1")
    security.publish(signer)
    cluster = Cluster(tmp_path, lab.fresh(1, "stand-in")[0])
    pose(cluster.host, "ubuntu-24.04")
    with served(site, cluster.host) as url:
        cluster.host.exec("cat >/etc/apt/trusted.gpg.d/ubuntu.asc", stdin=signer.public)
        sources = f"deb {url}/main noble main\ndeb {url}/security noble-security main\n"
        cluster.host.exec("cat >/etc/apt/sources.list", stdin=sources)
        cluster.want("redis", "any")
        cluster.deploy()
        cluster.keys().set("kept", "yes")
        processes = cluster.running("process_id")

        time.sleep(1)  # the web server tells a newer index by its second
        main.engine("redis", update)
        main.publish(signer)
        cluster.shell("apt-get update")
        assert cluster.deploy().changed_nothing

        security.engine("redis", fix)
        security.package("redis-server", "5:7.2.17-1ubuntu1")
        security.publish(signer)
        cluster.shell("touch -d '2 days ago' /var/lib/apt/lists/partial /var/lib/dpkg/info/redis-server.list")
        before = cluster.files()
        assert f"install the security update redis-server {fix}" in text_of(cluster.verb("plan", "--full"))
        assert cluster.files() == before
        cluster.deploy()
        assert cluster.shell("dpkg-query -W -f '${Version}' redis-server") == fix
        assert cluster.running("process_id").isdisjoint(processes)
        assert cluster.keys().get("kept") == "yes"
        assert cluster.deploy().changed_nothing


@pytest.mark.long
def test_a_security_update_of_apt_waits_for_holds_neighbours_and_mirrors(
    lab: Lab, tmp_path: Path, signer: Signer
) -> None:
    old, fix = "5:7.0.15-1ubuntu1", "5:7.0.15-1ubuntu1.1"
    security = AptRepository(tmp_path / "site", "noble-security")
    security.engine("redis", old)
    security.publish(signer)
    cluster = Cluster(tmp_path, lab.fresh(1, "stand-in")[0])
    pose(cluster.host, "ubuntu-24.04")
    cluster.host.exec("cat >/etc/apt/trusted.gpg.d/ubuntu.asc", stdin=signer.public)
    with served(security.root, cluster.host) as url:
        cluster.shell(f"echo deb {url} noble-security main >/etc/apt/sources.list")
        cluster.want("redis", "7.0")
        cluster.deploy()
        security.engine("redis", fix)
        security.publish(signer)
        cluster.shell("apt-get update && apt-mark hold redis-server")
        is_put_off(cluster, "a hold, pin or version lock")
        cluster.shell("apt-mark unhold redis-server; systemd-run --unit=neighbour redis-server --port 7777 --dir /tmp")
        is_put_off(cluster, "servers of another deployment")
        cluster.shell("systemctl stop neighbour")
        cluster.want("redis", "7.0.15")
        assert "roll-put-off" not in text_of(held := cluster.deploy())
        assert held.changed_nothing
        cluster.want("redis", "7.0")
    is_put_off(cluster, "apt-failed")

    with served(security.root, cluster.host) as url:
        cluster.shell(f"echo deb {url} noble-security main >/etc/apt/sources.list; apt-get update")
        assert "restart" in text_of(cluster.play("--check"))
        assert cluster.shell("dpkg-query -W -f '${Version}' redis-server") == old
        processes = cluster.running("process_id")
        played = cluster.play(timeout=900)
        assert played.code == 0, played
        assert not played.changed_nothing
    assert cluster.shell("dpkg-query -W -f '${Version}' redis-server") == fix
    assert cluster.running("process_id").isdisjoint(processes)

    cluster.shell("touch -d '2 days ago' /var/lib/apt/lists/partial /var/lib/dpkg/info/redis-server.list")
    is_put_off(cluster, "can't refresh the package lists")


@pytest.mark.long
def test_a_fixed_patch_comes_from_the_repository_and_the_pin_moves(lab: Lab, tmp_path: Path, signer: Signer) -> None:
    site = tmp_path / "site"
    repository = AptRepository(site / "valkey-9.0/deb/ubuntu2404", f"{architecture()}/")
    repository.engine("valkey", "9.0.7-1.noble")
    repository.publish(signer)
    (site / "GPG-KEY-valkey.asc").write_text(signer.public)
    cluster = Cluster(tmp_path, lab.fresh(1, "stand-in")[0])
    pose(cluster.host, "ubuntu-24.04")
    with served(site, cluster.host) as url:
        cluster.want("valkey", "9.0", name="valkey", url=url, fingerprint=signer.fingerprint)
        cluster.deploy()
        cluster.keys().set("kept", "yes")
        is_put_off(cluster, "offers valkey-server 9.0.7")
    address, _, port = url.removeprefix("http://").partition(":")
    with socket.create_server((address, int(port))):  # it takes connections, and never answers
        is_put_off(cluster, "repository-unreadable")

    repository.engine("valkey", "9.0.9-1.noble")
    repository.publish(signer)
    with served(site, cluster.host) as url:
        cluster.want("valkey", "9.0", name="valkey", url=url, fingerprint=signer.fingerprint)
        assert "this run has other changes" in text_of(cluster.deploy())  # the pin names the new URL
        assert cluster.running("valkey_version") == {"9.0.7"}
        preview = cluster.run("cluster", "--dry")
        assert "install valkey-server valkey-tools 9.0.9-1.noble" in text_of(preview), preview
        assert cluster.run().proved
    assert cluster.running("valkey_version") == {"9.0.9"}
    assert cluster.keys().get("kept") == "yes"
    assert "Pin: version 9.0.9-1.noble" in cluster.shell(f"cat {APT_PIN}")
    assert cluster.deploy().changed_nothing


@pytest.mark.long
@pytest.mark.parametrize("suite", ["stand-in", "stand-in-dnf5"])
def test_a_security_update_of_dnf_arrives_and_stays_in_its_series(lab: Lab, tmp_path: Path, suite: str) -> None:
    appstream = RpmRepository(tmp_path / "appstream")
    appstream.engine("redis", "7.0.15", "1.el9")
    appstream.publish()
    (host,) = lab.fresh(1, suite)
    pose(host, "rocky-9")
    cluster = Cluster(tmp_path, host)
    with served(appstream.directory, host) as url:
        add_repository(host, "appstream", url)
        cluster.want("redis", "any")
        cluster.deploy()
        processes = cluster.running("process_id")
        appstream.engine("redis", "7.0.15", "2.el9")
        appstream.publish()
        result = cluster.deploy()
        assert result.changed_nothing
        assert "roll-put-off" not in text_of(result)

        fix = appstream.engine("redis", "7.0.15", "3.el9")
        appstream.publish(security_updates=[fix, appstream.package("redis", "7.2.17")])
        cluster.shell("touch -d '2 days ago' /run/shardwright-updates.redis")
        cluster.deploy()
        assert cluster.shell("rpm -q --qf '%{VERSION}-%{RELEASE}' redis") == "7.0.15-3.el9"
        assert cluster.running("process_id").isdisjoint(processes)
        result = cluster.deploy()
        assert result.changed_nothing
        assert "roll-put-off" not in text_of(result)


def watched(hosts: list[LabHost]) -> list[int]:
    """For each host, how many primaries have links to their append-only files. Only the watcher makes them."""
    count = "find /var/lib/shardwright -path '*/appendonlydir/*.incr.aof' -links +1 -printf '%i\\n' | sort -u | wc -l"
    return [int(host.exec(count).stdout) for host in hosts]


@pytest.mark.long
def test_servers_of_the_last_release_get_the_watcher_by_one_roll(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    spec = {
        "name": "trial",
        "engine": "bundled",
        "ssh": {"user": "deploy", "key": str(hosts[0].ssh_key), "known_hosts": str(hosts[0].known_hosts)},
        "hosts": [{"name": host.name, "address": host.address, "instances": 2} for host in hosts],
        "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
    }
    project = Environment(tmp_path / "project", json.dumps(spec))
    variables = project.environ() | {"PYTHONPATH": str(check_out("0.7.0", tmp_path / "release").parent)}
    subprocess.run([SHARDWRIGHT, "deploy", "."], cwd=project.directory, env=variables, check=True, timeout=600)

    def processes() -> set[str]:
        return {client(host.address, port).info()["run_id"] for host in hosts for port in (6379, 6380)}

    def deploy(*options: str) -> Result:
        result = project.shardwright("deploy", ".", *options, timeout=600)
        assert result.code == 0, result
        return result

    first = processes()
    with writing(6379, CANARY, hosts[0].address, pause=0.02) as told:
        assert "is put off: this run has other changes" in text_of(deploy())
        assert "is put off: this run is not a whole deploy" in text_of(deploy("--limit", hosts[0].name))
        assert (processes(), watched(hosts)) == (first, [0, 0, 0])
        assert "roll-put-off" not in text_of(deploy())
        assert processes().isdisjoint(first)
        wait_for(lambda: watched(hosts) == [1, 1, 1], limit=60)
    assert told.acknowledged
    with redis.RedisCluster(hosts[0].address, 6379, password=CANARY, decode_responses=True) as application:
        assert application.mget_nonatomic(list(told.acknowledged)) == list(told.acknowledged.values())
    assert deploy().changed_nothing
