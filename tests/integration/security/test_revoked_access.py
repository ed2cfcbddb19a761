"""A commit takes access away from real servers and Sentinels. Clients with open connections are the judges."""

import re
import signal

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.projects.environments import CANARY, INVENTORY, NEXT, client, logs_in
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.independent]

ADDRESS = "127.0.0.1"
"""Here, replicas log in as a user of the spec."""
DEPLOY, DRIFT = "shardwright deploy .", "shardwright drift ."
SHOP = "shop: {role: app, password: {env: NEXT_PASSWORD}}"
COPIER = "copier: {role: replication, password: {env: NEXT_PASSWORD}}"
KILL_AFTER_FILES = """
import os, signal
from shardwright.app.deploy.stages import Deploy

Deploy.converge = lambda *_: os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def write(local, mode, *users, more=""):
    """Returns the ports of the servers and Sentinels."""
    spec, ports = local.spec(f"users: {{{', '.join(users)}}}\n{more}"), local.ports
    if mode == "sentinel":
        spec = spec.replace("shards: 3\nreplicas: 1", "mode: sentinel").replace("bus_offset: 10\n", "")
        spec = re.sub(r"ports: \[.*\]", f"ports: {ports[:3]}", spec)
        ports = [*ports[:3], *(port + 20_000 for port in ports[:3])]
    local.write(spec)
    return ports


def session(port):
    connection = redis.Connection(ADDRESS, port, username="shop", password=NEXT, protocol=2, socket_timeout=30)
    connection.connect()
    return connection


def works(connection):
    try:
        connection.send_command("PING")
        return connection.read_response() == b"PONG"
    except redis.ConnectionError:
        return False


def having(user, ports):
    return [port for port in ports if user in client(ADDRESS, port).acl_users()]


@pytest.mark.parametrize("mode", ["sentinel", pytest.param("cluster", marks=pytest.mark.long)])
def test_a_removed_user_loses_its_login_at_once_and_its_sessions_with_a_consent(local, mode):
    ports = write(local, mode, SHOP)
    succeeds(DEPLOY, local)
    sessions = [*map(session, ports)]
    for port in ports:
        client(ADDRESS, port).execute_command("ACL", "SETUSER", "by-hand", "on", f">{NEXT}", "+ping")

    write(local, mode)
    consent = advised("hazard-not-allowed", prints(DEPLOY, local), "--allow")
    assert consent == "--allow disconnects-clients"
    assert [port for port in ports if logs_in(ADDRESS, port, NEXT, "shop")] == []
    assert all(map(works, sessions))
    assert "user-unlike" in prints(f"{DRIFT} --json", local)

    succeeds(f"{DEPLOY} {consent}", local)
    assert not any(map(works, sessions))
    assert having("shop", ports) == []
    assert having("by-hand", ports) == ports


@pytest.mark.long
def test_the_hosts_keep_the_name_of_a_removed_user_until_all_members_have_lost_it(local):
    ports = write(local, "cluster", SHOP)
    succeeds(DEPLOY, local)
    write(local, "cluster")
    (local.directory / "inventory.py").write_text(INVENTORY + KILL_AFTER_FILES)
    assert local.run().code == -signal.SIGKILL
    (local.directory / "inventory.py").write_text(INVENTORY)
    assert "user shop" not in local.config(ports[0])
    assert having("shop", ports) == ports
    assert "user-kept" in prints(f"{DRIFT} --json", local)

    succeeds(DEPLOY, local)
    assert having("shop", ports) == []
    client(ADDRESS, ports[0]).execute_command("ACL", "SETUSER", "shop", "on", f">{NEXT}", "+ping")
    succeeds(DEPLOY, local)
    assert having("shop", ports) == ports[:1]


@pytest.mark.long
def test_replicas_keep_their_links_as_a_removed_user_until_the_restart_in_the_hint(local):
    def links():
        return [one["id"] for port in ports[:3] for one in client(ADDRESS, port).client_list("replica")]

    ports = write(local, "sentinel", COPIER, more="settings: {min-replicas-to-write: 1}")
    succeeds(DEPLOY, local)
    before = links()
    write(local, "sentinel", more="settings: {min-replicas-to-write: 1}")
    restart = advised("user-in-use", succeeds(DEPLOY, local), "shardwright")
    assert len(before) == 2
    assert links() == before
    assert [port for port in ports if logs_in(ADDRESS, port, NEXT, "copier")] == []

    succeeds(restart, local)
    assert having("copier", ports) == []
    assert "user-in-use" not in succeeds(DEPLOY, local)


@pytest.mark.long
def test_a_deleted_previous_password_is_refused_and_no_longer_shown(local):
    ports = write(local, "sentinel")
    succeeds(DEPLOY, local)
    spec = (local.directory / "cluster.yml").read_text()
    local.write(
        spec.replace("{env: SHARDWRIGHT_PASSWORD}", "{env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}")
    )
    succeeds(DEPLOY, local)

    local.write(spec.replace("SHARDWRIGHT_PASSWORD", "NEXT_PASSWORD"))
    consent = advised("hazard-not-allowed", prints(DEPLOY, local), "--allow")
    assert [port for port in ports if logs_in(ADDRESS, port, CANARY)] == ports
    succeeds(f"{DEPLOY} {consent}", local)
    assert [port for port in ports if logs_in(ADDRESS, port, CANARY)] == []
    assert redis.Redis(ADDRESS, ports[0], password=NEXT).config_get("requirepass") == {"requirepass": NEXT}
    succeeds(DRIFT, local)
