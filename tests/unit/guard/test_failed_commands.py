"""Which errors of a replica count: runs and the guard decide alike, and the alert names the same commands."""

import re

import pytest
from tests.kit.projects.environments import ROOT
from tests.unit.guard.functions import run

from shardwright.members.replication.failed_commands import REPLICATED, failed_commands
from shardwright.server.replies import parse_info

VALKEY_9 = "redis_version:7.2.4 valkey_version:9.1.2 cluster_enabled:1"
ERRORS = "unexpected_error_replies:3"
TALK = 'address=primary replica=$1; talk() { said=master_repl_offset:7; [ "$1" = primary ] || said=$replica; }'


def failed(command, calls=1):
    return f"cmdstat_{command}:calls=9,usec=9,usec_per_call=1.00,rejected_calls=5,failed_calls={calls}"


CASES = {
    "only loading": (f"{VALKEY_9} {ERRORS} {failed('set', 0)}", 0),
    "loading in a transaction": (f"{VALKEY_9} {ERRORS} {failed('cluster|syncslots')}", 0),
    "loading on Valkey 10": (f"valkey_version:10.0.0 cluster_enabled:1 {ERRORS}", 0),
    "loading and clients": (f"{VALKEY_9} {ERRORS} {failed('get')} {failed('auth')} {failed('client|setinfo')}", 0),
    "loading and a write": (f"{VALKEY_9} {ERRORS} {failed('incr')}", 1),
    "more writes than errors": (f"{VALKEY_9} {ERRORS} {failed('xgroup|setid', 10)}", 3),
    "a module's command": (f"{VALKEY_9} {ERRORS} {failed('JSON.SET')}", 1),
    "a missing database": (f"{VALKEY_9} {ERRORS} {failed('select')}", 1),
    "only a client's write": (f"{VALKEY_9} unexpected_error_replies:0 {failed('incr')}", 0),
    "no cluster": (f"valkey_version:9.1.2 cluster_enabled:0 {ERRORS}", 3),
    "Valkey 8": (f"valkey_version:8.1.1 cluster_enabled:1 {ERRORS}", 3),
    "Redis": (f"redis_version:9.0.0 cluster_enabled:1 {ERRORS}", 3),
}
each_case = pytest.mark.parametrize(("fields", "count"), CASES.values(), ids=CASES)


@each_case
def test_a_run_counts_failed_commands(fields, count):
    assert failed_commands(parse_info("\r\n".join(fields.split()).encode())) == count


@each_case
def test_the_guard_counts_the_same_ones(fields, count):
    info = "\n".join(("master_repl_offset:7", *fields.split()))
    verdict = run(("compare_replica.sh",), f"{TALK}; differs 1 replica:2 && echo differs", info)
    assert verdict == ("differs" if count else "")


def test_the_guard_names_the_same_commands():
    script = (ROOT / "templates/sh/compare_replica.sh").read_text()
    assert "".join(re.findall(r"(?m)^ +replicated=.*?'(.*)'$", script)) == REPLICATED


def test_the_alert_names_the_same_commands():
    assert f'cmd=~"{REPLICATED}"' in (ROOT / "docs/prometheus/alerts.yml").read_text()
