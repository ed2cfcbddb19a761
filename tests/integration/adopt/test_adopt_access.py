"""Users, renamed commands, modules and TLS reach cluster.yml, or are refused by name.

The proof is a new server that starts with the rendered file: clients must be able to do the same there.
"""

from __future__ import annotations

import hashlib
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from tests.kit.engines.modules import build_module
from tests.kit.engines.releases import each_release, releases
from tests.kit.hints.advice import advised
from tests.kit.loopback.configured import Configured, at, configured, linked
from tests.kit.projects.certificates import Authority
from tests.kit.waiting import wait_for

from shardwright.adapters.undeclared_seats import AnnouncedAddresses
from shardwright.app.adopt.look import look_at_cluster
from shardwright.app.environment import topology_of
from shardwright.errors import ObservationError
from shardwright.members.settings.server_configuration import server_configuration
from shardwright.model.process import Home
from shardwright.spec.load import load

pytestmark = [pytest.mark.engine, pytest.mark.independent]
WORD = "the-password-of-default-since-2019"
ENV = {"WORD": WORD}
LOGIN = ("--password-env", "WORD")
TRIED = (
    *("get a:1", "set a:1 1", "get b:1", "set b:1 1", "set log 1", "del log", "get other", "publish c:1 m"),
    *("publish other m", "select 0", "select 1", "flushall", "keys *", "slowlog len", "config get hz", "info"),
)


@pytest.fixture
def made(tmp_path: Path, binary: Path) -> Iterator[Configured]:
    with configured(tmp_path, binary) as servers:
        yield servers


def may(port: int, user: str | None, password: str | None) -> set[str]:
    """The commands that work for a client."""
    working = set()
    with at(port, username=user, password=password, protocol=2) as client:
        for command in TRIED:
            try:
                client.execute_command(*command.split())
            except redis.ResponseError:
                continue
            working.add(command)
    return working


def start_rendered(made: Configured, port: int) -> None:
    """Start a server with the configuration that a deploy would write."""
    spec, data = load(made.home / "cluster.yml", ENV), made.directory / str(port)
    home = Home("new", "127.0.0.1", {"client": port}, str(data), f"{data}/server.pid", f"{data}/log", notify=False)
    made.start(port, server_configuration(spec, topology_of(spec), home))


def succeeds(made: Configured, verb: str, *options: str) -> str:
    done = made.run(verb, *options, env=ENV)
    assert done.exit_code == 0, done.output
    return done.output


@each_release
def test_users_keep_their_passwords_and_rights_and_disabled_commands_stay_so(made: Configured) -> None:
    old, new = made.ports[:2]
    made.start(
        old,
        f"requirepass {WORD}",
        *('rename-command FLUSHALL ""', "rename-command KEYS hidden", 'rename-command SLOWLOG ""'),
        "user app on >one >two ~a:* %R~b:* resetchannels &c:* +@read +@write +publish +select|0 (~log +set +@keyspace)",
        "user boss on >three ~* &* +@all",
    )
    logins = (("app", "one"), ("app", "two"), ("boss", "three"), (None, WORD))
    before = [may(old, *login) for login in logins]
    assert before[0] == {"get a:1", "set a:1 1", "get b:1", "set log 1", "del log", "publish c:1 m", "select 0"}
    done = made.adopt(old, *LOGIN, env=ENV)
    assert (done.exit_code, "FLUSHALL, KEYS, SLOWLOG" in done.output) == (0, True), done.output
    assert [file.stat().st_mode & 0o077 for file in made.home.glob("secrets/[a-z]*")] == [0, 0, 0]
    printed = made.text + done.output + succeeds(made, "render") + succeeds(made, "connect", "--user", "app")
    assert [word for word in (WORD, hashlib.sha256(b"one").hexdigest()) if word in printed] == []

    start_rendered(made, new)
    assert [may(new, *login) for login in logins] == before
    succeeds(made, "apply")
    assert [may(old, *login) for login in logins] == before
    assert "[server-unguarded]" in succeeds(made, "verify")
    assert "the first plan is empty" in made.adopt(old, *LOGIN, env=ENV).output, made.text


@releases("valkey-9.1", long=("redis-7.0",))
def test_an_open_server_stays_open_beside_its_users(made: Configured) -> None:
    old, new = made.ports[:2]
    made.start(old, 'rename-command FLUSHALL ""', "user app on >one ~a:* +@read")
    logins = ((None, None), ("app", "one"))
    before = [may(old, *login) for login in logins]
    done = made.adopt(old)
    assert done.exit_code == 0, done.output
    succeeds(made, "apply")
    start_rendered(made, new)
    assert [may(old, *login) for login in logins] == [may(new, *login) for login in logins] == before


@releases("valkey-9.1")
def test_an_administrator_and_the_user_of_replicas_with_default_off(made: Configured, tmp_path: Path) -> None:
    primary, replica, new = made.ports[:3]
    users = f"user admin on >{WORD} ~* &* +@all\nuser copy on >copied +psync +replconf +ping\nuser default off\n"
    (tmp_path / "users.acl").write_text(users + "user app on >one ~* db=1 +@all (db=0 ~log +set)\n")
    lines = (f"aclfile {tmp_path}/users.acl", "masteruser copy", "masterauth copied")
    made.start(primary, *lines)
    made.start(replica, *lines, f"replicaof 127.0.0.1 {primary}")
    linked(at(replica, username="admin", password=WORD))
    refused = made.adopt(primary, *LOGIN, env=ENV).output
    option = advised("adopt-no-view", refused, "--user").replace("NAME", "admin").split()
    done = made.adopt(primary, *LOGIN, *option, env=ENV)
    assert done.exit_code == 0, done.output
    security = load(made.home / "cluster.yml", ENV).security
    assert (security.login.user, security.replication.user, security.default.enabled) == ("admin", "copy", False)

    start_rendered(made, new)
    assert may(new, "app", "one") == may(primary, "app", "one") >= {"set log 1", "select 1"}
    at(new, username="admin", password=WORD).replicaof("127.0.0.1", primary)
    linked(at(new, username="admin", password=WORD))
    with pytest.raises(redis.AuthenticationError):
        at(new).ping()


@releases("valkey-9.1", long=("redis-7.0", "redis-8.8"))
def test_all_that_would_be_lost_is_named_and_can_be_dropped(made: Configured, tmp_path: Path) -> None:
    primary, replica = made.ports[:2]
    build_module(tmp_path / "tally.so")
    lines = ("loadmodule ../tally.so", "user anyone on nopass +info", "user a:b on >one +info", "syslog-ident old")
    made.start(
        primary, *lines, "unixsocket s.sock", "maxmemory 7mb", "user odd on >one +get", "bind 127.0.0.1 127.0.0.2"
    )
    made.start(replica, *lines, f"replicaof 127.0.0.1 {primary}", "user odd on >one +set")
    linked(at(replica))
    with at(primary, "127.0.0.2") as client:
        client.ping()
        refused = made.adopt(primary)
        assert (refused.exit_code, made.home.exists()) == (4, False), refused.output
        options = advised("adopt-would-drop", refused.output, "--drop").split()
        names = {"user:anyone", "user:a:b", "user:odd", "module:tally", "unixsocket", "maxmemory", "bind"}
        assert {*options[1::2]} == names
        assert made.adopt(primary, *options[2:]).exit_code == 4
        done = made.adopt(primary, *options)
    assert (done.exit_code, done.output.count("[adopt-dropped]")) == (0, len(names)), done.output
    assert 'syslog-ident: "old"' in (made.home / "cluster.yml").read_text()


@releases("valkey-9.1")
@pytest.mark.parametrize("command", ["CONFIG", "ACL", "ROLE"])
def test_a_renamed_command_that_shardwright_needs_is_refused(made: Configured, command: str) -> None:
    made.start(made.ports[0], f"rename-command {command} hidden")
    done = made.adopt(made.ports[0], "--drop", command)
    assert (done.exit_code, f"[adopt-command-renamed] {command} is renamed" in done.output) == (4, True), done.output


@releases("valkey-9.1")
def test_a_login_without_rights_is_refused(made: Configured) -> None:
    made.start(made.ports[0], f"user default on >{WORD} ~* +@all -acl", f"user admin on >{WORD}2 ~* &* +@all")
    option = advised("adopt-login", made.adopt(made.ports[0], *LOGIN, env=ENV).output, "--user")
    done = made.adopt(made.ports[0], *LOGIN, *option.replace("NAME", "admin").split(), env={"WORD": f"{WORD}2"})
    assert (done.exit_code, "needs the password of the user default" in done.output) == (4, True), done.output


@releases("valkey-9.1", long=("redis-7.0", "redis-8.8"))
def test_a_module_keeps_its_settings(made: Configured, tmp_path: Path) -> None:
    old, new = made.ports[:2]
    made.start(old, f"loadmodule {build_module(tmp_path / 'tally.so')}", "tally.step 7")
    done = made.adopt(old)
    assert (done.exit_code, "the first plan is empty" in done.output) == (0, True), done.output
    start_rendered(made, new)
    assert at(new).config_get("tally.step") == {"tally.step": "7"}


@releases("valkey-9.1", long=("redis-7.0",))
@pytest.mark.parametrize("plain", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_cluster_with_tls(made: Configured, tmp_path: Path, plain: bool) -> None:
    authority = Authority(tmp_path)
    (cert, key), client = authority.leaf("server", "127.0.0.1"), authority.leaf("client", "client.example")
    ports = made.ports[3:6]
    for port in ports:
        files = (f"tls-ca-cert-file {authority.cert}", f"tls-cert-file {cert}", f"tls-key-file {key}")
        links = ("cluster-enabled yes", "tls-cluster yes", "tls-replication yes")
        made.start(port, f"port {port - 3 if plain else 0}", f"tls-port {port}", *files, *links)
    nodes = [at(port, ssl=True, ssl_ca_certs=authority.cert, ssl_certfile=cert, ssl_keyfile=key) for port in ports]
    for node, slots in zip(nodes, ((0, 5460), (5461, 10922), (10923, 16383)), strict=True):
        node.execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
        node.execute_command("CLUSTER", "MEET", "127.0.0.1", ports[0])
    wait_for(lambda: all(node.cluster("info")["cluster_state"] == "ok" for node in nodes), "the cluster is ok", 60)

    refused = made.adopt(ports[0] - 3 if plain else ports[0]).output
    option = advised("adopt-tls", refused, "--cacert") if plain else advised("adopt-no-view", refused, "--cacert")
    trust = option.split()[0], authority.cert
    done = made.adopt(ports[0], *trust, "--cert", cert, "--key", key)
    assert (done.exit_code, "the first plan is empty" in done.output) == (0, True), done.output
    succeeds(made, "verify")

    done = made.adopt(ports[0], *trust, "--cert", client[0], "--key", client[1])
    assert f"{key} of 127.0.0.1 to {made.home}/certs/h1.key" in done.output
    assert "[tls-file]" in made.run("verify").output
    shutil.copy(key, made.home / "certs/h1.key")
    succeeds(made, "verify")

    for node in nodes:
        node.config_set("tls-cert-file", str(client[0]), "tls-key-file", str(client[1]))
    done = made.adopt(ports[0], *trust, "--cert", cert, "--key", key)
    assert (done.exit_code, "[adopt-tls] the certificate of 127.0.0.1" in done.output) == (4, True), done.output


@pytest.mark.long
@releases("valkey-9.1", "redis-7.0")
def test_sentinels_without_the_users_of_their_servers(made: Configured) -> None:
    ports, script = made.ports[:3], shutil.which("true")
    users = (f"user admin on >{WORD} ~* &* +@all", "requirepass first-password-of-default")
    for port in ports:
        follows = [f"replicaof 127.0.0.1 {ports[0]}"] * (port != ports[0])
        made.start(port, *users, "masterauth first-password-of-default", *follows)
        with at(port, username="admin", password=WORD) as server:
            server.execute_command("ACL SETUSER default >second")
    for port in ports[1:]:
        linked(at(port, username="admin", password=WORD))
    watch = (f"sentinel monitor old 127.0.0.1 {ports[0]} 2", "sentinel auth-pass old second", "user own on >word +info")
    for port in ports:
        made.start(port + 20_000, *watch, f"sentinel notification-script old {script}", sentinel=True)
    whole = {"slaves": 2, "sentinels": 3}.items()
    wait_for(lambda: all(at(port + 20_000).info()["master0"].items() >= whole for port in ports), "all have met", 60)

    adopt = (ports[0] + 20_000, *LOGIN, "--user", "admin")
    options = advised("adopt-would-drop", made.adopt(*adopt, env=ENV).output, "--drop").split()
    assert {*options[1::2]} == {"default-passwords", "user:own", "notification-script"}
    done = made.adopt(*adopt, *options, env=ENV)
    assert done.exit_code == 0, done.output
    succeeds(made, "apply", "--allow", "disconnects-clients,locks-out-clients")
    assert at(ports[1] + 20_000, password="first-password-of-default").sentinel_master("old")["port"] == ports[0]


@releases("valkey-9.1")
def test_servers_as_bitnami_runs_them_are_refused_with_the_way_by_import(made: Configured) -> None:
    """They follow their primary by its name, and their pods have no cluster."""
    primary, replica = made.ports[:2]
    made.start(primary, 'rename-command FLUSHALL ""')
    made.start(replica, 'rename-command FLUSHALL ""', f"replicaof localhost {primary}")
    linked(at(replica))
    wanted = "shardwright import inventories/NAME --from redis://HOST:PORT"
    assert advised("adopt-layout", made.adopt(primary).output, "shardwright import") == wanted
    places = AnnouncedAddresses()
    with pytest.raises(ObservationError, match=wanted):
        look_at_cluster(places.seat_at("127.0.0.1", primary, 0), places, "taken", None, None)


@pytest.mark.long
@releases("valkey-9.1")
def test_a_server_may_restart_between_apply_and_its_takeover(made: Configured) -> None:
    ports = made.ports[:3]
    lines = (
        f"requirepass {WORD}",
        f"masterauth {WORD}",
        'rename-command FLUSHALL ""',
        'rename-command RESTORE-ASKING ""',
    )
    for port in ports:
        made.start(port, *lines, *[f"replicaof 127.0.0.1 {ports[0]}"] * (port != ports[0]))
    for port in ports[1:]:
        linked(at(port, password=WORD))
    for port in ports:
        watch = (f"sentinel monitor old 127.0.0.1 {ports[0]} 2", f"sentinel auth-pass old {WORD}")
        made.start(port + 20_000, *watch, sentinel=True)
    whole = {"slaves": 2, "sentinels": 3}.items()
    wait_for(lambda: all(at(port + 20_000).info()["master0"].items() >= whole for port in ports), "all have met", 60)
    assert "adds the user shardwright-replica" in made.adopt(ports[0] + 20_000, *LOGIN, env=ENV).output
    succeeds(made, "apply", "--allow", "disconnects-clients")

    replica = at(ports[1], password=WORD)
    assert replica.config_get("masterauth") == {"masterauth": WORD}
    before = replica.info("server")
    replica.shutdown()
    operator = at(
        ports[1], username="shardwright", password=(made.home / "secrets/shardwright.password").read_text().strip()
    )
    with subprocess.Popen([before["executable"], before["config_file"]]) as again:
        try:
            wait_for(lambda: is_linked(operator), "the login of the Sentinels works", 60)
        finally:
            again.kill()


@pytest.mark.long
@releases("valkey-9.1", "redis-7.0")
def test_sentinels_without_a_password_stay_open_for_lookups(made: Configured) -> None:
    ports = made.ports[:3]
    for port in ports:
        follows = [f"replicaof 127.0.0.1 {ports[0]}"] * (port != ports[0])
        made.start(port, f"requirepass {WORD}", f"masterauth {WORD}", *follows)
    for port in ports[1:]:
        linked(at(port, password=WORD))
    for port in ports:
        watch = (f"sentinel monitor old 127.0.0.1 {ports[0]} 1", f"sentinel auth-pass old {WORD}")
        made.start(port + 20_000, *watch, sentinel=True)
    whole = {"slaves": 2, "sentinels": 3}.items()
    wait_for(lambda: all(at(port + 20_000).info()["master0"].items() >= whole for port in ports), "all have met", 60)
    assert made.adopt(ports[0] + 20_000, *LOGIN, env=ENV).exit_code == 0
    assert "sentinel: {open: true}" in " ".join(made.run("apply", env=ENV).output.split())

    spec = made.home / "cluster.yml"
    spec.write_text(spec.read_text().replace("sentinel: {", "sentinel: {open: true, "))
    succeeds(made, "apply")
    succeeds(made, "drift")
    for port in ports:
        assert at(port + 20_000).sentinel_master("old")["port"] == ports[0]
        with pytest.raises(redis.exceptions.NoPermissionError):
            at(port + 20_000).sentinel_failover("old")


def is_linked(replica: redis.Redis) -> bool:
    with suppress(redis.ConnectionError):
        return replica.info("replication")["master_link_status"] == "up"
    return False
