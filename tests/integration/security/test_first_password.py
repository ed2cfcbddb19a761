"""Servers or Sentinels get their first password, beside another edit or a fault. No consent is asked after a change."""

import os
import signal
import socket

import pytest
from tests.kit.ports import block
from tests.kit.projects.edits import DEPLOY, KEYS, Edited, deploy_until, reasons
from tests.kit.projects.environments import logs_in
from tests.kit.projects.ways_back import HERE, WITH_SENTINELS, document, env
from tests.kit.waiting import wait_for

from shardwright.app.deploy.stages import Deploy
from shardwright.members.security.control import password_rotation

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
long = pytest.mark.long

OPEN = {"security": {"open": True}}
WITHOUT_CONFIG = OPEN | {"settings.rename-command": 'CONFIG ""'}
FIRST_PASSWORD = {"security": {"password": env("A")}}
ENABLED_CONFIG = {"settings.rename-command": None}
ALONE = document(HERE, {"mode": "standalone", "hosts.0.instances": 1})


@pytest.fixture
def edited(tmp_path):
    with block(20) as ports:
        deployment = Edited(tmp_path, ports[0])
        yield deployment
        deployment.end()


def open_ports(edited, distance=0):
    return [port for address, port in edited.addresses() if logs_in(address, port + distance, None)]


def stop(edited, numbers):
    pids, addresses = edited.pids(), [*edited.addresses()]
    for number in numbers:
        os.kill(pids[number], signal.SIGTERM)
        wait_for(lambda number=number: is_closed(*addresses[number]), "the server has stopped", 60)
    edited.runs = False


def is_closed(address, port):
    with socket.socket() as connection:
        return connection.connect_ex((address, port)) != 0


@long
@pytest.mark.parametrize("base", [WITH_SENTINELS, HERE, ALONE], ids=["sentinel", "cluster", "standalone"])
def test_one_deploy_brings_the_first_password_and_a_setting_that_needs_restarts(edited, base):
    good = document(base, OPEN)
    edited.begin(good)
    changed = document(good, FIRST_PASSWORD, {"settings.tcp-backlog": 300})
    edited.deploy(changed, f"{DEPLOY} --allow restarts-without-replica")
    assert {server.config_get("tcp-backlog")["tcp-backlog"] for server in edited.servers()} == {"300"}
    assert open_ports(edited) == []
    assert edited.keys() == KEYS
    assert "nothing was changed" in edited.does(DEPLOY)


@long
def test_an_unfinished_first_password_beside_a_disabled_config_is_reverted(edited):
    good = document(WITH_SENTINELS, WITHOUT_CONFIG)
    edited.begin(good)
    deploy_until(edited, document(good, FIRST_PASSWORD), Deploy, "converge")
    edited.deploy(good)
    assert edited.keys() == KEYS
    assert len(open_ports(edited, 20_000)) == 3


@long
def test_a_revert_is_refused_first_once_the_clients_need_the_password(edited):
    good = document(ALONE, WITHOUT_CONFIG)
    edited.begin(good)
    changed = document(good, FIRST_PASSWORD, ENABLED_CONFIG)
    # The stand-in still has its public password, so the old file can still log in.
    deploy_until(edited, changed, password_rotation, "limit_commands")
    assert open_ports(edited) == []
    edited.fields = changed
    assert reasons(edited.attempt(good)) == {"password-refused"}
    assert edited.attempt(changed) == ""


@long
def test_closing_sentinels_asks_first_while_all_servers_are_down(edited):
    good = document(WITH_SENTINELS, OPEN)
    edited.begin(good)
    stop(edited, (2, 1, 0))
    changed = document(good, FIRST_PASSWORD)
    assert reasons(edited.attempt(changed)) == {"hazard-not-allowed", "disconnects-clients"}
    edited.deploy(changed, f"{DEPLOY} --allow disconnects-clients")
    assert edited.keys() == KEYS
    assert open_ports(edited, 20_000) == []


@long
def test_opening_sentinels_asks_first_while_a_replica_is_down(edited):
    good = document(WITH_SENTINELS, {"users": {"op": {"role": "operator", "password": env("B")}}})
    edited.begin(good)
    stop(edited, (2,))
    changed = document(good, {"sentinel.open": True})
    assert reasons(edited.attempt(changed)) == {"hazard-not-allowed", "disconnects-clients"}
    edited.deploy(changed, f"{DEPLOY} --allow disconnects-clients")
    assert len(open_ports(edited, 20_000)) == 3
