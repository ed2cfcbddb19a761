"""Servers and Sentinels of Debian's packages, set up by hand on real hosts, are adopted as the documentation says."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from tests.kit.lab import Lab, LabHost
from tests.kit.loopback.sentinels import FAILOVER_LIMIT
from tests.kit.projects.environments import Environment, Result, logs_in
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]
WORD = "made-by-hand-long-ago"


def at(host: LabHost, port: int = 6379) -> redis.Redis:
    return redis.Redis(host.address, port, username="default", password=WORD, socket_timeout=10, decode_responses=True)


def install(host: LabHost, package: str, file: str, edit: str) -> None:
    script = f"apt-get install -y {package} && sed -i '{edit}' /etc/redis/{file} && systemctl restart {package}"
    host.exec(["sh", "-c", script], timeout=400)


def install_server(host: LabHost) -> None:
    install(
        host,
        "redis-server",
        "redis.conf",
        f"s/^bind .*/bind 0.0.0.0\\nrequirepass {WORD}\\nmasterauth {WORD}\\nmaxmemory 77mb/",
    )


def adopt(made: Environment, address: str) -> Result:
    file = made.directory / "password"
    file.write_text(WORD)
    file.chmod(0o600)
    return made.shardwright("adopt", address, "--name", "cache", "--password-file", str(file))


def test_sentinels_of_debians_packages_are_adopted_without_a_restart(lab: Lab, tmp_path: Path) -> None:
    hosts, made = lab.fresh(3), Environment(tmp_path, "")
    first = hosts[0]
    watch = (
        f"s/^sentinel monitor .*/sentinel monitor mymaster {first.address} 6379 2\\nsentinel auth-pass mymaster {WORD}/"
    )
    with ThreadPoolExecutor() as pool:
        [*pool.map(install_server, hosts)]
        for host in hosts[1:]:
            at(host).replicaof(first.address, 6379)
        [*pool.map(lambda host: install(host, "redis-sentinel", "sentinel.conf", watch), hosts)]
    at(first).set("kept", "yes")
    wait_for(lambda: all(at(host).get("kept") for host in hosts), limit=FAILOVER_LIMIT)
    wait_for(
        lambda: all(at(h, 26379).info()["master0"].items() >= {"slaves": 2, "sentinels": 3}.items() for h in hosts),
        limit=FAILOVER_LIMIT,
    )
    before = [at(host, port).info()["run_id"] for host in hosts for port in (6379, 26379)]

    assert "[adopt-layout]" in adopt(made, f"{first.address}:6379").err
    adopted = adopt(made, f"{first.address}:26379")
    assert (adopted.code, "1 primary, 2 replicas, 3 Sentinels" in adopted.out) == (0, True), adopted
    assert "would do 6 things" in adopted.out, "only the password of each Sentinel"
    refused = made.shardwright("apply", "cache")
    assert (refused.code, "disconnects-clients" in refused.err) == (4, True), refused
    assert redis.Redis(first.address, 26379).ping()
    for words in (("apply", "cache", "--allow", "disconnects-clients"), ("drift", "cache")):
        done = made.shardwright(*words)
        assert done.code == 0, done
    assert [at(host, port).info()["run_id"] for host in hosts for port in (6379, 26379)] == before
    first.exec(["systemctl", "restart", "redis-sentinel"])
    assert not logs_in(first.address, 26379, None)


def test_a_standalone_server_gets_sentinels_and_then_leaves(lab: Lab, tmp_path: Path) -> None:
    (*new, old), made = lab.fresh(4), Environment(tmp_path, "")
    install_server(old)
    at(old).set("kept", "yes")
    before = at(old).info()["run_id"]
    adopted = adopt(made, f"{old.address}:6379")
    assert adopted.code == 0, adopted
    file = tmp_path / "inventories/cache/cluster.yml"
    text = file.read_text().replace("~/.ssh/id_ed25519", f"{old.ssh_key}, known_hosts: {old.known_hosts}")
    for number, host in enumerate(new, 1):
        text = text.replace(f"192.0.2.{number}", host.address)
    file.write_text(text)
    deploy = adopted.out.partition("next: shardwright ")[2].split()
    done = made.shardwright(*deploy, timeout=500)
    assert done.code == 0, done
    assert at(new[0], 26379).sentinel_master("cache")["ip"] == old.address

    file.write_text(text.replace("name: old", "name: old, leaving: true").replace("replicas: 3", "replicas: 2"))
    with writing(26379, WORD, host=new[0].address, name="cache") as told:
        done = made.shardwright(*deploy)
    assert done.code == 0, done
    (primary,) = (at(host) for host in new if at(host).role()[0] == "master")
    assert primary.mget("kept", *told.acknowledged) == ["yes", *told.acknowledged.values()]
    assert (primary.info()["connected_slaves"], primary.info()["maxmemory"]) == (2, 77 << 20)
    assert (at(old).info()["run_id"], at(old).get("kept")) == (before, "yes")
