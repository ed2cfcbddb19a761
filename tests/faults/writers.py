"""Paced clients that write all types to several databases, and record each outcome."""

from __future__ import annotations

import random
import threading
import time
from contextlib import suppress

from tests.faults.history import Outcome, Write, key_name, slot_of
from tests.faults.wire import Connection, Refusal, place_of

WRITERS, TAGS = 3, 48
PAUSE = 0.06
"""Seconds between two writes of one writer."""
BUSY = 500
"""After so many writes, a writer slows down: a long round mostly waits."""
FAR = 4_000_000_000_000
"""When lasting keys expire, in milliseconds since 1970."""
BOTH = "redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('SADD', KEYS[2], ARGV[1])"
LIBRARY = f"#!lua name=faults\nredis.register_function('both', function(KEYS, ARGV) {BOTH} end)"
COMMANDS = {
    "string": lambda key, token: ("APPEND", key, f"{token},"),
    "list": lambda key, token: ("RPUSH", key, token),
    "set": lambda key, token: ("SADD", key, token),
    "hash": lambda key, token: ("HSET", key, token, token),
    "zset": lambda key, token: ("ZADD", key, len(token), token),
    "stream": lambda key, token: ("XADD", key, "*", "token", token),
    "once": lambda key, token: ("SET", key, f"{token},"),
    "lasting": lambda key, token: ("SET", key, f"{token},", "PXAT", FAR),
    "brief": lambda key, token: ("SET", key, f"{token},", "PX", 300),
}
KINDS = (*COMMANDS, "script", "function", "delete")
NOT_EXECUTED = ("MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "NOREPLICAS", "MASTERDOWN")


class Writers:
    """Writes to a deployment while it is entered. `databases` are those in use; database 0 gets most writes."""

    def __init__(self, deployment, history, seed, databases):
        self.stop = threading.Event()
        self.writers = [Writer(deployment, history, f"{seed}.{number}", databases) for number in range(WRITERS)]
        self.threads = [threading.Thread(target=self._run, args=(writer,)) for writer in self.writers]
        self.errors = []

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()
        if self.errors:
            raise self.errors[0]

    def _run(self, writer):
        try:
            while not self.stop.wait(PAUSE if writer.count < BUSY else 5 * PAUSE):
                writer.write()
        except Exception as error:
            self.errors.append(error)
        finally:
            writer.close()


class Writer:
    """One client. It follows redirections or asks the Sentinels, and never repeats a write that may have been executed."""

    kinds = KINDS

    def __init__(self, deployment, history, name, databases, timeout=1.0):
        self.deployment, self.history, self.name, self.databases = deployment, history, name, databases
        self.random, self.count, self.timeout = random.Random(name), 0, timeout
        self.connections, self.owners, self.deletable = {}, {}, []

    def close(self):
        while self.connections:
            self.connections.popitem()[1].close()

    def write(self):
        write, command = self._next()
        self.history.append(write)
        route = slot_of(write.keys[0]) if self.deployment.sharded else 0
        port, asking = self.owners.get(route) or self.deployment.entry(), False
        for _ in range(4):
            refusal = self._send(port, write, command, asking)
            if not refusal.startswith(("MOVED ", "ASK ")):
                break
            port, asking = place_of(refusal.split()[-1]), refusal.startswith("ASK ")
        if write.outcome in (Outcome.REFUSED, Outcome.UNKNOWN):
            self.owners.pop(route, None)
        elif not asking:
            self.owners[route] = port
        if write.outcome is Outcome.CONFIRMED and command[0] == "SET" and "PX" not in command:
            self.deletable.append(write)

    def _next(self):
        self.count += 1
        token, tag = f"{self.name}.{self.count}", f"w{self.random.randrange(TAGS)}"
        kind = self.random.choice(self.kinds)
        database = self.random.choice((0, self.random.choice(self.databases)))
        if kind == "delete" and self.deletable:
            old = self.deletable.pop(0)
            return Write(old.database, old.keys, None, time.time()), ("DEL", *old.keys)
        if kind == "delete":
            kind = "once"
        if kind in COMMANDS:
            keys = (key_name(tag, kind, database, token if kind in ("once", "lasting", "brief") else ""),)
            command = COMMANDS[kind](keys[0], token)
        else:
            keys = (key_name(tag, "list", database, "pair"), key_name(tag, "set", database, "pair"))
            command = (*(("FCALL", "both") if kind == "function" else ("EVAL", BOTH)), 2, *keys, token)
        return Write(database, keys, token, time.time()), command

    def _send(self, port, write, command, asking):
        """Set the outcome of the write. Returns the server's refusal, if there is one."""
        write.outcome, write.port = Outcome.REFUSED, port
        try:
            connection = self._connection(port, write.database)
        except OSError, Refusal:
            return ""
        write.outcome, replicas = Outcome.UNKNOWN, self.deployment.most_replicas
        try:
            reply = connection.pipeline([*[("ASKING",)] * asking, command])[-1]
            if isinstance(reply, Refusal):
                if str(reply).startswith(NOT_EXECUTED):
                    write.outcome = Outcome.REFUSED
                return str(reply)
            if write.token is None and reply == 0:
                return ""
            write.outcome = Outcome.ACKNOWLEDGED
            with suppress(Refusal):
                if connection.call("WAIT", replicas, 250) >= replicas:
                    write.outcome = Outcome.CONFIRMED
        except OSError:
            self.connections.pop((port, write.database)).close()
            self.owners.clear()
        return ""

    def connect(self, port):
        return Connection(port, self.deployment.password, self.timeout)

    def _connection(self, port, database):
        if (port, database) not in self.connections:
            connection = self.connect(port)
            try:
                connection.call("SELECT", database)
            except BaseException:
                connection.close()
                raise
            self.connections[port, database] = connection
        return self.connections[port, database]
