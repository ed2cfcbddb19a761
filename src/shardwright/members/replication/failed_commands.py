"""Counts the commands of its primary that a replica could not run. Pure.

The guard (`compare_replica.sh`), the alert `RedisReplicaDiffers` and the dashboards follow the same rule.
"""

import re
from collections.abc import Mapping

from shardwright.server.command_calls import calls_in
from shardwright.server.replies import number

REPLICATED = (
    "[a-z]*(add|claim|decr|del|flush|incr|insert|merge|move|pop|push|rem|rename|set|store|trim)[a-z-]*"
    "|append|bitfield|bitop|copy|georadius(bymember)?|h?getex|h?p?expire(at)?|h?persist|select|sort|swapdb|unlink"
    "|xack|xgroup.*|function.(delete|flush|load|restore)|.*[.].*"
)
"""Matches the commands that bring data to a replica, and those of modules. Also valid in awk and PromQL."""


def failed_commands(info: Mapping[str, str]) -> int:
    """Return their number since the replica's start, by `INFO server stats cluster commandstats`."""
    errors = number(info, "unexpected_error_replies")
    major = info.get("valkey_version", "").partition(".")[0]
    if not number(info, "cluster_enabled") or not major.isdecimal() or int(major) < 9:
        return errors
    # Such a server also counts the CLUSTER SYNCSLOTS of old slot moves, which fail when it loads its append-only file.
    # A failed write shows in the statistics of its command, too. So does a client's failed read, which does no harm.
    failed_writes = sum(calls.failed for name, calls in calls_in(info).items() if re.fullmatch(REPLICATED, name))
    return min(errors, failed_writes)
