"""`Drift`: one difference between `cluster.yml` and what runs. Each mode finds its own.

Each drift says how it is fixed, because that decides when: `LIVE` at any time, `RESTART` in a quiet hour, and so on.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class Truth(StrEnum):
    """What differs: the nodes' view of the cluster, a server's settings, or a part of a host."""

    CLUSTER = "cluster"
    SERVER = "server"
    FILE = "file"
    KERNEL = "kernel"
    SERVICE = "service"
    ENGINE = "engine"
    FIREWALL = "firewall"


class Fix(StrEnum):
    """How a drift is fixed.

    `LIVE`: by an apply or CONFIG SET, without a restart. `RESTART`: by a restart of the server. `DEPLOY`: by a deploy,
    which fixes files, kernel settings and services. `PERSON`: by the operator, because shardwright can't know what is
    intended.
    """

    LIVE = "live"
    RESTART = "restart"
    DEPLOY = "deploy"
    PERSON = "person"


@dataclass(frozen=True, slots=True)
class Drift:
    """One difference. `subject` is a node, host or shard; `name` is the setting, path or other thing that differs.

    `hint` says what to type. Secrets are never included.
    """

    code: str
    truth: Truth
    subject: str
    name: str
    wanted: str
    found: str
    fix: Fix
    hint: str = ""
