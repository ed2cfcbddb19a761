"""Unit tests name hosts that are not ours. For them, no other machine can be reached."""

import errno
import socket
import sys
from ipaddress import ip_address

import pytest


class Network:
    is_cut = False


def refuse_other_machines(event, arguments):
    if event != "socket.connect" or not Network.is_cut:
        return
    client, address = arguments
    if client.type != socket.SOCK_STREAM or client.family not in (socket.AF_INET, socket.AF_INET6):
        return
    if address[0] != "localhost" and not ip_address(address[0]).is_loopback:
        raise OSError(errno.ENETUNREACH, "Network is unreachable")


sys.addaudithook(refuse_other_machines)


@pytest.fixture(autouse=True)
def only_loopback():
    Network.is_cut = True
    yield
    Network.is_cut = False
