"""Which addresses, sockets and logs `adopt` keeps, for servers on one host that it has reached by loopback."""

from __future__ import annotations

import pytest

from shardwright.app.adopt.details import ServerDetails
from shardwright.app.adopt.host_settings import with_host_settings
from shardwright.model.loss import Loss
from shardwright.model.seat import Seat
from shardwright.server.accounts import users_of
from shardwright.spec.model import ClusterSpec, EngineChoice, HostSpec, Product

USUAL = {"bind": "127.0.0.1", "protected-mode": "no", "cluster-enabled": "no", "logfile": "", "unixsocket": ""}


def adopted(*configs, owners=("redis:redis",), modes=("770",)):
    """The spec, and what is lost or warned of."""
    users = users_of([b"user default on nopass ~* &* +@all"])
    ports = range(7000, 7000 + len(configs))
    details = {
        Seat(str(port), "127.0.0.1"): ServerDetails(
            users, USUAL | config | {"port": str(port)}, own_address="127.0.0.1"
        )
        for port, config in zip(ports, configs, strict=True)
    }
    hosts = (HostSpec("h1", "127.0.0.1", tuple(ports)),)
    bare = ClusterSpec(name="c", engine=EngineChoice(Product.REDIS), shards=1, replicas=0, hosts=hosts)
    spec, notes = with_host_settings(bare, details, owners, modes)
    return spec, [f"loses {note.name}" if isinstance(note, Loss) else f"warns of {note.subject}" for note in notes]


@pytest.mark.parametrize(
    ("name", "values", "kept", "notes"),
    [
        ("bind", ["127.0.0.1"], None, []),
        ("bind", ["127.0.0.1 -::1"], "127.0.0.1 -::1", []),
        ("bind", ["localhost 192.0.2.1"], "127.0.0.1 192.0.2.1", []),
        ("bind", ["* -::*", "0.0.0.0"], "0.0.0.0", ["loses bind"]),
        ("bind", ["*", "127.0.0.1"], None, ["loses bind"]),
        ("bind", ["127.0.0.1 ::1", "127.0.0.1"], None, ["warns of bind"]),
        ("logfile", ["/var/log/r/7000.log"], "/var/log/r/7000.log", []),
        ("logfile", ["/log/17000/7000.log", "/log/17000/7001.log"], "/log/17000/{port}.log", []),
        ("logfile", ["/var/log/r/all.log"] * 2, None, ["warns of logfile"]),
        ("logfile", ["/var/log/r/7000.log", ""], None, ["warns of logfile"]),
        ("logfile", ["/var/log/my logs/r.log"], None, ["warns of logfile"]),
        ("logfile", ["/dev/stdout"], None, []),
        ("unixsocket", ["/run/r/7000.sock", "/run/r/7001.sock"], "/run/r/{port}.sock", []),
        ("unixsocket", ["/run/r/a.sock", "/run/r/b.sock"], None, ["loses unixsocket"]),
        ("unixsocket", ["r.sock"], None, ["loses unixsocket"]),
    ],
)
def test_one_value_is_kept_if_it_fits_all_servers(name, values, kept, notes) -> None:
    spec, found = adopted(*({name: value} for value in values))
    assert dict(spec.settings).get(name) == kept
    assert found == notes


def test_a_server_in_protected_mode_is_not_opened_to_the_network() -> None:
    spec, notes = adopted({"bind": "* -::*", "protected-mode": "yes"})
    assert spec.settings == (("bind", "127.0.0.1 -::1"),)
    assert notes == []


@pytest.mark.parametrize(
    ("owners", "mode", "user", "notes"),
    [
        (["redis:redis"], "770", "redis", []),
        (["redis:www-data"], "770", "shardwright", ["warns of unixsocket"]),
        (["root:root"], "770", "shardwright", ["warns of unixsocket"]),
        ([], "770", "shardwright", ["warns of unixsocket"]),
        ([], "777", "shardwright", []),
    ],
)
def test_a_socket_keeps_its_owner_or_gets_a_warning(owners, mode, user, notes) -> None:
    spec, found = adopted({"unixsocket": "/run/r/r.sock", "unixsocketperm": mode}, owners=owners)
    assert dict(spec.settings)["unixsocketperm"] == mode
    assert spec.user == user
    assert found == notes


@pytest.mark.parametrize(
    ("setting", "modes", "kept", "notes"),
    [
        ("0", ["770"], "770", []),
        ("0", [], None, ["warns of unixsocketperm"]),
        ("0", ["770", "755"], None, ["warns of unixsocketperm"]),
        ("660", ["770"], "660", []),
    ],
)
def test_a_socket_keeps_the_mode_that_it_got_from_a_umask(setting, modes, kept, notes) -> None:
    spec, found = adopted({"unixsocket": "/run/r/r.sock", "unixsocketperm": setting}, modes=modes)
    assert dict(spec.settings).get("unixsocketperm") == kept
    assert found == notes
