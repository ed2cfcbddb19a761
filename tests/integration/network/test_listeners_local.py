"""Further addresses and a Unix socket come to running servers on this machine, and go again. Judged by redis-py."""

import json
import socket
import tempfile
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_standalone import SENTINELS, at, local, says, write

__all__ = ["local"]
pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]

CONSENT = ("--allow", "restarts-without-replica")


@pytest.fixture
def sockets():
    """The path of `tmp_path` may be too long for a socket."""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        yield Path(directory)


def deploy(local, *options):
    done = local.shardwright("deploy", ".", *options)
    assert done.code == 0, done


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.2", port)) == 0


@pytest.mark.long
def test_a_server_with_an_address_and_a_socket_loses_them_and_keeps_its_keys(local, sockets):
    port = local.ports[0]
    write(local, "mode: standalone", f"settings: {{bind: 127.0.0.2, unixsocket: '{sockets}/{{port}}.sock'}}")
    deploy(local)
    connection = json.loads(local.shardwright("connect", ".", "--json", "--password").out)
    redis.from_url(connection["sockets"][0]["url"]).set("greeting", "hello")
    assert listens(port)

    write(local, "mode: standalone")
    deploy(local, *CONSENT)
    assert not listens(port)
    assert [*sockets.iterdir()] == []
    assert at(port).get("greeting") == "hello"


@pytest.mark.long
def test_a_socket_replaces_nothing_returns_when_deleted_and_goes_alone(local, sockets):
    port, path = local.ports[0], sockets / "s"
    write(local, "mode: standalone")
    deploy(local)
    before = local.config(port)
    write(local, "mode: standalone", f"settings: {{unixsocket: {path}}}")
    path.write_text("mine")
    assert says(done := local.shardwright("deploy", ".", *CONSENT), 4, "[path-in-the-way]"), done
    path.unlink()
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(path))
        other.listen()
        assert says(done := local.shardwright("deploy", ".", *CONSENT), 4, "would get its clients"), done
        assert says(done := local.shardwright("restart", ".", *CONSENT), 4, "would get its clients"), done
    assert says(done := local.shardwright("deploy", "."), 4, "restarts-without-replica"), done
    assert local.config(port) == before
    deploy(local, *CONSENT)

    path.unlink()
    assert says(done := local.shardwright("drift", ".", "--hosts"), 1, "is missing"), done
    verified = local.shardwright("verify", ".")
    assert verified.code == 1, verified
    _, *hinted = advised("listener-missing", verified.out, "shardwright").split()
    assert (done := local.shardwright(*hinted, *CONSENT)).code == 0, done
    assert redis.Redis(unix_socket_path=str(path), password=CANARY).ping()

    write(local, "mode: standalone")
    deploy(local, *CONSENT)
    assert not path.exists()
    deploy(local)
    assert (done := local.shardwright("drift", ".", "--hosts")).code == 0, done


@pytest.mark.long
def test_sentinels_follow_bind(local):
    ports = [*local.ports[:2], *(port + 20_000 for port in local.ports[:3])]
    write(local, SENTINELS, servers=2)
    deploy(local)
    at(ports[0]).set("greeting", "hello")

    write(local, SENTINELS, "settings: {bind: -127.0.0.2}", servers=2)
    deploy(local)
    assert [port for port in ports if listens(port)] == ports
    processes = [at(port).info()["process_id"] for port in ports]
    deploy(local)
    assert [at(port).info()["process_id"] for port in ports] == processes

    write(local, SENTINELS, servers=2)
    deploy(local)
    assert [port for port in ports if listens(port)] == []
    assert at(ports[0]).get("greeting") == "hello"
