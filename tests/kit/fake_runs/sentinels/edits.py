"""The verbs and edits that the fake can play with Sentinels, and with a single server."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.kit.fake_runs.edits import EDITS, NEW, NODE_TIMEOUT, OLD, VALKEY_9, Edit, Fields, hosts
from tests.kit.fake_runs.sentinels.hosts import SentinelHosts

from shardwright.adapters.certificate_files import certificates_of
from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.model.certificates import Certificates
from shardwright.model.run import Command
from shardwright.spec.load import loads

TIMES = {"down_after": int(NODE_TIMEOUT), "failover_timeout": int(2 * NODE_TIMEOUT)}
SENTINELS = {"mode": "sentinel", "replicas": 2, "hosts": hosts(3, 1), "sentinel": {"primary_name": "cache", **TIMES}}
SINGLE = {"mode": "standalone", "hosts": hosts(1, 1)}
_ROLES = ("app", "operator", "replication", "sentinel")
_SECRETS = {"OLD": OLD, "NEW": NEW} | {role.upper(): f"the-long-password-of-the-role-{role}" for role in _ROLES}


def environment_of(fields: Fields) -> Environment:
    """The field `renewed`, which no spec has, gives the hosts new certificates of the same CA."""
    spec = {"name": "cache", "engine": VALKEY_9, "security": {"password": {"env": "OLD"}}, **fields}
    is_renewed = spec.pop("renewed", False)
    return _load(json.dumps(spec), is_renewed)


@cache
def _load(text: str, is_renewed: bool) -> Environment:
    environment = Environment(Path("/nonexistent/cluster.yml"), loads(text, env=_SECRETS)[0])
    if environment.spec.tls:
        vars(environment)["certificates"] = _certificates()[is_renewed]
    return environment


@cache
def _certificates() -> tuple[Certificates, Certificates]:
    fields = {"name": "cache", "engine": VALKEY_9, "security": {"open": True}, **SENTINELS, "tls": True}
    spec = loads(json.dumps(fields), env={})[0]
    with TemporaryDirectory() as directory:
        spec = replace(spec, tls=replace(spec.tls, own=directory))
        first = certificates_of(spec, ["makes-ca-in-ci"])
        for file in Path(directory).glob("*.pem"):
            file.unlink()
        return first, certificates_of(spec)


def _users(*roles: str) -> Fields:
    return {"users": {role: {"role": role, "password": {"env": role.upper()}} for role in roles}}


def _stop_all(fake: SentinelHosts) -> None:
    for process in fake.processes.values():
        fake.stop(process)


_SNAPSHOTS, _AOF = ({"persistence": {"aof": aof, "save": ["3600 1"]}} for aof in (False, True))
_WITNESS = {"name": "h3", "address": "192.0.2.3", "instances": 0}
_AS_IN_CLUSTERS = (
    *("live setting", "rejected setting", "setting for the start", "newer version", "restart", "reboot"),
    *("second password", "leaked password", "old password retired", "first password"),
)
_IN_BOTH = {
    **{name: EDITS[name] for name in _AS_IN_CLUSTERS},
    "first deploy": Edit(bare=True, reverts=False),
    "apply": replace(EDITS["live setting"], before={"settings": {"repl-timeout": 80}}, request=Request(Command.APPLY)),
    "user of an application": Edit(change=_users("app")),
    "user turned off": Edit(_users("app"), {"users": {"app": {"role": "none"}}}),
    "new certificates": Edit({"tls": True}, {"renewed": True}),
    "setting of TLS": Edit({"tls": {"auth_clients": "yes"}}, {"tls": {"auth_clients": "no"}}),
    "append-only file off": Edit(_AOF, _SNAPSHOTS),
    "append-only file on": Edit(_SNAPSHOTS, _AOF),
    "stop": Edit(request=Request(Command.STOP), way_out="shardwright start"),
    "start": Edit(request=Request(Command.START), incident=_stop_all, way_out="shardwright (start|deploy)"),
}
_WITH_SENTINELS = {
    "users of the members": Edit(change=_users("operator", "replication", "sentinel")),
    "option of the Sentinels": Edit(change={"sentinel": {**SENTINELS["sentinel"], "failover_timeout": 12}}),
    "other primary": Edit(request=Request(Command.DEPLOY, primary="h2:7001")),
    "more replicas": Edit(change={"hosts": hosts(4, 1), "replicas": 3}, reverts=False),
    "fewer replicas": Edit({"hosts": hosts(4, 1), "replicas": 3}, {"hosts": hosts(4, 1, leaving=4), "replicas": 2}),
    "more Sentinels": Edit(
        change={"hosts": hosts(5, 1), "replicas": 4, "sentinel": {**SENTINELS["sentinel"], "count": 5}}, reverts=False
    ),
    "restart with one replica": Edit(
        {"replicas": 1, "hosts": [*hosts(2, 1), _WITNESS]}, request=Request(Command.RESTART)
    ),
    "leaving host": Edit(change={"hosts": hosts(4, 1, leaving=1)}, reverts=False),
    "drill": replace(EDITS["drill"], before={}, aftermath=30 + 8 * NODE_TIMEOUT),
}
_ALONE = {"replicas and Sentinels": Edit(change=SENTINELS, reverts=False)}


def _in_mode(title: str, mode: Fields, edits: dict[str, Edit]) -> dict[str, Edit]:
    return {f"{title}: {name}": replace(edit, before={**mode, **edit.before}) for name, edit in edits.items()}


SENTINEL_EDITS = _in_mode("Sentinels", SENTINELS, _IN_BOTH | _WITH_SENTINELS) | _in_mode(
    "single", SINGLE, _IN_BOTH | _ALONE
)
