"""The verbs and edits that the fake can play."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path

from tests.kit.fake_runs.drills import drill_a_host
from tests.kit.fake_runs.hosts import FakeHosts
from tests.kit.fake_runs.site import FakeMachine, FakeSession

from shardwright.app.deploy.stages import apply, deploy
from shardwright.app.environment import Environment
from shardwright.app.executor import execute
from shardwright.app.health.proof import prove
from shardwright.app.power.restart import restart
from shardwright.app.power.start import start
from shardwright.app.power.stop import stop
from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.app.reboot.rolling import RollingReboot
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

    @property
    def after(self) -> Fields:
        return {**self.before, **self.change}


def hosts(count: int, ports: int = 2, leaving: int = 0) -> list[Fields]:
    return [
        {"name": f"h{n}", "address": f"192.0.2.{n}", "ports": [*range(7001, 7001 + ports)], "leaving": n == leaving}
        for n in range(1, count + 1)
    ]


def environment_of(fields: Fields) -> Environment:
    """Three shards of two on three hosts, with these changes."""
    usual = {"name": "cache", "engine": VALKEY_9, "shards": 3, "replicas": 1, "hosts": hosts(3)}
    settings = {"cluster-node-timeout": int(NODE_TIMEOUT * 1000), **fields.get("settings", {})}
    return _load(json.dumps({**usual, "security": {"password": {"env": "OLD"}}, **fields, "settings": settings}))


@cache
def _load(text: str) -> Environment:
    environment = Environment(Path("/nonexistent/cluster.yml"), loads(text, env={"OLD": OLD, "NEW": NEW})[0])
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


VERBS = {
    Command.DEPLOY: deploy,
    Command.APPLY: apply,
    Command.RESTART: restart,
    Command.REBOOT: _reboot,
    Command.STOP: stop,
    Command.START: start,
    Command.DRILL: drill_a_host,
}
_BOTH = {"security": {"password": {"env": "NEW"}, "previous": {"env": "OLD"}}}
_RETIRED = {"security": {"password": {"env": "NEW"}, "retired": {"env": "OLD"}}}
_ONLY_NEW = {"security": {"password": {"env": "NEW"}}}
EDITS = {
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
    "reboot": Edit(request=Request(Command.REBOOT), reverts=False),
    "drill": Edit(
        {"security": {"open": True}}, request=Request(Command.DRILL), repeats=False, aftermath=40 + 2 * NODE_TIMEOUT
    ),
}
