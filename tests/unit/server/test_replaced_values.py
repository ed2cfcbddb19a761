"""Which live settings and rights a plan would end, and whether the lines in its warnings keep them."""

import hashlib
import re
import subprocess
from dataclasses import replace

import pytest

from shardwright.app.environment import topology_of
from shardwright.engines import Version, table
from shardwright.members.replaced.live_servers import LiveServer, effects_of
from shardwright.members.replaced.replaced_rights import replaced_rights
from shardwright.members.replaced.replaced_settings import replaced_settings
from shardwright.members.security.refused_commands import refused_commands
from shardwright.model.endpoint import NodeId
from shardwright.model.plan import Configure, Failover, Replicate, Restart
from shardwright.model.seat import Seat
from shardwright.model.security_steps import LimitUsers, SetUsers
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.parse import parse
from shardwright.server.accounts import Accounts, recent_refusals, users_of
from shardwright.server.deployed_file import DeployedFile
from shardwright.spec.load import loads

SPEC = """\
name: cache
engine: {product: valkey, version: "9.1"}
shards: 3
replicas: 1
spread: none
hosts: [{name: h, address: 127.0.0.1, connect: "@local", ports: [7001, 7002, 7003, 7004, 7005, 7006]}]
"""
CLOSED = "security: {password: {env: PASSWORD}}\n"
SHOP = CLOSED + "users:\n  shop: {role: app, password: {env: SHOP_PASSWORD}}\n"
VARIABLES = ("PASSWORD", "SHOP_PASSWORD", "OLD_PASSWORD", "USER_7_PASSWORD", "OPERATOR_PASSWORD")
ENVIRON = {name: f"{name}-4f1c9a7be2d05386" for name in VARIABLES}
HASH = hashlib.sha256(b"secret").hexdigest()
APP = "~* &* +@all -@admin -@dangerous +info +role"
EVENTS = "notify-keyspace-events"
DIRECTIVES = table("valkey", Version(9, 1)).directives.values()
DEFAULTS = {one.name: one.default for one in DIRECTIVES if one.default is not None and not one.alias}


def spec_of(more=""):
    return loads(SPEC + more, env=ENVIRON)[0]


SEATS = sorted(topology_of(spec_of()).nodes)
A, B, NEW = SEATS[0], SEATS[1], Seat("new:7001", "new")
ROLL = [Restart(seat, "") for seat in SEATS]


def deployed(more=""):
    """A server of this spec, with its file."""
    spec = spec_of(more)
    topology = topology_of(spec)
    lines = dict((*topology.settings, *topology.live, *topology.defaults))
    users = [spec.security.default, *spec.security.others]
    acl = [f"user {user.name} {'on' if user.enabled else 'off'} #{HASH} {' '.join(user.rules)}" for user in users]
    file = DeployedFile.of("\n".join([*(f"{name} {value}" for name, value in lines.items()), *acl]))
    return LiveServer("valkey", "9.1.0", DEFAULTS | lines, users_of(map(str.encode, acl)), file)


def warnings(steps, *, spec="", before=None, on=(A,), settings=None, user="", has_files=True):
    """`before` is the spec of the last deploy. The servers `on` have got `settings` and this line of ACL LIST since."""
    server = deployed(spec if before is None else before)
    server = server if has_files else replace(server, file=None)
    users = {**server.users, **users_of([f"user {user}".encode()] if user else [])}
    changed = replace(server, settings={**server.settings, **(settings or {})}, users=users)
    servers = {seat: changed if seat in on else server for seat in SEATS}
    wanted, effects = spec_of(spec), effects_of(steps)
    return replaced_settings(topology_of(wanted), servers, effects) + replaced_rights(wanted.security, servers, effects)


def line_of(finding):
    return re.search("write  (.*?)  under", finding.hint)[1]


def move(source, target):
    return MigrateSlots(source, NodeId("a"), target, NodeId("b"), SlotSet(), atomic=False)


@pytest.mark.parametrize(
    ("steps", "on", "fate"),
    [
        (ROLL, [A], "a restart drops it"),
        ([Failover(B, A), *ROLL], SEATS, "a restart drops it"),
        ([Restart(B, "")], [A], None),
        ([Restart(A, "", takes_over=True)], [A], None),
        ([Failover(B, A)], [A], "do not get it"),
        ([Failover(B, A)], [B], None),
        ([Failover(B, A)], SEATS, None),
        ([move(A, NEW)], SEATS, "do not get it"),
        ([move(A, B)], SEATS, None),
        ([Replicate(NEW, A)], [A], "do not get it"),
        ([Configure(A, EVENTS, "")], [A], "overwrites it"),
        ([Configure(A, "hz", "20")], [A], None),
    ],
)
def test_a_setting_is_named_once_if_a_step_ends_it(steps, on, fate):
    findings = warnings(steps, on=on, settings={EVENTS: "gxE"})
    assert [(one.code, one.severity) for one in findings] == [("drift-setting-undeclared", "warning")] * bool(fate)
    for finding in findings:
        assert fate in finding.message
        assert str(A) in finding.message
        assert line_of(finding) == f'{EVENTS}: "gxE"'


HZ_20, HZ_30 = "settings: {hz: 20}\n", "settings: {hz: 30}\n"


@pytest.mark.parametrize(
    ("case", "is_named"),
    [
        ({}, False),
        ({"spec": HZ_20, "settings": {"hz": "50"}, "on": SEATS}, True),
        ({"spec": HZ_20, "settings": {"hz": "10"}}, True),
        ({"spec": HZ_20, "before": ""}, False),
        ({"spec": HZ_30, "before": HZ_20}, False),
        ({"spec": "", "before": HZ_20}, False),
        ({"spec": HZ_30, "before": HZ_20, "has_files": False}, False),
        ({"spec": HZ_30, "before": "", "settings": {"hz": "20"}, "on": SEATS}, False),  # an earlier apply
        ({"spec": HZ_30, "before": HZ_20, "settings": {"hz": "30"}}, False),  # a killed run
        ({"spec": HZ_20, "settings": {"hz": "50"}, "has_files": False}, True),
        ({"settings": {"maxclients": "4064"}}, False),
        ({"settings": {"maxclients": "20000"}}, True),
        ({"settings": {"maxmemory": "1000000"}}, True),
        ({"settings": {"latency-monitor-threshold": "0"}}, False),
        ({"settings": {"cluster-node-timeout": "1000"}}, True),
        ({"settings": {"cluster-node-timeout": "1000", "cluster-replica-no-failover": "yes"}}, False),
        ({"settings": {"repl-diskless-sync-delay": "2147483647", "replica-priority": "0"}}, False),
        ({"settings": {"acllog-max-len": "137", "maxmemory-clients": "137000000000000"}}, False),
        ({"settings": {"min-replicas-to-write": "1000001"}}, False),
        ({"settings": {"busy-reply-threshold": "86400001", "appendonly": "no", "save": ""}}, False),
        ({"settings": {"appendonly": "no"}}, True),
        ({"settings": {"cluster-announce-ip": "127.0.0.2", "unixsocketperm": "770"}}, False),
    ],
)
def test_edits_of_the_spec_and_our_own_settings_are_not_named(case, is_named):
    assert len(warnings(ROLL, **case)) == is_named


def test_a_removed_setting_is_not_named_on_a_host_that_the_run_leaves_out():
    servers = dict.fromkeys(SEATS, deployed(HZ_20)) | {A: replace(deployed(HZ_20), file=None)}
    assert replaced_settings(topology_of(spec_of()), servers, effects_of([Configure(A, "hz", "10")])) == []


@pytest.mark.parametrize(
    ("name", "value"),
    [
        (EVENTS, "g$xE"),
        ("lazyfree-lazy-expire", "no"),
        ("maxmemory-policy", "allkeys-lru"),
        ("client-output-buffer-limit", "normal 1 1 1 slave 268435456 67108864 60 pubsub 33554432 8388608 60"),
        ("latency-tracking-info-percentiles", ""),
        ("proc-title-template", '{title} #: "é" \\'),
        ("appendonly", "no"),
        ("appendfsync", "always"),
        ("save", "900 1 60 5"),
        ("save", ""),
    ],
)
def test_the_line_gives_all_servers_the_live_value(name, value):
    (finding,) = warnings(ROLL, settings={name: value})
    section = re.search(r"under (\w+) in", finding.hint)[1]
    assert dict(topology_of(spec_of(f"{section}:\n  {line_of(finding)}\n")).settings)[name] == value


@pytest.mark.parametrize(
    ("steps", "case", "words"),
    [
        (ROLL, {"user": "old on ~* +get"}, "after a restart, it can't log in"),
        ([Failover(B, A)], {"user": "old on ~* +get"}, "on new primaries and replicas, it can't log in"),
        ([Failover(B, A)], {"user": "old on ~* +get", "on": SEATS}, None),
        ([Configure(A, "hz", "20")], {"user": "old on ~* +get"}, None),
        (ROLL, {"user": "old off ~* +get"}, None),
        (ROLL, {"user": "shardwright:member:stranger on -@all"}, None),
        (ROLL, {"user": f"shop on resetchannels {APP}"}, None),
        ([SetUsers(A, ("shop",))], {"user": f"shop on {APP} +keys"}, "after this run, it loses +keys"),
        (ROLL, {"user": f"shop on {APP} -del", "on": SEATS}, "it gains +del"),
        (ROLL, {"user": f"shop on {APP} -hpttl"}, "it gains +hpttl"),
        (ROLL, {"user": f"shop on {APP} db=1"}, "it gains alldbs"),
        (ROLL, {"user": f"shop on {APP.replace('~*', '~shop:*')} +keys"}, "it gains ~*, and loses +keys"),
        (ROLL, {"user": f"shop off {APP}"}, "it can log in again"),
        (ROLL, {"user": "default on ~* &* +@all -flushall"}, "it gains +flushall"),
        (ROLL, {"user": f"shop on {APP} -del", "has_files": False}, "it gains +del"),
        (ROLL, {"before": SHOP.replace("app,", "readonly,")}, None),
        (ROLL, {"before": SHOP.replace("app,", "readonly,"), "has_files": False}, None),
        (ROLL, {"before": CLOSED}, None),
        (ROLL, {"before": SHOP, "spec": CLOSED}, None),
        ([LimitUsers(A, ("shop",))], {"before": SHOP, "spec": CLOSED + "users: {shop: {role: none}}"}, None),
    ],
)
def test_users_that_were_changed_by_hand_are_named_once(steps, case, words):
    findings = warnings(steps, **{"spec": SHOP, **case})
    assert [one.message.endswith(words) for one in findings] == [True] * bool(words)


@pytest.mark.parametrize("security", [CLOSED, ""])
@pytest.mark.parametrize(
    ("name", "rules"),
    [
        ("old", 'resetchannels %R~a:* ~"b#: -@all +get (~log resetchannels -@all +xadd)'),
        ("7", "~* +get"),
        ("default", "~* &* +@all -flushall"),
    ],
)
def test_the_entry_gives_all_servers_the_user(security, name, rules):
    (finding,) = warnings(ROLL, spec=security, user=f"{name} on #{HASH} {rules}")
    assert HASH not in repr(finding)
    if "  open: true  under security" in finding.hint:
        security = "security: {open: true}\n"
    entries = "".join(f"  {entry}\n" for entry in re.findall('  (".*?})  ', finding.hint))
    user, *_ = spec_of(f"{security}users:\n{entries}").security.users
    assert user.name == name
    assert " ".join(user.rules).startswith(rules)


def test_a_host_tells_the_rights_of_users_but_no_secret(tmp_path):
    def gathered(*lines):
        (tmp_path / "server.conf").write_text("\n".join(lines) + "\n")
        functions = script_text("gather.sh").partition("\ncase $1 in\n")[0]
        call = f"one_instance 'h:1|{tmp_path}/server.conf|{tmp_path}||{tmp_path}/pid'"
        script = "\n".join((*map(script_text, ("other_users.sh", "saved_data.sh")), functions, call))
        output = subprocess.run(["sh"], input=script, capture_output=True, text=True, check=False).stdout
        assert "secret" not in output.replace(str(tmp_path), "")
        assert HASH not in output
        return DeployedFile.of(parse(output.splitlines()).config_of("h:1"))

    assert gathered("requirepass secret", f"user shop on #{HASH} !{HASH} {APP}").users["shop"].rules == APP
    for password in (">secret", "<secret", '"\\x3ea secret"', f"'#{HASH}'"):
        assert gathered("hz 20", f"user shop on {password} {APP}") == DeployedFile({"hz": "20"}, None)


def refusal(command, user="shop", age="1.5"):
    fields = ["count", 1, "reason", "command", "object", command, "username", user, "age-seconds", age]
    return [field.encode() if isinstance(field, str) else field for field in fields]


@pytest.mark.parametrize(
    ("log", "sends_events", "is_named"),
    [
        ([refusal("config|get")], False, True),
        ([refusal("keys"), refusal("config|set")], False, True),
        ([refusal("config|set")], True, False),
        ([refusal("config|set", age="3600.1")], False, False),
        ([refusal("config|get", user="default")], False, False),
        ([refusal("config|get"), refusal("acl|list")], False, False),
        ([refusal("keys")], False, False),
    ],
)
def test_an_application_that_may_not_configure_is_told_the_line(log, sends_events, is_named):
    accounts = Accounts({}, sends_events=sends_events, refusals=recent_refusals(log))
    findings = refused_commands(dict.fromkeys(SEATS, accounts), spec_of(SHOP).security)
    findings = [finding for finding in findings if finding.code == "config-refused"]
    assert [line_of(finding) for finding in findings] == [f'{EVENTS}: "Egx"'] * is_named
