"""The README's files, unchanged, on hosts with Debian's Redis: a foreign server, a cut-off host and a replaced host."""

from __future__ import annotations

import time
from itertools import count

import pytest
import redis
from redis.crc import key_slot
from tests.integration.data_safety.lab_project import KEYS, Server, eventually
from tests.integration.data_safety.readme_project import SPEC, deploy, missing_keys, readme_project, writing
from tests.kit.hints.advice import advised
from tests.released.record import check_out

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

PORTS = (6379, 6380)


def use_hosts(project, hosts):
    """Put these hosts into the inventory's group."""
    project.hosts = hosts
    project.servers = [Server(host, port, project.options) for host in hosts for port in PORTS]
    known = (project.folder / "ssh_config").read_text()
    aliases = "".join(f"Host {host.name}\n  HostName {host.address}\n" for host in hosts)
    (project.folder / "ssh_config").write_text(aliases + known)
    names = [host.name for host in hosts]
    (project.folder / "inventory.py").write_text(f'cache = ({names}, {{"ssh_config_file": "ssh_config"}})\n')


def reaches(host, address, port):
    return host.exec(f"timeout 2 bash -c ': </dev/tcp/{address}/{port}'", check=False).returncode == 0


def start_foreign_server(host):
    host.exec("apt-get -qq update && apt-get -qq install --no-install-recommends redis-server")
    host.exec("systemd-run --unit foreign redis-server --port 7000 --cluster-enabled yes --dir /tmp")
    eventually(lambda: reaches(host, "127.0.0.1", 7000), "the foreign server listens")


def assert_cannot_join(foreign, project):
    for server in project.servers:
        assert foreign.exec(f"redis-cli -p 7000 cluster meet {server.host.address} {server.port}").stdout == "OK\n"
    time.sleep(3)  # a handshake takes milliseconds
    for server in project.servers:
        assert reaches(foreign, server.host.address, server.port), "only the bus is filtered"
        assert not reaches(foreign, server.host.address, server.port + 10_000)
        assert foreign.address not in str(server.client.cluster("NODES"))
    assert "master" not in foreign.exec("redis-cli -p 7000 cluster nodes | sed /myself/d").stdout


def write_until_refused(primary, acknowledged):
    """A client that still reaches a cut-off primary writes new keys. Returns those that the primary has acknowledged."""
    own = next(node for node in primary.client.cluster("NODES").values() if "myself" in node["flags"])
    slots = {slot for bounds in own["slots"] for slot in range(int(bounds[0]), int(bounds[-1]) + 1)}
    written = []
    deadline = time.monotonic() + 120
    for number in count():
        assert time.monotonic() < deadline, "the primary still accepts writes"
        key = f"cut-off-{number}"
        if key_slot(key.encode()) not in slots:
            continue
        try:
            primary.client.set(key, number)
        except redis.exceptions.ClusterDownError:
            return written
        acknowledged[key] = str(number)
        written.append(key)
        time.sleep(0.05)


def cut_off_a_host(project, keys):
    primary = project.primary()
    replica = project.replica_of(primary)
    project.lab.faults.partition(primary.host)
    written = write_until_refused(primary, keys)
    eventually(replica.is_primary, "the replica has taken over")
    assert len(written) > 20

    # The application has written one of these keys again. That value is the newer one.
    eventually(lambda: replica.client.set(written[-1], "newer"), "the new primary accepts writes")
    keys[written[-1]] = "newer"
    project.lab.faults.heal(primary.host)
    eventually(lambda: primary.client.info().get("master_link_status") == "up", "the former primary follows")
    assert len(missing_keys(project, keys)) > 20, "the full copy has replaced them"

    report = deploy(project, SPEC).out
    assert project.type(advised("newer-files-aside", report, "shardwright import")).code == 0
    assert missing_keys(project, keys) == []


def replace_a_host(project, new_host):
    old_host = project.hosts[-1]
    project.lab.stop(old_host)
    survivors = [server for server in project.servers if server.host is not old_host]
    eventually(lambda: sum(server.is_primary() for server in survivors) == 3, "the replicas have taken over")
    use_hosts(project, [*project.hosts[:-1], new_host])
    result = project.type("pyinfra -y inventory.py deploy.py --data allow=forgets-host")
    assert result.proved, result


def assert_each_primary_fails_over(project):
    """Each election needs the votes of both other primaries, so it fails if a host does not admit another."""
    for primary in [server for server in project.servers if server.is_primary()]:
        replica = project.replica_of(primary)
        primary.host.exec(f"systemctl kill --kill-whom=main -s STOP {primary.unit}")
        eventually(replica.is_primary, f"the replica of {primary.host.name}:{primary.port} is elected")
        primary.host.exec(f"systemctl kill --kill-whom=main -s CONT {primary.unit}")
        eventually(lambda one=primary: one.client.info().get("master_link_status") == "up", "the former one follows")
        eventually(lambda: all(map(sees_no_failure, project.servers)), "each server sees all others")


def sees_no_failure(server):
    return not any("fail" in node["flags"] for node in server.client.cluster("NODES").values())


@pytest.mark.parametrize("first_release", ["this", "0.7.0"])
def test_the_readmes_project_admits_no_stranger_and_loses_no_acknowledged_key(lab, tmp_path, first_release):
    (tmp_path / "project").mkdir()
    project, keys = readme_project(tmp_path / "project", lab), dict(KEYS)
    *hosts, foreign, new_host = lab.ensure(5)
    use_hosts(project, hosts)
    start_foreign_server(foreign)

    if first_release == "this":
        deploy(project, SPEC)
    else:
        check_out(first_release, tmp_path / "release")
        (project.folder / "cache.yml").write_text(SPEC)
        assert project.deploy(tmp_path / "release").proved
        assert reaches(foreign, hosts[0].address, 16379)
        with writing(project, keys):
            deploy(project, SPEC)
            deploy(project, SPEC)
        assert len(keys) > len(KEYS) + 100
    with project.cluster() as cluster:
        cluster.mset_nonatomic(KEYS)
    assert missing_keys(project, keys) == []
    steady = deploy(project, SPEC).out
    assert "nothing was changed" in steady
    assert "files-aside" not in steady

    assert_cannot_join(foreign, project)
    cut_off_a_host(project, keys)
    replace_a_host(project, new_host)
    assert_each_primary_fails_over(project)

    assert missing_keys(project, keys) == []
    assert_cannot_join(foreign, project)
