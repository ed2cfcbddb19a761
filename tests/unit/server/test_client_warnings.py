"""What a plan says about the clients, from replies as servers give them."""

import pytest

from shardwright.app.announcements import Announcements
from shardwright.members.run_context import RunContext
from shardwright.model.endpoint import NodeId
from shardwright.model.plan import Configure, Failover, Meet, Reset, Restart, Shutdown
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import ForgetLost, StopMonitoring
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.model.wire import ReplyError, Silence
from shardwright.server.load import clients_at

PRIMARY, REPLICA, OTHER, SENTINEL = (Seat(name, name[:2]) for name in ("h1:1", "h2:1", "h3:1", "h1:1/sentinel"))
SERVERS = (PRIMARY, REPLICA, OTHER)
HAND_OVER = Failover(REPLICA, PRIMARY)
MOVE = MigrateSlots(PRIMARY, NodeId("a"), OTHER, NodeId("b"), SlotSet.parse("0-6000"), atomic=True)
CHANNELS = [b"bar", b"{bar}x", b"foo"]
"""`bar` is in slot 5061, and `foo` in 12182."""
REFUSED = ReplyError("ERR unknown command")
SCRIPTS = {"cmdstat_evalsha": "calls=310,usec=900,usec_per_call=2.90,rejected_calls=4,failed_calls=0"}
QUERIES = {"cmdstat_FT.SEARCH": "calls=40", "cmdstat_ts.mget": "calls=5", "cmdstat_ts.add": "calls=900"}
PHP = {"cmdstat_readonly": "calls=504", "cmdstat_select": "calls=4"}


def restart(seat):
    return Restart(seat, "a test")


def line(cmd="get", *, library="", version="", flags="N", name="", age=60):
    return (
        f"id=7 addr=127.0.0.1:40112 laddr=127.0.0.1:6379 fd=9 name={name} age={age} idle=0 flags={flags} db=0 sub=0 "
        f"psub=0 ssub=0 multi=-1 qbuf=0 omem=0 tot-mem=1928 events=r cmd={cmd} user=default redir=-1 resp=2 "
        f"lib-name={library} lib-ver={version}\n"
    )


class Servers:
    """A transport. `seat` has these clients, channels and fields of INFO; the others have none."""

    def __init__(self, seat=PRIMARY, clients=(), channels=(), imported=False, **fields):
        self.seat, self.clients, self.channels, self.fields = seat, clients, channels, fields
        self.imported, self.commands = imported, []
        self.processes = b"none"

    def ask(self, requests, *, timeout):
        return {seat: [self._reply(seat, command) for command in batch] for seat, batch in requests.items()}

    def _reply(self, seat, command):
        clients, channels, fields = (self.clients, self.channels, self.fields) if seat == self.seat else ((), (), {})
        if seat == self.seat and command != ("INFO", "server"):  # that asks for the version, not for the clients
            self.commands.append(command[0])
        if command[0] == "CLIENT":
            return clients if clients is REFUSED else "".join((line("client|list"), *clients)).encode()
        if command[0] == "SCRIPT":
            return [int(self.imported)]
        if command[0] in ("SELECT", "TYPE"):
            return self.processes if command == ("TYPE", "processes") else b"OK"
        if command[0] == "PUBSUB":
            return channels
        info = {"role": "slave" if seat == REPLICA else "master", "used_memory": 1_000_000}
        info["connected_clients"] = 1 if clients is REFUSED else 1 + len(clients)
        info["pubsubshard_channels"] = 0 if channels is REFUSED else len(channels)
        return "".join(f"{name}:{value}\r\n" for name, value in (info | fields).items()).encode()


def warnings(transport, *steps, sharded=True):
    announcements = Announcements()
    announcements.add(steps, SERVERS, RunContext(transport, None), sharded=sharded)
    return {finding.subject: finding.message for finding in announcements.findings}


def using(library, version=""):
    return Servers(clients=[line(library=library, version=version)] * 2)


@pytest.mark.parametrize(
    ("servers", "steps", "kind", "words"),
    [
        (Servers(**SCRIPTS), [HAND_OVER], "EVALSHA", "310 calls of EVALSHA on h1:1"),
        (Servers(**SCRIPTS), [MOVE], "EVALSHA", "310 calls"),
        (Servers(**SCRIPTS), [restart(PRIMARY)], "EVALSHA", "310 calls"),
        (Servers(clients=[line(library="ioredis")], imported=True, **SCRIPTS), [MOVE], "EVALSHA", "310 calls"),
        (Servers(cmdstat_evalsha_ro="calls=1"), [HAND_OVER], "EVALSHA", "1 call "),
        (Servers(OTHER, **QUERIES), [MOVE], "queries of modules", "45 calls on h3:1"),
        (Servers(channels=CHANNELS), [MOVE], "SSUBSCRIBE", "of 2 sharded channels"),
        (Servers(REPLICA, channels=CHANNELS), [MOVE], "SSUBSCRIBE", "of 2 sharded channels"),
        (Servers(channels=CHANNELS), [HAND_OVER], "SSUBSCRIBE", "of 3 sharded channels"),
        (Servers(channels=CHANNELS), [restart(PRIMARY)], "SSUBSCRIBE", "of 3 sharded channels"),
        (Servers(channels=REFUSED, pubsubshard_channels=3), [MOVE], "SSUBSCRIBE", "of up to 3 sharded"),
        (Servers(REPLICA, [line("hgetall")] * 3), [restart(REPLICA)], "read from replicas", ": 3 connections on h2:1"),
        (Servers(REPLICA, [line("ping", flags="r")]), [Reset(REPLICA, 0)], "read from replicas", ": 1 connection "),
        (Servers(REPLICA, [line("json.get")]), [restart(REPLICA)], "read from replicas", ": 1 connection "),
        (Servers(REPLICA, REFUSED, connected_clients=9), [restart(REPLICA)], "read from replicas", "up to 7"),
        (Servers(REPLICA, **PHP), [restart(REPLICA)], "read from replicas", "500 calls of READONLY on h2:1"),
        (using("Lettuce", "6.6.0.RELEASE/643bd47"), [MOVE], "Lettuce 6", "2 connections, and 6,001 slots move"),
        (using("Lettuce(spring-data-redis_v3.5.0)"), [Meet(REPLICA, PRIMARY), HAND_OVER], "Lettuce 6", "hands over"),
        (using("Lettuce", "6.6.0"), [Reset(REPLICA, 0), Shutdown(REPLICA)], "Lettuce 6", "and 1 server stops"),
        (using("jedis", "7.0.0"), [HAND_OVER], "Jedis pipelines", "2 connections, and 1 primary hands over"),
        (using("go-redis(,go1.25.1)"), [Reset(REPLICA, 0)], "go-redis", "2 connections, and 1 server is reset"),
        (using("node-redis"), [Reset(REPLICA, 0)], "node-redis in a cluster", "and 1 server is reset"),
        (using(""), [MOVE], "unknown libraries", "have 2 connections, and 6,001 slots move"),
        (using("home-made"), [restart(PRIMARY)], "unknown libraries", "a primary restarts"),
        (Servers(clients=[line("cluster|slots")]), [MOVE], "unknown libraries", "have 1 connection,"),
        (Servers(clients=[line("ping")]), [MOVE], "unknown libraries", "have 1 connection,"),
        (Servers(clients=REFUSED, connected_clients=9), [MOVE], "unknown libraries", "up to 7 connections"),
    ],
)
def test_a_kind_of_client_gets_one_warning_with_its_number(servers, steps, kind, words):
    found = warnings(servers, *steps)
    assert list(found) == [kind]
    assert words in found[kind]


@pytest.mark.parametrize(
    ("servers", "steps"),
    [
        (Servers(), [MOVE, HAND_OVER, restart(PRIMARY), restart(REPLICA)]),
        (Servers(**SCRIPTS), [restart(REPLICA)]),
        (Servers(**QUERIES), [HAND_OVER, restart(PRIMARY)]),
        (Servers(REPLICA, **PHP), [HAND_OVER, restart(PRIMARY)]),
        (Servers(REPLICA, cmdstat_readonly="calls=9", cmdstat_select="calls=9"), [restart(REPLICA)]),
        (Servers(REPLICA, cmdstat_readonly="calls=9,failed_calls=9"), [restart(REPLICA)]),
        (Servers(imported=True, **SCRIPTS), [HAND_OVER]),
        (Servers(OTHER, **SCRIPTS), [MOVE, HAND_OVER]),
        (Servers(REPLICA, **SCRIPTS), [restart(REPLICA)]),
        (Servers(channels=[b"foo"]), [MOVE, restart(REPLICA)]),
        (Servers(REPLICA, [line(library="ioredis")]), [HAND_OVER, restart(PRIMARY)]),
        (Servers(REPLICA, [line("cluster|nodes", library="ioredis")]), [restart(REPLICA)]),
        (using("Lettuce", "7.0.0.RELEASE/a1"), [MOVE]),
        (using("Lettuce", "6.6.0"), [HAND_OVER]),
        (using("go-redis(,go1.25.1)", "9.24.0"), [MOVE, HAND_OVER]),
        (using("jedis"), [restart(REPLICA)]),
        (using(""), [restart(REPLICA)]),
    ],
)
def test_clients_that_notice_nothing_get_no_warning(servers, steps):
    assert warnings(servers, *steps) == {}


@pytest.mark.parametrize(
    "client",
    [
        line("replconf", flags="S"),
        line("set", flags="M"),
        line("publish", name="sentinel-5f2c1a9e-cmd"),
        line("subscribe", name="sentinel-5f2c1a9e-pubsub", flags="P"),
        line("client|setname", name="redis_exporter"),
        line("NULL", age=0),
        line("auth", age=0),
        line("info"),
        line("role"),
        line("cluster|nodes", flags="r"),
        line("restore-asking"),
    ],
)
def test_members_checks_and_tools_are_no_clients(client):
    assert warnings(Servers(REPLICA, [client]), HAND_OVER, restart(REPLICA)) == {}


def test_under_sentinels_no_library_has_a_topology_to_miss():
    assert warnings(using("jedis"), HAND_OVER, sharded=False) == {}
    assert "closes their connections" in warnings(using(""), HAND_OVER, sharded=False)["unknown libraries"]


def test_steps_that_clients_cannot_notice_ask_nothing():
    servers = Servers(**SCRIPTS)
    assert warnings(servers, Configure(PRIMARY, "hz", "20"), Meet(OTHER, PRIMARY), restart(SENTINEL)) == {}
    assert servers.commands == []


@pytest.mark.parametrize(
    ("clients", "channels", "maxmemory", "commands"),
    [
        (5_000, 10_000, 0, ["INFO", "CLIENT", "PUBSUB"]),
        (50_000, 10, 0, ["INFO", "PUBSUB"]),
        (10, 1_000_000, 0, ["INFO", "CLIENT"]),
        (1_000, 1_000, 1_000_000, ["INFO"]),
        (10, 10, 1_000_000, ["INFO", "CLIENT", "PUBSUB"]),
    ],
)
def test_a_list_is_only_asked_for_if_it_is_short_and_fits(clients, channels, maxmemory, commands):
    servers = Servers(channels=[], connected_clients=clients, pubsubshard_channels=channels, maxmemory=maxmemory)
    warnings(servers, MOVE)
    assert servers.commands == commands


@pytest.mark.parametrize("answer", [[REFUSED], Silence(PRIMARY, "timed-out", "no answer")])
def test_servers_that_tell_nothing_stop_no_run(answer):
    class Mute:
        def ask(self, requests, *, timeout):
            return dict.fromkeys(requests, answer)

    assert warnings(Mute(), MOVE, HAND_OVER) == {}


def test_later_plans_of_a_run_neither_read_again_nor_repeat_a_warning():
    servers, printed = Servers(clients=[line(library="jedis")], **SCRIPTS), []
    announcements = Announcements(printed.append)
    for steps in ([restart(PRIMARY)], [MOVE, HAND_OVER], [HAND_OVER]):
        announcements.add(steps, SERVERS, RunContext(servers, None), sharded=True)
    assert servers.commands == ["INFO", "CLIENT", "SCRIPT"]
    assert [text.split()[0] for text in printed] == ["clients", "Jedis"]


class Engines:
    """The primary runs Redis 7.0."""

    def __init__(self, replica):
        self.replica = replica

    def ask(self, requests, *, timeout):
        versions = {PRIMARY: "7.0.15", REPLICA: self.replica}
        return {seat: [f"redis_version:{versions.get(seat, '7.0.15')}\r\n".encode()] for seat in requests}


@pytest.mark.parametrize(("replica", "names"), [("8.0.2", True), ("7.0.14", False)])
def test_a_preview_names_mixed_formats_even_without_steps(replica, names):
    assert ("can't read the snapshots of redis 8.0" in str(warnings(Engines(replica)))) == names


def test_a_run_that_disturbs_no_server_leaves_the_versions_to_its_proof():
    printed = []
    Announcements(printed.append).add([], SERVERS, RunContext(Engines("8.0.2"), None), sharded=True)
    assert printed == []


@pytest.mark.parametrize(("first", "count"), [("8.0.2", 1), ("7.0.15", 0)], ids=["mixed before", "mixed by the run"])
def test_a_run_names_mixed_formats_before_its_first_restart(first, count):
    printed = []
    announcements = Announcements(printed.append)
    for replica in (first, "8.0.2"):
        announcements.add([restart(PRIMARY)], SERVERS, RunContext(Engines(replica), None), sharded=True)
    assert sum("[versions-mixed]" in text for text in printed) == count
    assert announcements.findings == []


@pytest.mark.parametrize(("leaving", "kinds"), [(True, ["Lettuce with Sentinels"]), (False, [])])
def test_lettuce_is_warned_of_a_sentinel_that_leaves(leaving, kinds):
    step = StopMonitoring(Seat("h3:1/sentinel", "h3", leaving=leaving))
    assert list(warnings(using("Lettuce", "7.9.0"), step, sharded=False)) == kinds
    assert not warnings(using("Lettuce", "7.9.0"), step, Shutdown(step.node), sharded=False)


@pytest.mark.parametrize(("shard", "kinds"), [("shard-4", ["idle clients"]), ("", [])], ids=["pod", "host"])
def test_idle_clients_are_warned_where_an_address_falls_silent(shard, kinds):
    leaving = Seat("leaving", "h4", shard=shard)
    steps = Reset(leaving, 0), Shutdown(leaving)
    assert list(warnings(using("redis-py"), *steps)) == kinds
    assert not warnings(Servers(), *steps)


@pytest.mark.parametrize(("server", "kinds"), [(REPLICA, ["node-redis with Sentinels"]), (PRIMARY, [])])
def test_node_redis_is_warned_before_sentinels_forget_the_replicas_that_it_reads(server, kinds):
    servers = Servers(server, clients=[line(library="node-redis")])
    assert list(warnings(servers, ForgetLost(SENTINEL), sharded=False)) == kinds


@pytest.mark.parametrize(("channels", "kinds"), [(12, ["redis-py subscribers"]), (0, [])])
def test_redis_py_is_warned_before_a_server_with_subscribers_stops(channels, kinds):
    servers = Servers(OTHER, clients=[line(library="redis-py")], pubsub_channels=channels)
    assert list(warnings(servers, Reset(OTHER, 0), Shutdown(OTHER))) == kinds


@pytest.mark.parametrize(
    ("cmd", "age", "clients"), [("NULL", 0, 0), ("auth", 1, 0), ("info", 0, 0), ("get", 0, 1), ("auth", 2, 1)]
)
def test_a_look_of_the_watcher_does_not_keep_a_port_open(cmd, age, clients):
    assert clients_at([line(cmd, age=age)], 6379) == clients


@pytest.mark.parametrize("link", [line("ping", flags="I"), line("timeseries.INNERCOMMUNICATION"), line("_FT.SEARCH")])
def test_the_links_between_modules_are_no_clients(link):
    assert warnings(Servers(clients=[link] * 9), HAND_OVER) == {}


SIDEKIQ = line("evalsha", library="redis-client(sidekiq_v8.1.0)")
NAMELESS = [line("brpop"), line("evalsha")]


@pytest.mark.parametrize(
    ("clients", "processes", "subjects"),
    [
        ([SIDEKIQ], b"none", set()),
        ([SIDEKIQ, line(library="redis-py")], b"set", {"EVALSHA"}),
        (NAMELESS, b"set", set()),
        (NAMELESS, b"none", {"EVALSHA", "unknown libraries"}),
        ([*NAMELESS, line().replace("user=default", "user=shop")], b"set", {"EVALSHA", "unknown libraries"}),
    ],
)
def test_sidekiq_alone_gets_no_warning(clients, processes, subjects):
    servers = Servers(clients=clients, **SCRIPTS)
    servers.processes = processes
    assert set(warnings(servers, HAND_OVER, sharded=False)) == subjects
