"""A signal ends `ask`, but not its worker threads. They are still at work when the transport is closed."""

from __future__ import annotations

import socket
import threading

from tests.kit.loopback.servers import LocalAddresses
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.model.seat import Seat

FIRST, SECOND, SLOW = (Seat(f"local:{port}", "local") for port in (1, 2, 3))


def test_a_worker_that_connects_during_the_close_neither_breaks_it_nor_sends_its_command():
    connecting, closing, far_ends, heard = threading.Event(), threading.Event(), {}, []

    class SlowToClose(socket.socket):
        def shutdown(self, how):
            closing.set()
            wait_for(lambda: SLOW in far_ends)
            heard.append(far_ends[SLOW].recv(99))

    def connect(seat, *_):
        near, far = socket.socketpair()
        far.settimeout(30)
        if seat == SLOW:
            connecting.set()
            closing.wait(30)
        else:
            threading.Thread(target=lambda: (far.recv(99), far.sendall(b"+PONG\r\n"))).start()
        far_ends[seat] = far
        return SlowToClose(fileno=near.detach()) if seat == FIRST else near

    transport = RespTransport(LocalAddresses(), connect=connect)
    for seat in (FIRST, SECOND):
        assert transport.ask({seat: [("PING",)]}, timeout=30) == {seat: [b"PONG"]}
    asking = threading.Thread(target=transport.ask, args=({SLOW: [("PING",)]},), kwargs={"timeout": 30})
    asking.start()
    assert connecting.wait(30)
    try:
        transport.close()
        assert heard == [b""]
        assert far_ends[SECOND].recv(99) == b""
    finally:
        for seat in (FIRST, SECOND, SLOW):
            far_ends[seat].close()
        asking.join()
