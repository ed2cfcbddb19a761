"""Loopback over ssh, wildcards and sockets on a host with systemd. Judged by clients on the host, and beside it."""

import socket
from itertools import product

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hosts.old_setups import install
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, client
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

CONSENT = ("--allow", "restarts-without-replica")
PASSWORD = "security: {password: {env: SHARDWRIGHT_PASSWORD}}"
ALONE = "mode: standalone\ntransport: ssh"
SOCKET = "/run/app/cache.sock"
GET = r"""use IO::Socket::UNIX; $s = IO::Socket::UNIX->new(Peer => $ARGV[0]) or print($!), exit;
print $s "GET greeting\r\n"; <$s>; print scalar <$s>"""


class Project(Played):
    def __init__(self, directory, host):
        super().__init__(directory, "")
        self.host = host

    def describe(self, *lines, address="127.0.0.1", instances=1):
        host = self.host
        self.write(
            f"name: app\nengine: bundled\nssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}\n"
            f"hosts: [{{name: h1, address: {address}, connect: {host.address}, instances: {instances}}}]\n"
            + "\n".join(lines)
        )

    def succeeds(self, verb, *words):
        done = self.shardwright(*verb.split(), ".", *words)
        assert done.code == 0, done
        return done.out

    def shell(self, line):
        return self.host.exec(["sh", "-c", line]).stdout.strip()

    def greeting_for(self, user, path=SOCKET):
        return self.host.exec(["runuser", "-u", user, "--", "perl", "-e", GET, path]).stdout.strip()


@pytest.fixture
def project(lab, tmp_path):
    return Project(tmp_path, lab.fresh(1)[0])


def test_a_socket_serves_its_group_also_after_a_reboot(project, lab):
    project.describe(ALONE)
    assert (done := project.run()).code == 0, done
    project.succeeds("cli", "set", "greeting", "hello")
    with pytest.raises(redis.ConnectionError):
        client(project.host.address, 6379).ping()

    project.describe(ALONE, f"settings: {{unixsocket: {SOCKET}, unixsocketperm: 660, unixsocketgroup: web}}")
    refused = project.shardwright("deploy", ".", *CONSENT)
    project.shell(advised("socket-group-unusable", refused.out + refused.err, "sudo groupadd"))
    project.shell("useradd -G web shop")
    assert (done := project.play("-e", "shardwright_allow=restarts-without-replica")).code == 0, done
    assert project.greeting_for("shop") == "hello"
    assert project.greeting_for("nobody") == "Permission denied"
    assert (done := project.run()).changed_nothing, done

    lab.restart(project.host)
    wait_for(lambda: project.greeting_for("shop") == "hello", limit=120)

    # The manual's way for Redis, which has no unixsocketgroup.
    project.shell("install -d -o shardwright -g web -m 2750 /var/lib/cache-socket")
    for path, mode in (("/var/lib/cache-socket/s", 660), ("/tmp/cache.sock", 666)):
        project.describe(ALONE, f"settings: {{unixsocket: {path}, unixsocketperm: {mode}}}")
        project.succeeds("deploy", *CONSENT)
        assert project.greeting_for("shop", path) == "hello"
    assert project.greeting_for("shop") == "No such file or directory"


def test_the_verbs_reach_a_server_on_loopback(project):
    project.describe(ALONE, "tls: true", PASSWORD, "settings: {bind: '127.0.0.1 -::1'}")
    project.succeeds("plan")
    project.succeeds("deploy")
    project.succeeds("cli", "set", "greeting", "hello")
    for verb in ("status", "verify", "apply", "logs", "connect", "prune", "storage check"):
        project.succeeds(verb)
    project.succeeds("drift", "--hosts")
    project.succeeds("restart", *CONSENT)
    project.succeeds("stop", "--allow", "stops-servers")
    project.succeeds("start")
    project.succeeds("backup", "--to", "sets")
    project.succeeds("cli", "del", "greeting")
    project.succeeds("import", "--from", str(next(project.directory.glob("sets/**/*.rdb"))))
    assert "hello" in project.succeeds("cli", "get", "greeting")
    project.succeeds("remove", "--allow", "stops-servers", "--data", "delete_data=app")
    project.succeeds("restore", "--from", "sets")
    project.succeeds("reboot", *CONSENT)
    assert "hello" in project.succeeds("cli", "get", "greeting")


@pytest.mark.parametrize(("mode", "count"), [("shards: 3", 6), ("mode: sentinel", 2)])
def test_with_a_wildcard_a_primary_still_hands_over_and_returns(project, mode, count):
    address = project.host.address
    fields = (mode, "replicas: 1\nspread: none", PASSWORD)
    project.describe(*fields, address=address, instances=count)
    project.succeeds("deploy")
    project.describe(*fields, "settings: {bind: '* -::*'}", address=address, instances=count)
    project.succeeds("deploy")
    project.succeeds("drift", "--hosts")

    network, _, last = address.rpartition(".")
    second = f"{network}.{int(last) + 100}"
    project.shell(f"ip address add {second}/32 dev lo")
    servers = {
        port: redis.Redis(second, port, password=CANARY, socket_timeout=30) for port in range(6379, 6379 + count)
    }
    primary = next(port for port, server in servers.items() if server.info()["role"] == "master")
    project.succeeds("cli", f"h1:{primary}", "set", "greeting", "hello")
    project.shell(f"systemctl restart shardwright-app@{primary}")
    wait_for(lambda: servers[primary].info().get("master_link_status") == "up", limit=120)
    assert servers[primary].info()["master_host"] == address
    assert "hello" in project.succeeds("cli", "get", "greeting")

    project.describe(*fields, "settings: {bind: '* -::*'}", address=second, instances=count)
    refused = project.shardwright("deploy", ".")
    assert "[address-changed]" in refused.out + refused.err, refused


@pytest.mark.parametrize(
    "mode", ["shards: 3", "mode: sentinel\nsentinel: {down_after: 5}"], ids=["cluster", "sentinel"]
)
def test_several_servers_on_loopback_pass_a_drill(project, mode):
    fields = "transport: ssh\nreplicas: 1\nspread: none\nsettings: {unixsocket: '/run/app/{port}.sock'}"
    project.describe(mode, fields, instances=6 if "shards" in mode else 2)
    project.succeeds("deploy")
    project.succeeds("drill", "--confirm-drill", "app")
    assert project.shell("stat -c %F /run/app/6379.sock /run/app/6380.sock").split() == ["socket", "socket"]


def test_a_further_address_is_awaited_and_behind_the_firewall(project):
    network, _, last = project.host.address.rpartition(".")
    second = f"{network}.{int(last) + 100}"
    fields = (ALONE, PASSWORD, f"settings: {{bind: {second}}}")
    project.describe(*fields, f"firewall: {{clients: [{network}.2]}}")
    refused = project.shardwright("deploy", ".")
    assert "[address-not-there]" in refused.out + refused.err, refused
    project.shell(f"ip address add {second}/32 dev lo")
    project.succeeds("deploy")
    with pytest.raises(TimeoutError):
        socket.create_connection((second, 6379), 2)

    project.describe(*fields, f"firewall: {{clients: [{network}.1]}}")
    project.succeeds("deploy")
    project.shell(f"ip address del {second}/32 dev lo && systemctl restart --no-block shardwright-app@6379")
    wait_for(lambda: f"does not have the address {second}" in project.shell("journalctl -o cat"), limit=60)
    project.shell(f"ip address add {second}/32 dev lo && systemctl start shardwright-app@6379")
    assert client(second, 6379).ping()


@pytest.mark.parametrize(
    ("mode", "count", "sentinels"),
    [
        ("mode: standalone", 1, ()),
        ("shards: 3\nreplicas: 0\nspread: none", 3, ()),
        ("mode: sentinel\nreplicas: 1\nspread: none", 2, (26379, 26380, 26381)),
    ],
    ids=["standalone", "cluster", "sentinel"],
)
def test_an_optional_address_that_comes_late_is_served(project, lab, mode, count, sentinels):
    network, _, last = project.host.address.rpartition(".")
    late = (f"{network}.{int(last) + 100}", "fd00:5::1")
    ports = (*range(6379, 6379 + count), *sentinels)
    bind = f"settings: {{bind: '-{late[0]} -{late[1]}'}}"
    project.describe(mode, PASSWORD, bind, address=project.host.address, instances=count)

    def add_addresses():
        project.shell(f"ip address add {late[0]}/32 dev lo && ip address add {late[1]}/128 dev lo nodad")

    def replies(*addresses):
        command = ["runuser", "-u", "www-data", "--", "env", f"REDISCLI_AUTH={CANARY}", "redis-cli"]
        found = set()
        for address, port in product(addresses, ports):
            done = project.host.exec([*command, "-h", address, "-p", str(port), "PING"], check=False)
            found.add(done.stdout.strip() or done.stderr.split(": ")[-1].strip())
        return found

    # The host's owner forbids listening early, so only a restart helps.
    install(project.host, "redis-tools")
    project.shell(r"printf 'net.ipv%s.ip_nonlocal_bind = 0\n' 4 6 >/etc/sysctl.d/own.conf")
    project.succeeds("deploy")
    project.succeeds("cli", "set", "greeting", "hello")
    add_addresses()
    assert replies(*late) == {"Connection refused"}
    for command in ("verify .", "drift . --hosts"):
        failed = project.shardwright(*command.split())
        assert failed.code == 1, failed
        assert f"does not listen on {late[0]}" in " ".join(failed.out.split()), failed
    project.succeeds("deploy", *CONSENT)
    assert replies(*late) == {"PONG"}

    project.shell("rm /etc/sysctl.d/own.conf")
    lab.restart(project.host)
    wait_for(lambda: replies(project.host.address) == {"PONG"}, limit=180)
    add_addresses()
    assert replies(*late) == {"PONG"}
    project.succeeds("deploy")
    project.succeeds("verify")
    assert "hello" in project.succeeds("cli", "get", "greeting")
