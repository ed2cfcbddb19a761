"""Where the rules for slow or full servers stay silent, and what they may read. Real incidents are in `tests/hints`."""

from __future__ import annotations

import time
from types import SimpleNamespace

import pytest

from shardwright.app.reconcile.ending import ending_of
from shardwright.app.reconcile.unattended import Deployed
from shardwright.members.causes.control.read_symptoms import read_symptoms, with_pauses
from shardwright.members.causes.rules import causes, explained
from shardwright.members.causes.symptoms import Delay, Symptoms, client_words
from shardwright.members.replication.primary_findings import primary_findings
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.server.load import ServerLoad

SEAT, NOW, MIB = Seat("a:6379", "a"), 1_800_000_000, 1 << 20
FULL_CACHE = {
    "role": "master",
    "server_time_usec": NOW * 10**6,
    "maxmemory": 64 * MIB,
    "used_memory": 64 * MIB,
    "maxmemory_policy": "allkeys-lru",
    "maxclients": 65_000,
    "db0": "keys=1000,expires=0",
}


def server(fields=(), **more):
    info = {name: str(value) for name, value in (FULL_CACHE | dict(fields)).items()}
    return Symptoms(SEAT, info, ServerLoad.of(info), **more)


def calls(name, seconds, keys, age=0):
    return server(slow_commands=tuple(Delay(name, NOW - age, seconds, "client", key) for key in keys))


def backlog(size):
    return server({"repl_backlog_histlen": size, "repl_backlog_size": size})


def saving(quiet):
    return server({"rdb_current_bgsave_time_sec": 900, "current_save_keys_processed": 9, "current_cow_size_age": quiet})


def connecting(rate):
    return server(later={"server_time_usec": str((NOW + 1) * 10**6), "total_connections_received": str(rate)})


CASES = {
    "a full cache": (server(), []),
    "a busy host delays any GET": (calls("get", 0.03, range(64)), []),
    "one large key": (calls("hgetall", 0.03, [1] * 64), ["command-slow"]),
    "one stall": (calls("hgetall", 0.9, [1]), ["command-slow"]),
    "one long read": (calls("hgetall", 0.15, [1]), ["command-slow"]),
    "one delayed GET": (calls("get", 0.15, [1]), []),
    "an earlier refusal": (server({"errorstat_OOM": "count=1"}), ["memory-exceeded"]),
    "a pool that fills": (connecting(50), []),
    "no pool": (connecting(5000), ["server-busy"]),
    "an old stall": (calls("hgetall", 0.9, [1], age=3600), []),
    "our comparison": (calls("eval_ro", 0.9, [1]), []),
    "our move": (calls("migrate", 0.9, [1]), []),
    "the usual backlog": (backlog(10 * MIB), []),
    "a large backlog": (backlog(32 * MIB), ["memory-held"]),
    "a slow replica": (server({"mem_clients_slaves": 200 * MIB}), ["memory-overhead"]),
    "memory of Lua": (server({"used_memory_rss": 200 * MIB, "used_memory_vm_total": 130 * MIB}), []),
    "a long save that advances": (saving(1), []),
    "one that does not": (saving(20), ["save-stuck"]),
    "a short fork": (server(stalls=(Delay("fork", NOW, 0.2),)), []),
    "a long fork": (server(stalls=(Delay("fork", NOW, 2),)), ["server-stalled"]),
    "the disk of last week": (server(stalls=(Delay("aof-write", NOW - 600_000, 8),)), []),
    "both clocks step back": (server({"rdb_last_save_time": NOW + 3000}), ["clock-skew"]),
}


@pytest.mark.parametrize("case", CASES)
def test_the_rules(case):
    symptoms, codes = CASES[case]
    assert [(finding.code, finding.severity) for finding in causes([symptoms])] == [(code, "info") for code in codes]


@pytest.mark.parametrize(
    ("clients", "memory", "policy", "is_listed"),
    [
        (10_000, 1, "noeviction", False),
        (10_000, 30, "noeviction", True),
        (30_000, 30, "noeviction", False),
        (10_000, 30, "allkeys-lru", False),
        (100, 30, "allkeys-lru", True),
    ],
)
def test_clients_are_listed_only_with_a_reason_and_without_harm(clients, memory, policy, is_listed):
    fields = {"connected_clients": clients, "mem_clients_normal": memory * MIB, "maxmemory_policy": policy}
    info = "\r\n".join(f"{name}:{value}" for name, value in (FULL_CACHE | fields).items()).encode()
    sent = []

    def ask(requests, **_):
        sent.extend(requests[SEAT])
        return {SEAT: [info if command[0] == "INFO" else [] for command in requests[SEAT]]}

    read_symptoms([SEAT], [], SimpleNamespace(ask=ask), time)
    assert (("CLIENT", "LIST") in sent) == is_listed


@pytest.mark.parametrize(("answered", "is_paused"), [("nyny", True), ("nnnn", False), ("nyyy", False), ("y", False)])
def test_a_slow_server_is_not_taken_for_paused(answered, is_paused):
    answers = ([0] if letter == "y" else Silence(SEAT, "timed-out", "") for letter in answered)
    transport = SimpleNamespace(ask=lambda requests, **_: {seat: next(answers) for seat in requests})
    assert with_pauses([server()], transport)[0].holds_writes == is_paused


@pytest.mark.parametrize(("keys", "names_keys"), [(2, False), (54, True)])
def test_keys_are_named_beside_clients_if_they_hold_the_most(keys, names_keys):
    full = server({"used_memory_dataset": keys * MIB, "mem_clients_normal": (64 - keys) * MIB})
    finding = explained(Finding("memory-full", Severity.ERROR, SEAT.name, "full", "add shards"), [full])
    assert "CLIENT LIST" in finding.hint
    assert ("add shards" in finding.hint) == names_keys


@pytest.mark.parametrize(
    ("fields", "needed", "words"),
    [
        ({}, 0, None),
        ({}, 1, "it has 0 replicas, and needs 1"),
        ({"slave0": "state=online,lag=0", "min_slaves_good_slaves": 1}, 1, None),
        ({"slave0": "state=online,lag=30", "min_slaves_good_slaves": 0}, 1, "0 of its replicas answer in time"),
    ],
)
def test_a_replica_that_is_missing_or_late_stops_writes(fields, needed, words):
    primary = SimpleNamespace(load=server(fields).load, settings={"min-replicas-to-write": str(needed)})
    findings = list(primary_findings({SEAT: primary}))
    wanted = [("writes-refused", Severity.ERROR, SEAT.name)] if words else []
    assert [(finding.code, finding.severity, finding.subject) for finding in findings] == wanted
    assert all(words in finding.message for finding in findings)


def test_the_name_of_a_client_is_cut_and_controls_no_terminal():
    assert client_words("a:1", "\x1b" + "x" * 1000) == f"a:1 (named '?{'x' * 59}')"


def test_the_reconciler_keeps_notes_apart_from_warnings():
    report = Report("cache", "valkey", tuple(causes([calls("keys", 2, [1])])), ())
    ending = ending_of(Deployed(report, (), frozenset(), frozenset()), "v1")
    assert ending.fields["notes"].startswith("[command-slow] KEYS has blocked a:6379")
    assert ending.warnings == ()
    assert ending.succeeded
