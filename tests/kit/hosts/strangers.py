"""For tests in which the Sentinels of one open deployment meet the members of another."""

from __future__ import annotations

from pathlib import Path

import redis
from tests.kit.waiting import wait_for

from shardwright.app.member_identity import new_identity
from shardwright.model.login import Login
from shardwright.server.stranger_user import stranger_login
from shardwright.spec.load import loads


def first_login(directory: Path) -> Login | None:
    """What the Sentinels will send after a first deploy. Ports and addresses vary, so two deployments may get the same."""
    spec = loads((directory / "cluster.yml").read_text(), env={})[0]
    return stranger_login(spec.identified(new_identity(spec)).security)


def await_refused_greetings(member: redis.Redis) -> None:
    """Wait until this server or Sentinel has refused several greetings."""

    def refusals() -> int:
        return sum(entry["count"] for entry in member.acl_log() if entry["object"] == "publish")

    before = refusals()
    wait_for(lambda: refusals() >= before + 4, "refused greetings", 120)
