"""Adopted servers of Debian's package get new hosts. Clients keep their users, and a missing module is reported."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import Environment
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]
WORD = "made-by-hand-long-ago"
CLUSTER = 'cluster-enabled yes\nrename-command FLUSHALL ""\nuser app on >shop-word ~shop:* +@all -@admin +cluster|slots'


def start(host: LabHost, ports: tuple[int, ...], lines: str, package: str = "redis-server") -> None:
    """One instance of Debian's template unit for each port."""
    script = f"apt-get install -y {package} && systemctl disable --now redis-server"
    for port in ports:
        conf = f"port {port}\ndir /var/lib/redis\ndbfilename {port}.rdb\ncluster-config-file {port}.conf\n"
        conf += f"requirepass {WORD}\nmasterauth {WORD}\n{lines}"
        script += f" && echo '{conf}' > /etc/redis/redis-{port}.conf && systemctl enable --now redis-server@{port}"
    host.exec(["sh", "-c", script], timeout=500)


def adopted(made: Environment, host: LabHost) -> Path:
    password = made.directory / "password"
    password.touch(0o600)
    password.write_text(WORD)
    done = made.shardwright("adopt", f"{host.address}:6379", "--name", "cache", "--password-file", str(password))
    assert done.code == 0, done
    file = made.directory / "inventories/cache/cluster.yml"
    file.write_text(
        re.sub(r"(?m)^ssh:.*", "", file.read_text())
        + f"ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}\n"
    )
    return file


def test_a_host_with_two_servers_is_replaced_and_clients_keep_their_user(lab: Lab, tmp_path: Path) -> None:
    (*old, new), made = lab.fresh(4), Environment(tmp_path, "")
    with ThreadPoolExecutor() as pool:
        [*pool.map(lambda host: start(host, (6379, 6380), CLUSTER), old)]
    nodes = [f"{host.address}:{port}" for port in (6379, 6380) for host in old]
    old[0].exec(["redis-cli", "-a", WORD, "--cluster", "create", *nodes, "--cluster-replicas", "1", "--cluster-yes"])
    servers = [redis.Redis(host.address, port, password=WORD) for host in old for port in (6379, 6380)]
    wait_for(lambda: all(one.info().get("master_link_status", "up") == "up" for one in servers), limit=60)
    wait_for(lambda: all(one.cluster("info")["cluster_state"] == "ok" for one in servers), limit=60)
    keys = {f"shop:{n}": str(n).encode() for n in range(300)}
    redis.RedisCluster(old[1].address, username="app", password="shop-word").mset_nonatomic(keys)

    file = adopted(made, old[0])
    assert made.shardwright("apply", "cache").code == 0
    row = f"  - {{name: h4, address: {new.address}, ports: [6379, 6380]}}\n"
    file.write_text(re.sub(r"(?m)^(  - \{name: h1,)(.*\n)", rf"\1 leaving: true,\2{row}", file.read_text()))
    done = made.shardwright("deploy", "cache", "--limit", "h4", timeout=900)
    assert done.code == 0, done

    client = redis.RedisCluster(new.address, username="app", password="shop-word")
    assert client.mget_nonatomic([*keys]) == [*keys.values()]
    assert old[0].address not in {node.host for node in client.get_nodes()}
    # After a SHUTDOWN, Debian's service would start them again, with the users of their old files.
    assert old[0].exec("systemctl show -p NRestarts --value redis-server@6379").stdout.strip() == "0"
    assert "[spare-refuses-clients]" in done.out
    for user, password in (("app", "shop-word"), ("default", WORD)):
        with pytest.raises(redis.exceptions.NoPermissionError):
            redis.Redis(new.address, username=user, password=password).flushall()


def test_new_hosts_without_the_module_are_reported(lab: Lab, tmp_path: Path) -> None:
    (*new, old), made = lab.fresh(4), Environment(tmp_path, "")
    start(old, (6379,), "loadmodule /usr/lib/redis/modules/redisearch.so", "redis-server redis-redisearch")
    redis.Redis(old.address, password=WORD).execute_command("FT.CREATE", "books", "SCHEMA", "title", "TEXT")
    file = adopted(made, old)
    deploy = ("deploy", "cache", "--limit", "new1", "--limit", "new2", "--limit", "new3")
    text = file.read_text()
    for number, host in enumerate(new, 1):
        text = text.replace(f"192.0.2.{number}", host.address)
    file.write_text(text)
    done = made.shardwright(*deploy, timeout=600)
    assert (done.code, "redisearch.so" in done.err) == (5, True), done

    file.write_text(re.sub(r"modules:.*\n.*\n", "", text))
    done = made.shardwright(*deploy, timeout=600)
    assert (done.code, "no matching module type" in done.err) == (5, True), done
