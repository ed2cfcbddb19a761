"""The rules for "it is slow": commands, load, the disk, a child, the clock. Pure.

Servers measure by the wall clock, so on a busy host any command gets into the slow log now and then. One is named only
if there is a sign that the command itself is the reason.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from shardwright.members.causes.symptoms import MICROSECONDS, Delay, Symptoms, command_totals
from shardwright.members.replication.primary_findings import paused_finding
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count, duration
from shardwright.server.replies import number
from shardwright.server.save_child import end_child

COMMAND_WINDOW, STALL_WINDOW = 900, 86_400
"""Seconds for which slow commands and stalls are reported."""
STALL = 0.5
"""Seconds from which a delay is named: one event, or all slow calls of a command together."""
LONG_READ = 0.1
"""The same for commands that read all of something. The slow log leaves out the time to send their replies."""
COSTLY = 0.001
"""A command that takes so many seconds on average is slow by its nature."""
BUSY_SHARE = 0.5
"""Share of its time from which a server that spends it in commands is busy."""
HIGH_RATE = 50_000
HOT_RATE, HOT_FACTOR = 2_000, 5
"""A primary is hot from so many commands a second, if that is so many times the rate of the others."""
STORM_RATE, CHURN_RATE = 500, 20
"""New connections a second: from which they are named, and from which their average is a reason to measure."""
EARLY = 1 / 6
"""Share of `SaveChild.patience` after which a quiet child is named."""
CLOCK_TOLERANCE = 5.0
_OF_THE_TOOL = frozenset(
    {
        *("acl", "auth", "bgrewriteaof", "bgsave", "client", "cluster", "config", "dump", "eval_ro", "hello", "info"),
        *("latency", "memory", "migrate", "ping", "psync", "replconf", "replicaof", "restore", "restore-asking"),
        *("role", "slaveof", "slowlog", "sync"),
    }
)
"""The commands of our own checks, moves and backups, and of replication."""
_SCANS = {"keys": "SCAN", "hgetall": "HSCAN", "hkeys": "HSCAN", "hvals": "HSCAN", "smembers": "SSCAN"}
_DISK_EVENTS = ("aof-", "rdb-", "cluster-config-")
_OTHER_EVENTS = {
    "fork": ("to fork", "turn off transparent huge pages on its host, or use more and smaller shards"),
    "expire-": ("to delete expired keys", "set lazyfree-lazy-expire: yes in cluster.yml, and deploy"),
    "eviction-": ("to evict keys", "set lazyfree-lazy-eviction: yes in cluster.yml, and deploy"),
}
"""What a server stood still for, and the hint; by how the names of the latency monitor's events begin."""


def slow_commands(server: Symptoms) -> Iterator[Finding]:
    """The commands that have recently kept all other clients waiting."""
    by_command: dict[str, list[Delay]] = {}
    for entry in server.slow_commands:
        if server.now - entry.at <= COMMAND_WINDOW and entry.name not in _OF_THE_TOOL:
            by_command.setdefault(entry.name, []).append(entry)
    for command, entries in by_command.items():
        if not _is_to_blame(server, entries):
            continue
        longest = max(entries, key=lambda entry: entry.seconds)
        text = (
            f"{command.upper()} has blocked {server.seat} at least {count(len(entries), 'time')}, last "
            f"{_age(server, entries)} ago; the longest call took {longest.seconds * 1000:,.0f} ms, and came from "
            f"{longest.client}"
        )
        cure = f"use {_SCANS[command]}" if command in _SCANS else "do less in one command"
        hint = f"make that client {cure}. To see the arguments:  {server.cli} SLOWLOG GET"
        yield Finding("command-slow", Severity.INFO, server.seat.name, text, hint)


def _is_to_blame(server: Symptoms, entries: Sequence[Delay]) -> bool:
    least = LONG_READ if entries[0].name in _SCANS else STALL
    if sum(entry.seconds for entry in entries) < least:
        return False
    has_stalled = any(entry.seconds >= least for entry in entries)
    has_one_key = 2 * max(Counter(entry.key for entry in entries).values()) > len(entries)
    return has_stalled or has_one_key or entries[0].name in _costly_commands(server)


def _costly_commands(server: Symptoms) -> Iterator[str]:
    for command, (calls, seconds) in command_totals(server.info).items():
        if seconds >= max(STALL, calls * COSTLY) and command.partition("|")[0] not in _OF_THE_TOOL:
            yield command


def needs_rates(server: Symptoms) -> bool:
    """Whether the server may be busy. Redis 7.0 does not measure its event loop, so there are only signs."""
    churn = server.number("total_connections_received") / max(60, server.number("uptime_in_seconds"))
    if _is_hot(server) or churn >= CHURN_RATE:
        return True
    if "instantaneous_eventloop_duration_usec" in server.info:
        return _loop_share(server) >= BUSY_SHARE
    return server.rate >= HIGH_RATE or any(_costly_commands(server))


def _loop_share(server: Symptoms) -> float:
    cycles = server.number("instantaneous_eventloop_cycles_per_sec")
    return cycles * server.number("instantaneous_eventloop_duration_usec") / MICROSECONDS


def _is_hot(server: Symptoms) -> bool:
    return server.peer_rate is not None and server.rate >= max(HOT_RATE, server.peer_rate * HOT_FACTOR)


def busy_server(server: Symptoms) -> Iterator[Finding]:
    """Many commands, of which none need be slow enough for the slow log."""
    if not server.elapsed:
        return
    before = command_totals(server.info)
    spent = {}
    for name, (_, seconds) in command_totals(server.later).items():
        spent[name] = seconds - before.get(name, (0, 0.0))[1]
    command = max(spent, key=spent.__getitem__, default="")
    if not command or command.partition("|")[0] in _OF_THE_TOOL:
        return
    # Small commands cost more on the network than in the command, which only the processor's time shows.
    processor = _processor_seconds(server)
    share = min(1.0, max(spent[command], processor) / server.elapsed)
    if share < BUSY_SHARE and not _is_hot(server):
        return
    text = (
        f"{server.seat} is {share:.0%} busy now, with {server.rate:,} commands a second; {command.upper()} costs most"
    )
    hint = f"send it fewer of these, or spread the load. To see who sends them:  {server.cli} CLIENT LIST"
    if command == "publish" and (patterns := server.number("pubsub_patterns")):
        text += f", and compares each message with {count(patterns, 'pattern')} of PSUBSCRIBE"
    if _is_hot(server):
        text += f". Other primaries get {server.peer_rate:,.0f} a second, so it may have a hot key or hash tag"
        hint += "  More shards don't help with one key: cache it in the clients, or read it from replicas"
    yield Finding("server-busy", Severity.INFO, server.seat.name, text, hint)


def connection_storm(server: Symptoms) -> Iterator[Finding]:
    """A new connection costs more than a small command, and no statistic of commands shows that."""
    opened = number(server.later, "total_connections_received") - server.number("total_connections_received")
    if server.elapsed and opened / server.elapsed >= STORM_RATE:
        text = f"clients open {opened / server.elapsed:,.0f} connections a second to {server.seat} now"
        hint = f"make them keep their connections in a pool. They have age=0 in:  {server.cli} CLIENT LIST"
        yield Finding("server-busy", Severity.INFO, server.seat.name, text, hint)


def _processor_seconds(server: Symptoms) -> float:
    """Of the main thread, between the two looks. With I/O threads it spins while it waits, so that says nothing."""
    if server.number("io_threads_active"):
        return 0.0
    fields = ("used_cpu_sys_main_thread", "used_cpu_user_main_thread")
    try:
        return sum(float(server.later[name]) - float(server.info[name]) for name in fields)
    except KeyError, ValueError:
        return 0.0


def is_stall(server: Symptoms, event: Delay) -> bool:
    """Whether a rule names this event of the latency monitor."""
    is_known = event.name.startswith((*_DISK_EVENTS, *_OTHER_EVENTS))
    return is_known and event.seconds >= STALL and server.now - event.at <= STALL_WINDOW


def slow_disk(server: Symptoms) -> Iterator[Finding]:
    """Also on replicas: a stall may have cost the server its role."""
    signs = []
    if stalls := _stalls(server, *_DISK_EVENTS):
        signs.append(f"the server {_stood_still(server, stalls)}")
    if delayed := server.number("aof_delayed_fsync"):
        uptime = duration(server.number("uptime_in_seconds"))
        signs.append(f"writes waited over 2 s for an fsync {count(delayed, 'time')} since the start {uptime} ago")
    if signs:
        text = f"the disk of {server.seat} has been slow: {'; '.join(signs)}"
        hint = "see what else uses that disk (iostat -x 1), and whether it fails (dmesg); or use a faster one"
        yield Finding("disk-stalled", Severity.INFO, server.seat.name, text, hint)


def other_stalls(server: Symptoms) -> Iterator[Finding]:
    """The server's own work, which the slow log does not show."""
    for prefix, (purpose, hint) in _OTHER_EVENTS.items():
        if stalls := _stalls(server, prefix):
            text = f"{server.seat} {_stood_still(server, stalls)}, {purpose}"
            yield Finding("server-stalled", Severity.INFO, server.seat.name, text, hint)


def _stalls(server: Symptoms, *prefixes: str) -> list[Delay]:
    return [event for event in server.stalls if event.name.startswith(prefixes) and is_stall(server, event)]


def _stood_still(server: Symptoms, stalls: Sequence[Delay]) -> str:
    return f"stood still for up to {duration(max(stall.seconds for stall in stalls))}, last {_age(server, stalls)} ago"


def _age(server: Symptoms, delays: Sequence[Delay]) -> str:
    return duration(max(0, int(server.now) - max(delay.at for delay in delays)))


def quiet_child(server: Symptoms) -> Iterator[Finding]:
    """A child that may hang. Clients are served meanwhile."""
    child = server.load.child
    if child is not None and child.quiet >= child.patience * EARLY:
        text = f"{server.seat} {child}; no other save or full sync starts until it ends"
        cure = end_child(server.number("process_id"))
        hint = cure if child.is_stuck else f"a huge key can take that long. If it lasts: {cure}"
        yield Finding("save-stuck", Severity.INFO, server.seat.name, text, hint)


def wrong_clock(server: Symptoms) -> Iterator[Finding]:
    """Failovers and expiry go by the wall clock. After a step back, a failure goes unnoticed for that long."""
    if not server.now:
        return
    # These show a step even if this machine's clock has made it, too.
    step = max(-server.number("uptime_in_seconds"), server.number("rdb_last_save_time") - server.now)
    if abs(server.ahead) > CLOCK_TOLERANCE:
        fact = f"is {duration(abs(server.ahead))} {'ahead of' if server.ahead > 0 else 'behind'} this machine's"
    elif step > CLOCK_TOLERANCE:
        fact = f"has gone back by at least {duration(step)}"
    else:
        return
    host = server.seat.host or server.seat.name
    text = f"the clock of {host} {fact}; a step back delays failovers, and a step forward expires keys"
    hint = (
        "compare  date -u  there and here, and correct the wrong clock (chronyc makestep). If a primary has failed "
        "meanwhile, then deploy: after the step, its replicas count as too old for a failover"
    )
    yield Finding("clock-skew", Severity.INFO, host, text, hint)


def held_writes(server: Symptoms) -> Iterator[Finding]:
    """A pause that the server does not report."""
    if server.holds_writes:
        yield paused_finding(server.seat)
