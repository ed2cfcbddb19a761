"""Servers that run on their hosts, behind a firewall: they are not taken for servers that a deploy would start."""

import socket
from contextlib import closing
from types import SimpleNamespace

import pytest

from shardwright.adapters.resp import RespTransport
from shardwright.app.deploy.server_plan import awaits_servers
from shardwright.app.hosts import check_passwords
from shardwright.app.preview import Preview
from shardwright.errors import ServersSilent
from shardwright.model.endpoint import Endpoint
from shardwright.model.placement import PlaceForecast, Placement
from shardwright.model.seat import Seat


@pytest.mark.parametrize(("running", "awaited"), [((), True), (("h1:6380",), True), (("h1:6379",), False)])
def test_a_preview_awaits_only_servers_that_do_not_run(running, awaited):
    places = (PlaceForecast("h1", changes=("rewrite 6379.conf",), running=running),)
    session = SimpleNamespace(preview=Preview(Placement((), ()), places))
    assert awaits_servers(session, ServersSilent("", 1, 2, hint="", unreached=["h1:6379"])) is awaited


def test_no_file_is_rewritten_if_no_running_server_answers(monkeypatch):
    monkeypatch.setattr(check_passwords, "CONTACT_SECONDS", 0.2)
    seats = [Seat(f"h{n}:6379", f"h{n}") for n in (1, 2)]
    with closing(socket.create_server(("127.0.0.1", 0))) as mute:
        port = mute.getsockname()[1]
        addresses = SimpleNamespace(endpoint=lambda _: Endpoint("127.0.0.1", port, 1))
        with pytest.raises(ServersSilent, match="transport: ssh"):
            check_passwords.require_contact(seats, lambda: RespTransport(addresses, None))
        check_passwords.require_contact(seats[:1], lambda: RespTransport(addresses, None))  # may be one hung server
