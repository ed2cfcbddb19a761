"""The verbs and edits that the fake can play."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path

from tests.kit.fake_runs.certificates import certificates_by_step
from tests.kit.fake_runs.drills import drill_a_host
from tests.kit.fake_runs.hosts import FakeHosts, Hosts
from tests.kit.fake_runs.site import FakeMachine, FakeSession

from shardwright.app.deploy.stages import apply
from shardwright.app.deploy_or_rebuild import deploy
from shardwright.app.environment import Environment
from shardwright.app.executor import execute
from shardwright.app.health.proof import prove
from shardwright.app.power.restart import restart
from shardwright.app.power.start import start
from shardwright.app.power.stop import stop
from shardwright.app.prune import prune
from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.app.reboot.rolling import RollingReboot
from shardwright.app.remove import remove
from shardwright.app.request import Request
from shardwright.model.run import Command
from shardwright.spec.load import loads

NODE_TIMEOUT = 5.0
OLD, NEW = "the-old-password-of-thirty-two-bytes", "the-new-password-of-thirty-two-bytes"
REDIS_7, REDIS_8 = {"product": "redis", "version": "7.0.15"}, {"product": "redis", "version": "8.8.0"}
VALKEY_8, VALKEY_9 = {"product": "valkey", "version": "8.1.1"}, {"product": "valkey", "version": "9.1.2"}
SHARES = (100, 30, 0)
"""The slots that a fourth shard gets from the others. A quarter of all would only repeat the same windows."""
SLOTS = (0, 5362, 5461, 5462, 10922, 10923)
"""Where the clients have keys: in each shard, and in each window that moves."""
FORMER_PROGRAMS = ("/opt/shardwright/valkey-9.1.1", "/opt/shardwright/valkey-9.1.0")
_ROLES = ("app", "operator", "replication", "sentinel")
_SECRETS = {"OLD": OLD, "NEW": NEW} | {role.upper(): f"the-long-password-of-the-role-{role}" for role in _ROLES}

Fields = Mapping[str, object]


@dataclass(frozen=True)
class Edit:
    """A run, and the deployment that it meets.

    Attributes:
        before: how the deployed `cluster.yml` differs from the usual one.
        change: how that of the run differs from the deployed one.
        request: the verb and its options.
        bare: whether nothing is deployed yet.
        incident: what has happened since the last deploy.
        passwords: those that the clients try.
        finishes: whether the run can succeed.
        reverts: whether the old file can be deployed afterwards.
        repeats: whether the same run can follow. A drill refuses a cluster whose primaries are not spread.
        aftermath: seconds for which the run is meant to keep a host down, even if it has ended.
        way_out: the run is meant to keep clients out. Then a hint of `status` must match this pattern.
        surveyed: whether runs compare the disks if a server is down. That needs append-only files.
    """

    before: Fields = field(default_factory=dict)
    change: Fields = field(default_factory=dict)
    request: Request = field(default=Request(Command.DEPLOY))
    bare: bool = False
    incident: Callable[[FakeHosts], object] = id
    passwords: tuple[str, ...] = (OLD,)
    finishes: bool = True
    reverts: bool = True
    repeats: bool = True
    aftermath: float = 0.0
    way_out: str = ""
    surveyed: bool = False

    @property
    def after(self) -> Fields:
        return {**self.before, **self.change}


def hosts(count: int, ports: int = 2, leaving: int = 0) -> list[Fields]:
    return [
        {"name": f"h{n}", "address": f"192.0.2.{n}", "ports": [*range(7001, 7001 + ports)], "leaving": n == leaving}
        for n in range(1, count + 1)
    ]


def users(*roles: str) -> Fields:
    return {"users": {role: {"role": role, "password": {"env": role.upper()}} for role in roles}}


def environment_of(fields: Fields) -> Environment:
    """Three shards of two on three hosts, with these changes."""
    usual = {"name": "cache", "engine": VALKEY_9, "shards": 3, "replicas": 1, "hosts": hosts(3)}
    settings = {"cluster-node-timeout": int(NODE_TIMEOUT * 1000), **fields.get("settings", {})}
    return load({**usual, "security": {"password": {"env": "OLD"}}, **fields, "settings": settings})


def load(fields: Fields) -> Environment:
    """The field `certificates`, which no spec has, is a key of `certificates_by_step`."""
    spec = dict(fields)
    step = spec.pop("certificates", "first")
    return _load(json.dumps(spec), step)


@cache
def _load(text: str, step: str) -> Environment:
    environment = Environment(Path("/nonexistent/cluster.yml"), loads(text, env=_SECRETS)[0])
    if environment.spec.tls:
        vars(environment)["certificates"] = certificates_by_step()[step]
    mode = environment.mode
    if environment.spec.shards == 4:
        quotas = (5462 - SHARES[0], 5461 - SHARES[1], 5461 - SHARES[2], sum(SHARES))
        shards = tuple(replace(shard, quota=quota) for shard, quota in zip(mode.topology.shards, quotas, strict=True))
        vars(environment)["mode"] = replace(mode, topology=replace(mode.topology, shards=shards))
    return environment


def _reboot(session: FakeSession) -> None:
    """The verb itself needs real hosts. This is its job."""
    machines = {host: FakeMachine(session.hosts, session.effects, host) for host in session.hosts.boots}
    task = Task("reboot", patches=False, if_needed=False)
    turns = earlier_turns({host: machine.look() for host, machine in machines.items()}, task)
    with session.context() as context:

        def is_proved() -> bool:
            prove(session, session.mode.verify(context, extra_findings=()))
            return session.proof.report.healthy

        servers = session.mode.maintenance(context)
        servers.settle()
        execute(session, RollingReboot(machines, task, servers, context, is_proved, turns))


def _lose_disk(fake: FakeHosts, *, of_replica: bool) -> None:
    server = next(server for server in fake.cluster.servers if server.myself.replica == of_replica)
    fake.cluster.kill(server)
    fake.cluster.clock.sleep(3 * NODE_TIMEOUT)
    server.forget_everything()


def _fail_over(fake: FakeHosts) -> None:
    fake.restart([next(server for server in fake.cluster.servers if server.owned)], 3 * NODE_TIMEOUT)
    fake.cluster.clock.sleep(3 * NODE_TIMEOUT)


def _stop_all(fake: Hosts) -> None:
    for process in fake.processes.values():
        fake.stop(process)


def _remove_all(fake: Hosts) -> None:
    _stop_all(fake)
    fake.files.clear()
    fake.other_files.clear()


def _leave_programs(fake: Hosts) -> None:
    fake.unused = {host: [*FORMER_PROGRAMS] for host in fake.programs}


def _new_certificates(old: str, new: str) -> Edit:
    return Edit({"tls": True, "certificates": old}, {"certificates": new})


VERBS = {
    Command.DEPLOY: deploy,
    Command.APPLY: apply,
    Command.RESTART: restart,
    Command.REBOOT: _reboot,
    Command.STOP: stop,
    Command.START: start,
    Command.REMOVE: remove,
    Command.PRUNE: prune,
    Command.DRILL: drill_a_host,
}
_BOTH = {"security": {"password": {"env": "NEW"}, "previous": {"env": "OLD"}}}
_RETIRED = {"security": {"password": {"env": "NEW"}, "retired": {"env": "OLD"}}}
_ONLY_NEW = {"security": {"password": {"env": "NEW"}}}
_SNAPSHOTS, _AOF = ({"persistence": {"aof": aof, "save": ["3600 1"]}} for aof in (False, True))
_PLAIN, _BESIDE, _ONLY_TLS = {"tls": False}, *({"tls": {"port_offset": 100, "plain": plain}} for plain in (True, False))
_DOWN = {"way_out": "shardwright (start|deploy)", "surveyed": True}
_IN_WAVES = {"hosts": hosts(6, 1), "max_unavailable": 2}
IN_ALL_MODES = {
    "user of an application": Edit(change=users("app")),
    "user turned off": Edit(users("app"), {"users": {"app": {"role": "none"}}}),
    "user removed": Edit(users("app"), {"users": {}}),
    "new certificates": _new_certificates("first", "renewed"),
    "new CA trusted": _new_certificates("renewed", "both CAs"),
    "new CA used": _new_certificates("both CAs", "of the new CA"),
    "old CA dropped": _new_certificates("of the new CA", "only the new CA"),
    "setting of TLS": Edit({"tls": {"auth_clients": "yes"}}, {"tls": {"auth_clients": "no"}}),
    "TLS on after a removal": Edit(change={"tls": True}, incident=_remove_all, reverts=False, **_DOWN),
    "TLS off after a removal": Edit({"tls": True}, _PLAIN, incident=_remove_all, reverts=False, **_DOWN),
    "append-only file off": Edit(_AOF, _SNAPSHOTS),
    "append-only file on": Edit(_SNAPSHOTS, _AOF),
    "stop": Edit(request=Request(Command.STOP), way_out="shardwright start", surveyed=True),
    "start": Edit(request=Request(Command.START), incident=_stop_all, **_DOWN),
    "remove": Edit({"tls": True}, request=Request(Command.REMOVE), **_DOWN),
    "remove with data": Edit(request=Request(Command.REMOVE, delete_data="cache"), reverts=False, **_DOWN),
    "prune": Edit(request=Request(Command.PRUNE), incident=_leave_programs, reverts=False),
}
EDITS = {
    **IN_ALL_MODES,
    "users of the members": Edit(change=users("operator", "replication")),
    "TLS on": Edit(_PLAIN, _BESIDE),
    "TLS off": Edit({**_BESIDE, "engine": REDIS_7}, _PLAIN),
    "port without TLS closed": Edit(_BESIDE, _ONLY_TLS),
    "port without TLS opened": Edit(_ONLY_TLS, _BESIDE),
    "first deploy, Valkey": Edit(bare=True, reverts=False),
    "first deploy, Redis": Edit({"engine": REDIS_7}, bare=True, reverts=False),
    "formed by apply": Edit(request=Request(Command.APPLY), bare=True, reverts=False),
    "live setting": Edit(change={"settings": {"repl-timeout": 90}}),
    "rejected setting": Edit(change={"settings": {"locale-collate": "missing"}}, finishes=False),
    "setting for the start": Edit({"engine": REDIS_7}, {"settings": {"tcp-backlog": 1024}}),
    "second password": Edit(change=_BOTH),
    "leaked password": Edit(change=_RETIRED, passwords=(OLD, NEW), reverts=False),
    "old password retired": Edit(_BOTH, _RETIRED, passwords=(NEW,)),
    "first password": Edit({"security": {"open": True}}, _ONLY_NEW, passwords=(NEW,), reverts=False),
    "newer version": Edit({"engine": VALKEY_8}, {"engine": VALKEY_9}, reverts=False),
    "other engine": Edit({"engine": REDIS_7}, {"engine": VALKEY_8}, reverts=False),
    "more replicas": Edit({"hosts": hosts(3, 3)}, {"replicas": 2}),
    "fewer replicas": Edit({"hosts": hosts(3, 3), "replicas": 2, "engine": REDIS_7}, {"replicas": 1}),
    "more shards, Valkey": Edit({"hosts": hosts(4)}, {"shards": 4}),
    "more shards, Redis 8": Edit({"hosts": hosts(4), "engine": REDIS_8}, {"shards": 4}),
    "more shards, by key": Edit({"hosts": hosts(4), "engine": REDIS_7}, {"shards": 4}),
    "fewer shards, Valkey": Edit({"hosts": hosts(4), "shards": 4}, {"shards": 3}),
    "fewer shards, by key": Edit({"hosts": hosts(4), "shards": 4, "engine": REDIS_7}, {"shards": 3}),
    "leaving host": Edit({"hosts": hosts(7, 1)}, {"hosts": hosts(7, 1, leaving=1)}),
    "lost disk of a replica": Edit({"engine": REDIS_7}, incident=partial(_lose_disk, of_replica=True)),
    "lost disk of a primary": Edit(incident=partial(_lose_disk, of_replica=False)),
    "primaries spread again": Edit({"engine": REDIS_7}, incident=_fail_over),
    "apply": Edit({"hosts": hosts(4)}, {"shards": 4}, Request(Command.APPLY)),
    "restart": Edit({"engine": REDIS_7}, request=Request(Command.RESTART)),
    "restart in waves": Edit({**_IN_WAVES, "engine": REDIS_7}, request=Request(Command.RESTART)),
    "newer version in waves": Edit({**_IN_WAVES, "engine": VALKEY_8}, {"engine": VALKEY_9}, reverts=False),
    "reboot": Edit(request=Request(Command.REBOOT), reverts=False),
    "drill": Edit(
        {"security": {"open": True}}, request=Request(Command.DRILL), repeats=False, aftermath=40 + 2 * NODE_TIMEOUT
    ),
}
