"""`adopt --ssh` on real hosts, and the takeover of what it writes. Judged by redis-cli on the hosts."""

from __future__ import annotations

import json
import shlex
import shutil
from pathlib import Path

import pytest
import yaml
from tests.kit.hints.advice import advised
from tests.kit.hosts.old_setups import PASSWORD, debian_server, install, on_all
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1200)]

SOCKET, LOG = "/run/redis/redis-server.sock", "/var/log/redis/redis-server.log"
LOOPBACK = ("-h 127.0.0.1", "-h ::1")
CONSENTS = ["take-over", "restarts-without-replica"]


def login(host: LabHost) -> list[str]:
    files = ["--ssh-key", str(host.ssh_key), "--ssh-known-hosts", str(host.known_hosts)]
    return ["--ssh", f"{host.ssh_user}@{host.address}", *files]


def visits(host: LabHost, *ways: str) -> list[str]:
    """What the application gets when it counts a visit on each of these ways."""
    return [host.exec(f"runuser -u www-data -- redis-cli {way} INCR visits").stdout.strip() for way in ways]


def directory(host: LabHost) -> str:
    return host.exec("redis-cli CONFIG GET dir").stdout.split()[1]


def starts_in_log(host: LabHost) -> int:
    return host.exec(["cat", LOG]).stdout.count("Server initialized")


def access_to(host: LabHost, path: str) -> str:
    return host.exec(["stat", "-c", "%a %U:%G", path]).stdout.strip()


def stock_server_with_socket(host: LabHost) -> None:
    install(host, "redis-server")
    host.exec("cat >>/etc/redis/redis.conf", stdin=f"unixsocket {SOCKET}\n")  # its mode comes from the unit's umask
    host.exec("usermod -aG redis www-data && systemctl restart redis-server")


@pytest.mark.covers("`adopt` through ssh; Debian's server with its socket and log")
def test_debians_server_is_taken_over_and_given_back_under_its_application(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    stock_server_with_socket(host)
    ways = (*LOOPBACK, f"-s {SOCKET}")
    assert visits(host, *ways) == ["1", "2", "3"]
    starts = starts_in_log(host)
    ssh = {"user": host.ssh_user, "key": str(host.ssh_key), "known_hosts": str(host.known_hosts)}
    first_try = {"name": "first", "mode": "standalone", "engine": "redis", "security": {"open": True}, "ssh": ssh}
    project = Played(tmp_path, json.dumps(first_try | {"hosts": [{"name": "web", "address": host.address}]}))

    refused = project.shardwright("deploy", ".")
    adopted = project.shardwright(*shlex.split(advised("distribution-service-running", refused.err, "shardwright"))[1:])
    assert "the first plan is empty" in adopted.out, adopted
    assert "warning" not in adopted.out, adopted

    done = project.shardwright("deploy", "adopted", "--allow", ",".join(CONSENTS), timeout=600)
    assert done.code == 0, done
    assert directory(host) == "/var/lib/shardwright/adopted/6379"
    assert visits(host, *ways) == ["4", "5", "6"]
    assert access_to(host, SOCKET) == "770 redis:redis"
    assert access_to(host, LOG) == "660 redis:adm"
    assert "refused" in host.exec(f"redis-cli -h {host.address} PING", check=False).stderr
    assert starts_in_log(host) == starts + 1

    host.exec("sh /etc/shardwright/adopted/6379.give-back", timeout=300)
    assert directory(host) == "/var/lib/redis"
    assert visits(host, *ways) == ["7", "8", "9"]
    assert starts_in_log(host) == starts + 2


@pytest.mark.long
@pytest.mark.parametrize("has_socket", [False, True])
def test_ansible_takes_it_over_and_it_survives_reboots_and_a_removal(
    lab: Lab, tmp_path: Path, has_socket: bool
) -> None:
    (host,) = lab.fresh(1)
    if has_socket:
        stock_server_with_socket(host)
    else:
        install(host, "redis-server")
    way = f"-s {SOCKET}" if has_socket else "-h localhost"
    modes = f"stat -c '%U %G %a' /var/log/redis {LOG}"
    modes_before = host.exec(modes).stdout

    def reboot() -> None:
        lab.restart(host)
        wait_for(lambda: "PONG" in host.exec("redis-cli PING", check=False).stdout, "the server answers", 300)

    assert visits(host, way) == ["1"]
    project = Played(tmp_path, "")
    assert (adopted := project.shardwright("adopt", "127.0.0.1:6379", *login(host))).code == 0, adopted
    shutil.copytree(tmp_path / "inventories/adopted", tmp_path, dirs_exist_ok=True)
    assert (verified := project.shardwright("verify", ".")).code == 0, verified
    preview = project.shardwright("deploy", ".", "--dry")
    assert "would be stopped and disabled" in " ".join(repr(preview).split()), preview
    assert "no longer on" not in " ".join(repr(preview).split()), preview

    assert (done := project.play("-e", json.dumps({"shardwright_allow": CONSENTS}), timeout=600)).code == 0, done
    assert (again := project.shardwright("deploy", ".")).changed_nothing, again
    reboot()
    assert directory(host) == "/var/lib/shardwright/adopted/6379"
    assert visits(host, way) == ["2"]

    host.exec("sh /etc/shardwright/adopted/6379.give-back", timeout=300)
    assert (removed := project.shardwright("remove", ".", "--data", "delete_data=adopted")).code == 0, removed
    assert visits(host, way) == ["3"]
    reboot()
    assert directory(host) == "/var/lib/redis"
    assert visits(host, way) == ["4"]
    assert host.exec(modes).stdout == modes_before


@pytest.mark.long
def test_a_spec_that_would_close_the_socket_is_told_what_it_lacks(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    stock_server_with_socket(host)
    install(host, "logrotate")
    host.exec("chmod o= /run/redis")  # adopt can't see the socket
    project = Played(tmp_path, "")
    assert (adopted := project.shardwright("adopt", "127.0.0.1:6379", *login(host))).code == 0, adopted
    file = tmp_path / "inventories/adopted/cluster.yml"
    spec = yaml.safe_load(file.read_text())
    assert spec["settings"]["unixsocketperm"] == "770"
    compared = project.shardwright("drift", "adopted")
    assert "unixsocketperm" not in compared.out, compared
    del spec["user"], spec["settings"]["unixsocketperm"]
    file.write_text(json.dumps(spec))
    deploy = ("deploy", "adopted", "--allow", ",".join(CONSENTS))

    for options in (["--dry"], []):
        refused = project.shardwright(*deploy, *options)
        assert refused.code == 4, refused
        message = " ".join(refused.err.split())
        assert "locks out www-data" in message
        assert 'write unixsocketperm: "770" under settings and user: redis in cluster.yml' in message
    assert visits(host, f"-s {SOCKET}") == ["1"]

    spec["user"], spec["settings"]["unixsocketperm"] = "redis", "770"
    file.write_text(json.dumps(spec))
    host.exec("sed -i 's/^create/nocreate/' /etc/logrotate.conf")
    preview = project.shardwright(*deploy, "--dry")
    assert "mode 600 instead of 660" in " ".join((preview.out + preview.err).split()), preview
    host.exec("sed -i 's/missingok/&\\ncreate/' /etc/logrotate.d/redis-server")
    assert (done := project.shardwright(*deploy, timeout=600)).code == 0, done
    assert "takeover-differs" not in done.out + done.err
    assert visits(host, f"-s {SOCKET}") == ["2"]
    host.exec("logrotate -f /etc/logrotate.conf && redis-cli SAVE")
    assert access_to(host, LOG) == "660 redis:adm"


@pytest.mark.long
def test_a_cluster_is_adopted_through_a_member_or_a_bastion(lab: Lab, tmp_path: Path) -> None:
    *hosts, bastion = lab.fresh(4)
    on_all(lambda host: install(host, "redis-server"), hosts)
    olds = [debian_server(host, "cluster-enabled yes") for host in hosts]
    members = " ".join(f"{host.address}:6379" for host in hosts)
    hosts[0].exec(f"redis-cli -a {PASSWORD} --cluster create {members} --cluster-yes")
    wait_for(lambda: all(old.client.cluster("info")["cluster_state"] == "ok" for old in olds), limit=300)
    project, password = Played(tmp_path, ""), tmp_path / "password"
    password.write_text(PASSWORD)
    password.chmod(0o600)

    routes = ((hosts[0], "127.0.0.1", None), (bastion, hosts[0].address, f"{bastion.ssh_user}@{bastion.address}"))
    for machine, address, jump in routes:
        done = project.shardwright(
            "adopt", f"{address}:6379", *login(machine), "--password-file", "password", "--force"
        )
        assert done.code == 0, done
        spec = yaml.safe_load((tmp_path / "inventories/adopted/cluster.yml").read_text())
        assert [host["address"] for host in spec["hosts"]] == [host.address for host in hosts]
        assert spec["ssh"].get("jump") == jump
        assert (verified := project.shardwright("verify", "adopted")).proved, verified


@pytest.mark.long
def test_a_failed_login_says_why_and_writes_nothing(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    project = Played(tmp_path, "")
    (tmp_path / "no_hosts").touch()

    def error(*options: str) -> str:
        return " ".join(project.shardwright("adopt", "127.0.0.1:6379", *login(host), *options).err.split())

    assert "[host-key-unknown]" in error("--ssh-known-hosts", "no_hosts")
    assert "check --ssh USER@HOST and --ssh-key" in error("--ssh", f"nobody@{host.address}")
    assert "[adopt-address]" in error("--ssh", "two words")
    assert "does the server run?" in error()
    host.exec("echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/00-test.conf && systemctl restart ssh")
    assert "AllowTcpForwarding yes" in error()
    assert not (tmp_path / "inventories").exists()
