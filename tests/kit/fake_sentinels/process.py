"""What servers and Sentinels share: a configuration, users, and connections whose commands wait for each other.

Commands arrive at once. Callbacks are methods and partials, so that a whole deployment can be pickled.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from functools import cache, partial
from random import Random

from tests.kit.fake_cluster import tls
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.replies import PENDING
from tests.kit.fake_cluster.settings import lines_of
from tests.kit.fake_cluster.users import User, is_open, login_error, users_in

from shardwright.model.seat import Seat
from shardwright.model.wire import ReplyError

Address = tuple[str, int]
Words = tuple[str, ...]
HELLO = "__sentinel__:hello"
CLOSED = ReplyError("the connection is closed")
_WITH_SUBCOMMANDS = frozenset({"acl", "client", "config", "sentinel"})


class Network:
    """The processes by address, running or not, and the files of their hosts."""

    def __init__(self, seed: int = 0) -> None:
        self.clock, self.random = VirtualClock(), Random(seed)
        self.processes: dict[Address, Process] = {}
        self.files: tls.Files = {}

    def new_id(self) -> str:
        return f"{self.random.getrandbits(160):040x}"

    def connect(self, at: Address, identity: tls.Identity | None, user: str = "", password: str = "") -> Connection:
        """A connection that has tried this login. It is closed if nothing listens, or TLS fails."""
        process = self.processes.get(at)
        connection = Connection(process)
        if connection.open and not tls.shake_hands(identity, process.identity, mutual=process.checks_clients):
            connection.close()
        if password:
            connection.is_refused = connection.call("AUTH", *filter(None, (user, password))) != "OK"
        return connection


class Connection:
    def __init__(self, process: Process | None) -> None:
        self.process, self.open = process, process is not None and process.running
        self.waiting: deque[tuple[Words, Callable]] = deque()
        self.transaction: list[Words] | None = None
        self.subscriber: Callable[[str], object] | None = None
        self.name, self.user, self.is_refused, self.is_subscribed = "", "default", False, False
        if self.open:
            self.logged_in = is_open(process.users)
            process.connections.append(self)

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def send(self, words: Words, on_reply: Callable = id) -> None:
        if not self.open:
            return
        self.waiting.append((words, on_reply))
        if len(self.waiting) == 1:
            self.resume()

    def call(self, *words: str) -> object:
        """The reply; `PENDING` if the server holds it back."""
        replies = [PENDING if self.open else CLOSED]
        self.send(words, replies.append)
        return replies[-1]

    def resume(self) -> None:
        while self.open and self.waiting:
            words, on_reply = self.waiting[0]
            reply = self.process.execute(self, words)
            if reply is PENDING:
                return
            self.waiting.popleft()
            on_reply(reply)

    def close(self) -> None:
        if self.open:
            self.open = False
            self.process.connections.remove(self)


class Process:
    """Each method `do_NAME` or `do_NAME_SUBCOMMAND` is a command. A subclass has `load`, `tick` and `PERIOD`."""

    def __init__(self, network: Network, seat: Seat, at: Address) -> None:
        self.network, self.clock, self.seat, self.at = network, network.clock, seat, at
        self.running, self.pid = False, 1000
        self.connections: list[Connection] = []
        network.processes[at] = self

    def start(self, text: str, product: str, version: str) -> None:
        """Start with this configuration file."""
        self.product, self.version = product, version
        self.running, self.pid = True, self.pid + 1
        self.run_id, self.started = self.network.new_id(), self.clock.now()
        self.users = users_in(text)
        self.load_certificates(lines_of(text))
        self.load(text)
        self.later(self.network.random.random() * self.PERIOD, self._repeat)

    def load_certificates(self, settings: Mapping[str, str]) -> None:
        self.identity = tls.loaded(self.network.files, self.seat.host, settings)
        self.checks_clients = settings.get("tls-auth-clients") != "no"

    def kill(self) -> None:
        self.running = False
        for connection in [*self.connections]:
            connection.close()

    def stop(self) -> None:
        """End in order."""
        self.kill()

    def later(self, seconds: float, action: Callable[[], object]) -> None:
        """Schedule an action that ends with the process."""
        self.clock.after(seconds, partial(self._if_alive, self.pid, action))

    def _if_alive(self, pid: int, action: Callable[[], object]) -> None:
        if self.running and self.pid == pid:
            action()

    def _repeat(self) -> None:
        self.tick()
        self.later(self.PERIOD, self._repeat)

    def execute(self, client: Connection, words: Words) -> object:
        method, length = _method_of(type(self), words[:2])
        if method is None:
            return ReplyError(f"ERR unknown command '{words[0]}'")
        if words[0] != "AUTH":
            if not client.logged_in and not is_open(self.users):
                return ReplyError("NOAUTH Authentication required.")
            if not self.users[client.user].may(words):
                return ReplyError(f"NOPERM User {client.user} has no permissions to run the '{words[0]}' command")
        if client.transaction is not None and words[0] != "EXEC":
            client.transaction.append(words)
            return "QUEUED"
        return method(self, client, *words[length:])

    def do_auth(self, client: Connection, *login: str) -> object:
        name, password = ("", *login)[-2:]
        if error := login_error(self.users, name, password):
            return ReplyError(error)
        client.user, client.logged_in = name or "default", True
        return "OK"

    def do_ping(self, _client: Connection) -> object:
        return "PONG"

    def do_acl_list(self, _client: Connection) -> object:
        return [user.line() for _, user in sorted(self.users.items())]

    def do_acl_setuser(self, _client: Connection, name: str, *rules: str) -> object:
        # Like Redis, it lacks Valkey's names for the look-ups.
        if unknown := [rule for rule in rules if rule.startswith("+sentinel|") and "primar" in rule]:
            return ReplyError(
                f"ERR Error in ACL SETUSER modifier '{unknown[0]}': Unknown command or category name in ACL"
            )
        self.users.setdefault(name, User(name)).change(rules)
        return "OK"

    def do_acl_deluser(self, _client: Connection, name: str) -> object:
        for connection in self._clients("USER", name):
            connection.close()
        return int(self.users.pop(name, None) is not None)

    def do_acl_dryrun(self, _client: Connection, name: str, *words: str) -> object:
        return "OK" if self.users[name].may(words) else f"User {name} has no permissions"

    def do_client_list(self, client: Connection, *filters: str) -> object:
        lines = []
        for one in self._clients(*filters) if filters else self.connections:
            command = "client|list" if one is client else "ping"
            lines.append(f"id=1 name={one.name} flags=N cmd={command} user={one.user}\n")
        return "".join(lines)

    def do_client_kill(self, client: Connection, *filters: str) -> object:
        others = [one for one in self._clients(*filters) if one is not client]
        for other in others:
            other.close()
        return len(others)

    def _clients(self, by: str = "TYPE", value: str = "normal", *more: str) -> list[Connection]:
        if by == "USER":
            return [one for one in (self._clients(*more) if more else self.connections) if one.user == value]
        return [one for one in self.connections if value == ("pubsub" if one.is_subscribed else "normal")]

    def do_info(self, _client: Connection, *sections: str) -> object:
        fields: dict[str, object] = {}
        if not sections or "default" in sections:
            sections += ("server", "memory", "persistence", "stats", "replication", "keyspace", "sentinel")
        for section in sections:
            fields |= getattr(self, f"info_{section}", dict)()
        return "".join([f"{name}:{value}\r\n" for name, value in fields.items()])

    def info_server(self) -> Mapping[str, object]:
        names = {"redis_version": self.version}
        if self.product == "valkey":
            names = {"redis_version": "7.2.4", "server_name": "valkey", "valkey_version": self.version}
        uptime = int(self.clock.now() - self.started)
        return {**names, "process_id": self.pid, "run_id": self.run_id, "uptime_in_seconds": uptime}


@cache
def _method_of(kind: type, words: Words) -> tuple[Callable | None, int]:
    length = 2 if words[0].lower() in _WITH_SUBCOMMANDS else 1
    return getattr(kind, "_".join(("do", *words[:length])).lower().replace("-", "_"), None), length
