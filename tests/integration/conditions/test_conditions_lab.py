"""The conditions of production on real hosts, for what needs them: ssh, systemd and `reboot`."""

import json
from itertools import compress, islice

import pytest
import redis
from tests.kit.conditions.full_shards import own_keys
from tests.kit.conditions.slow_shards import begin_full_copy, rewrite_at_once, slow_down
from tests.kit.conditions.table import CONDITIONS
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.hosts.lab_sentinels import SERVER, Deployment, is_proved
from tests.kit.hosts.reboots import boot_ids, rebooted
from tests.kit.projects.environments import CANARY, client
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]


@pytest.mark.parametrize("name", ["slow", "far", "full-store"])
def test_a_reboot_and_a_stop_by_systemd_during_a_copy(lab, tmp_path, monkeypatch, name):
    condition, hosts = CONDITIONS[name], lab.fresh(3)
    made = Deployment(tmp_path, hosts, "redis")
    spec = (tmp_path / "cluster.yml").read_text().replace("down_after: 3", "down_after: 20")
    made.write(
        spec.replace("haproxy: true", f"settings: {json.dumps({'repl-diskless-sync-delay': 0, **condition.settings})}")
    )
    assert is_proved(result := made.run(timeout=900)), result
    servers, first = {host.name: client(host.address, 6379) for host in hosts}, made.primary()
    condition.fill(servers[first.name])
    made.write_everywhere("before")
    rewrite_at_once(servers[first.name])
    keys, boots = servers[first.name].dbsize(), boot_ids(hosts)

    with condition.variables() as variables:
        environ = made.environ() | variables
        monkeypatch.setattr(made, "environ", lambda: environ)
        result = made.shardwright("reboot", ".", "--limit", first.name, timeout=1200)
    assert result.code == 0, result
    assert rebooted(hosts, boots) == {first.name}
    assert [server.dbsize() for server in servers.values()] == [keys] * 3

    second = made.primary()
    for server in servers.values():
        slow_down(server, save=8)
    begin_full_copy(servers[second.name], "filler")
    wait_for(lambda: servers[second.name].info()["rdb_bgsave_in_progress"], "the copy begins")
    second.exec(["systemctl", "stop", SERVER], timeout=600)
    log = second.exec(["journalctl", "-u", SERVER, "-o", "cat"]).stdout
    assert "has taken over before this server stops" in log.partition("waiting for a replica")[2], log
    assert second.exec(["systemctl", "show", "-p", "Result", SERVER]).stdout == "Result=success\n"
    assert servers[made.primary().name].dbsize() == keys


def test_a_cluster_grows_from_afar_through_ssh_and_tls(lab, tmp_path, monkeypatch):
    hosts = lab.fresh(4)
    made = Deployed(tmp_path, hosts, "redis", "transport: ssh\ntls: true")
    assert (result := made.run(timeout=900)).proved, result
    login = {"password": CANARY, "ssl": True, "ssl_ca_certs": str(tmp_path / "tls/ca.crt"), "socket_timeout": 30}
    servers = [redis.Redis(host.address, **login) for host in hosts]
    listening = [host.exec(["ss", "-Hltn", "sport = :6379"]).stdout for host in hosts]  # the spare is stopped
    sources = list(compress(servers, listening))
    for source in sources:
        with source.pipeline(transaction=False) as writes:
            for key in islice(own_keys(source, "far"), 3_000):
                writes.set(key, key)
            writes.execute()
    keys = sorted(key for source in sources for key in source.keys("*"))

    made.write((tmp_path / "cluster.yml").read_text().replace("shards: 3", "shards: 4"))
    with CONDITIONS["far"].variables() as variables:
        environ = made.environ() | variables
        monkeypatch.setattr(made, "environ", lambda: environ)
        assert (result := made.run(timeout=900)).proved, result
    assert sorted(key for server in servers for key in server.keys("*")) == keys
    assert min(server.dbsize() for server in servers) > 1_500
    for source in sources:
        commands = source.info("commandstats")
        assert commands["cmdstat_wait"]["calls"] > commands["cmdstat_migrate"]["calls"] / 2
