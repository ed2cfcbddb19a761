"""Real client libraries judge an operation: 30 s after it, each workload works again, or the run has said that it won't.

    with judging(output_of_connect) as judge:
        verdict = judge.run(restart)        # `restart` performs the operation, and returns the run's output
    assert not verdict.unannounced, verdict

Each library has three clients for each workload: one is `busy` during the run, one is `idle`, and a `new` one starts
afterwards, with the addresses from before. A deployment with haproxy gets all of them twice, by Sentinels and by the
first proxy. An application repeats calls that fail, but never replaces its client.
"""

import itertools
import json
import queue
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field

from redis.crc import key_slot
from tests.kit.clients import LIBRARIES
from tests.kit.clients.application import Program
from tests.kit.clients.workloads import FOLLOWERS, WORKLOADS, announces, warnings_in, why_not_offered

LIMIT = 30
"""Seconds from the end of the run."""
LONGEST_DELAY = 90
"""On an overloaded machine, a program gets back the time that it has waited for a processor: up to this many seconds."""
START_LIMIT = 180
"""Seconds for all workloads to work before the run."""
PAUSE = 1
"""Seconds between two rounds of a client. A round has a call for each tag."""
PAUSE_IN_THE_RUN = 2
PASSES = 2
"""Good rounds in a row. One could be luck, where a library picks a server at random. It is enough only if time is up."""
NEWS = "news"
"""The workload, and the process, that feeds the followers."""


def _tag_in(first, last):
    return next(tag for tag in map(str, itertools.count()) if first <= key_slot(tag.encode()) < last)


TAGS = [_tag_in(middle - 50, middle + 50) for middle in range(683, 16_384, 1365)]
"""Twelve hash tags, evenly spread over the slots."""


@dataclass(frozen=True, order=True)
class Failure:
    library: str
    client: str
    """As `connect` says: `cluster`, `sentinel` or `plain`."""
    workload: str
    kind: str
    error: str
    warning: str
    """The warning of the run that has announced it, if any."""

    def __str__(self):
        verdict = "announced" if self.warning else "NOT ANNOUNCED"
        return f"{verdict}: {self.library}, {self.client}, {self.workload}, {self.kind}: {self.error}"


@dataclass(frozen=True, repr=False)
class Verdict:
    judged: set[tuple[str, str, str]]
    """The library, kind of client and workload of all that took part."""
    failures: list[Failure]
    """The clients that did not work when the judge stopped waiting."""
    interruptions: dict[tuple[str, str, str], str]
    """The first error of each busy client during the run, by library, kind of client and workload."""
    not_offered: dict[tuple[str, str, str], str]
    warnings: list[str]
    seconds: float
    """How long the judge has waited after the run."""

    @property
    def unannounced(self):
        return [failure for failure in self.failures if not failure.warning]

    def __repr__(self):
        head = f"{len(self.failures)} clients fail {self.seconds:.0f} s after the run"
        return "\n".join([head, *map(str, self.failures), *self.warnings])


@dataclass(eq=False)
class Client:
    """One client object in a program, and what its last rounds have shown."""

    library: str
    given: dict = field(repr=False)
    workload: str
    kind: str
    name: str = ""
    rounds: int = 0
    answered: float = 0
    sent: list[str] | None = None
    """The values of the round that has no answer yet."""
    number: int = 0
    """Of its last round. All rounds of all clients count up together."""
    since: int = 0
    """Only later rounds, and later news, show that it works."""
    passes: int = 0
    error: str = ""

    @property
    def subject(self):
        return self.library, self.given["client"], self.workload

    @property
    def works(self):
        return self.passes > 0 and not self.error

    @property
    def is_proved(self):
        return self.passes >= PASSES

    def keys(self):
        """Each round starts at another key, because it ends at the first error."""
        first = self.rounds % len(TAGS)
        suffix = self.kind if self.workload in (*FOLLOWERS, NEWS) else self.name
        return [f"{{{tag}}}judge:{suffix}" for tag in TAGS[first:] + TAGS[:first]]


def _ways_in(connection):
    """What a program needs to connect, for each kind of client that the deployment serves."""
    fields = {name: connection.get(name) for name in ("primary_name", "user", "password", "tls", "ca")}
    client = {"cluster": "cluster", "sentinel": "sentinel", "standalone": "plain"}[connection["mode"]]
    ways = []
    for kind, endpoints in ((client, connection["servers"]), ("plain", connection["proxies"][:1])):
        servers = [{"host": one["host"], "port": one["port"]} for one in endpoints if one["tls"] == connection["tls"]]
        if servers:
            ways.append(fields | {"client": kind, "servers": servers})
    return ways


class Judge:
    """Judges one operation after another. Between them, it replaces only the clients that have failed."""

    def __init__(self, connection, programs, replies, workloads, production):
        self._programs, self._replies, self._production = programs, replies, production
        self._ways = _ways_in(json.loads(connection))
        self._numbers = itertools.count(1)
        self._clients, self._named, self._interruptions = [], {}, {}
        self._offered, self._not_offered = [], {}
        libraries = [library for library in programs if library != NEWS]
        for library, given, workload in itertools.product(libraries, self._ways, workloads):
            if reason := why_not_offered(library, given["client"], workload):
                self._not_offered[library, given["client"], workload] = reason
            else:
                self._offered.append((library, given, workload))
        self._feeds = [self._with_new_name(Client(NEWS, self._ways[0], NEWS, kind)) for kind in ("busy", "idle", "new")]

    def run(self, operation, *, first_addresses=None, wait_for_announced=False):
        """Perform `operation`, which returns the output of its run, and return the verdict.

        Args:
            first_addresses: returns the hosts and ports, as pairs, that new clients try first, such as emptied servers.
            wait_for_announced: whether announced failures get their 30 s, too. Otherwise the verdict may list some of
                them that would have ended.
        """
        self._start_clients()
        busy = [client for client in (*self._clients, *self._feeds) if client.kind == "busy"]
        self._interruptions = {}
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(operation)
            while not running.done():
                self._work(busy, PAUSE_IN_THE_RUN)
        warnings, interruptions = warnings_in(running.result()), dict(self._interruptions)

        began = time.monotonic()
        first = first_addresses() if first_addresses else ()
        clients = list(self._clients)
        for library, given, workload in self._offered:
            servers = sorted(given["servers"], key=lambda server: (server["host"], server["port"]) not in first)
            clients.append(self._with_new_name(Client(library, given | {"servers": servers}, workload, "new")))
        excuses = {}
        for client in clients:
            subject = client.library, client.workload, client.kind
            excuses[client] = next((one for one in warnings if announces(one, *subject)), "")
        awaited = [client for client in clients if wait_for_announced or not excuses[client]]
        self._await(clients, awaited, LIMIT)

        failures = []
        for client in clients:
            if not client.works:
                failures.append(Failure(*client.subject, client.kind, self._complaint(client), excuses[client]))
        judged = {client.subject for client in clients}
        return Verdict(judged, sorted(failures), interruptions, self._not_offered, warnings, time.monotonic() - began)

    def _start_clients(self):
        working = {(*client.subject, client.kind): client for client in self._clients if client.works}
        self._clients = []
        for (library, given, workload), kind in itertools.product(self._offered, ("busy", "idle")):
            client = working.get((library, given["client"], workload, kind))
            self._clients.append(client or self._with_new_name(Client(library, given, workload, kind)))
        self._await(self._clients, self._clients, START_LIMIT)
        failures = [f"{client.name}: {self._complaint(client)}" for client in self._clients if not client.works]
        assert not failures, "\n".join(["these fail before the run:", *failures])

    def _with_new_name(self, client):
        """A program connects for each name that it does not know yet."""
        client.name = ":".join([*client.subject, client.kind, str(next(self._numbers))])
        self._named[client.name] = client
        return client

    def _await(self, clients, awaited, limit):
        """Make rounds until each of `awaited` works, or its time is up."""
        since, began = next(self._numbers), time.monotonic()
        for client in clients:
            client.since, client.passes, client.error, client.answered = since, 0, "", 0
        delays = {library: program.delays() for library, program in self._programs.items()}
        deadlines = {client.library: began + limit for client in clients}
        while any(client.library in deadlines and not client.is_proved for client in awaited):
            on_trial = [client for client in clients if client.library in deadlines and not client.is_proved]
            self._work([*self._feeds, *on_trial], PAUSE)
            for library, deadline in list(deadlines.items()):
                if time.monotonic() > deadline:
                    deadlines[library] = began + limit + self._delay(library, delays[library])
                if time.monotonic() > deadlines[library] or self._programs[library].last_words():
                    del deadlines[library]

    def _delay(self, library, before):
        """The longest that one of its threads has waited for a processor since `before`. A call that hangs adds nothing."""
        delays = [seconds - before.get(thread, 0) for thread, seconds in self._programs[library].delays().items()]
        return min(max(delays, default=0), LONGEST_DELAY)

    def _work(self, clients, pause):
        """Start the rounds that are due, and take the replies of a moment."""
        for client in clients:
            if client.sent is None and client.answered + pause <= time.monotonic():
                self._send(client)
        time.sleep(0.1)
        while not self._replies.empty():
            reply = self._replies.get()
            self._take(self._named[reply["name"]], reply)

    def _send(self, client):
        client.number, client.rounds = next(self._numbers), client.rounds + 1
        keys = client.keys()
        client.sent = [str(client.number)] * len(keys)
        if client.workload == "blocking":
            # Without a value, nothing is pushed, and the read blocks for a second.
            keys.append(f"{keys[0]}:empty")
            client.sent.append("")
        program = self._programs[client.library]
        program.send(client.name, client.given, client.workload, keys, client.sent, self._production)

    def _take(self, client, reply):
        sent, client.sent, client.answered = client.sent, None, time.monotonic()
        values = [value or "" for value in reply.get("values", ())]
        error = " ".join(reply.get("error", "").split())[:300]
        if not error and client.workload not in FOLLOWERS and values != sent:
            error = f"wrote {sent}, and read {values}"
        if error:
            client.passes, client.error = 0, error
            if client.workload == NEWS:
                self._with_new_name(client)  # it is not on trial
            elif client.kind == "busy":
                self._interruptions.setdefault(client.subject, error)
        elif client.workload in FOLLOWERS:
            silent = sum(int(value or 0) < client.since for value in values)
            if silent:
                client.error = f"no news on {silent} of {len(TAGS)} channels or keys"
            else:
                client.passes, client.since, client.error = client.passes + 1, client.number, ""
        elif client.number > client.since:
            client.passes, client.error = client.passes + 1, ""

    def _complaint(self, client):
        complaint = self._programs[client.library].last_words() or client.error or "a call does not return"
        if client.workload in FOLLOWERS:
            feed = next(feed for feed in self._feeds if feed.kind == client.kind)
            complaint += f" (the publisher fails, too: {feed.error})" * bool(feed.error)
        return complaint


@contextmanager
def judging(
    connection, libraries=tuple(LIBRARIES), *, workloads=WORKLOADS, production=False, directory=None, launcher=()
):
    """A judge, with one process for each library.

    Args:
        connection: the output of ``shardwright connect --json --password``.
        production: whether clients have the options that clients.md recommends, instead of their defaults.
        directory: where `connect` has run, since the CA's path is relative.
        launcher: words before each program, such as those of `nsenter`. They must end in an exec of the program.
    """
    replies, programs = queue.Queue(), {}
    with ExitStack() as stack:
        for name in (*libraries, NEWS):
            library = "redis-py" if name == NEWS else name
            programs[name] = stack.enter_context(closing(Program(library, replies, directory, launcher)))
        yield Judge(connection, programs, replies, workloads, production)
