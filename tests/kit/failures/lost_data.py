"""The keys, users and stop command of local deployments that lose data."""

from __future__ import annotations

KEYS = {f"k{n}": str(n) for n in range(1000)}
STOP = ("stop", ".", "--allow", "stops-servers")
USERS = """\
users:
  copy: {role: replication, password: {env: NEXT_PASSWORD}}"""
