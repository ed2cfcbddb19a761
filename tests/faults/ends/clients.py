"""Writers and readers, with and without time-outs. They keep their connections for as long as these work."""

from __future__ import annotations

import socket
import threading
from contextlib import suppress
from dataclasses import replace

from tests.faults.history import Outcome, kind_of, slot_of
from tests.faults.wire import Refusal, place_of
from tests.faults.writers import PAUSE, Writer

ANSWERED = (Outcome.ACKNOWLEDGED, Outcome.CONFIRMED)


class Client(Writer):
    """`served` is when the newest write began that it has made, or has read."""

    served = 0.0

    def __str__(self):
        return f"the {self.role} {'with' if self.timeout else 'without'} a time-out"

    def hang_up(self):
        """End a call that blocks in another thread."""
        for connection in list(self.connections.values()):
            with suppress(OSError):
                connection.socket.shutdown(socket.SHUT_RDWR)


class WritingClient(Client):
    role = "writer"
    finished = 0

    def step(self):
        self.write()
        self.finished = len(self.history)
        if self.history[-1].outcome in ANSWERED:
            self.served = self.history[-1].sent


class ReadingClient(Client):
    """Reads the newest key in the history of a writer. A former primary answers, but does not have it."""

    role = "reader"

    def step(self):
        for write in reversed(self.history[-50:]):
            if write.outcome in ANSWERED and write.token and kind_of(write.keys[0]) in ("once", "lasting"):
                self._read(write)
                return

    def _read(self, write):
        route = slot_of(write.keys[0]) if self.deployment.sharded else 0
        place = self.owners.pop(route, None) or self.deployment.entry()
        try:
            if self._connection(place, 0).call("GET", write.keys[0]):
                self.served = write.sent
            self.owners[route] = place
        except Refusal as refusal:
            if str(refusal).startswith("MOVED "):
                self.owners[route] = place_of(str(refusal).split()[-1])
        except OSError:
            if connection := self.connections.pop((place, 0), None):
                connection.close()


class Clients:
    """They work while this is entered. With no `timeouts`, there are none."""

    def __init__(self, servers, name, timeouts=(2.0, None)):
        self.writers = [WritingClient(servers, [], f"{name}.{timeout}", (0,), timeout) for timeout in timeouts]
        readers = [ReadingClient(servers, self.writers[0].history, name, (0,), timeout) for timeout in timeouts]
        self.threads = {one: threading.Thread(target=self._run, args=(one,)) for one in (*self.writers, *readers)}
        self.stop = threading.Event()
        self.errors = []

    def __enter__(self):
        for thread in self.threads.values():
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for client, thread in self.threads.items():
            while thread.is_alive():
                client.hang_up()
                thread.join(0.1)
        if self.errors:
            raise self.errors[0]

    def unserved(self, since):
        return [str(client) for client in self.threads if client.served < since]

    def writes(self):
        return [write for writer in self.writers for write in writer.history]

    def history_around(self, read):
        """The writes, and the result of `read`. A write that was not answered before `read` may or may not be in it."""
        counts = [writer.finished for writer in self.writers]
        values = read()
        history = []
        for writer, count in zip(self.writers, counts, strict=True):
            history += writer.history[:count]
            history += [replace(write, outcome=Outcome.UNKNOWN) for write in writer.history[count:]]
        return history, values

    def _run(self, client):
        try:
            while not self.stop.wait(PAUSE):
                client.step()
        except Exception as error:
            self.errors.append(error)
        finally:
            client.close()
