"""Put the files of a blueprint on a host of the lab, without a deploy."""

from __future__ import annotations

import redis
from tests.kit.lab.lab import LabHost

from shardwright.platforms.hosts.blueprint.model import Blueprint


def lay_out(host: LabHost, found: Blueprint) -> None:
    for d in found.directories:
        host.exec(f"mkdir -p {d.path} && chown {d.owner}:{d.group} {d.path} && chmod {d.mode} {d.path}")
    for f in found.files:
        host.exec(f"install -D -o {f.owner} -g {f.group} -m {f.mode} /dev/stdin '{f.path}'", stdin=f.content)
    host.exec(
        f"systemctl daemon-reload && {found.guard} adopt {' '.join(str(i.endpoint.port) for i in found.instances)}"
    )


def answers(client: redis.Redis) -> bool:
    try:
        return bool(client.ping())
    except redis.ConnectionError:
        return False
