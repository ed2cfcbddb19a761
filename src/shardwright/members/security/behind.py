"""Judges members that have missed a change of passwords, users or CAs, because they were down. Pure.

Nothing records who was down. A member that refuses `cluster.yml` looks the same whether the member is out of date or the
file is, as in an old checkout. So it counts as behind only if the members that accept the file can do without it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from shardwright.members.replication.survey import ShardSurvey
from shardwright.model.auth_state import DEFAULT
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.wire import Command, Silence
from shardwright.server.accounts import hashes_of, retired_hashes
from shardwright.server.commands import acl_set_user
from shardwright.server.users import Users
from shardwright.spec.model import Security


def locks_out(silence: Silence) -> bool:
    """Whether the member runs, but does not share a password or a CA with `cluster.yml`."""
    return silence.reason in ("unauthorised", "tls-refused")


def can_do_without(behind: Collection[Seat], shards: Sequence[ShardSurvey], *, has_majority: bool, saves: bool) -> bool:
    """Whether these members can stop without a loss of keys or service.

    Args:
        behind: the members that refuse `cluster.yml`.
        shards: what the other members report.
        has_majority: whether most hosts accept `cluster.yml`; with Sentinels, most Sentinels.
        saves: whether a server that stops keeps its data.
    """
    for shard in shards:
        # In a cluster, the primaries are the voters. Under Sentinels, this may be a primary that was replaced.
        if shard.primary.answers and (has_majority or shard.slots):
            continue
        if not has_majority:
            return False
        if shard.primary.seat in behind:
            # It hands over when it stops.
            if not any(replica.linked for replica in shard.replicas):
                return False
        elif not saves and any(replica.seat in behind for replica in shard.replicas):
            return False  # its primary is down, so it may have the last copy
    return bool(shards)


def with_older_logins(digests: Mapping[str, str], wanted: str) -> set[str]:
    """The hosts whose files have missed a change of logins. `digests` has that of each host's files, by its name."""
    current = wanted
    if digests and wanted not in digests.values():  # this deploy changes them again
        current, hosts = Counter(digests.values()).most_common(1)[0]
        if 2 * hosts <= len(digests):
            return set()
    return {host for host, digest in digests.items() if digest != current}


def missed_retirements(own: Users, others: Collection[Users], security: Security) -> dict[str, Command]:
    """By user, the command that removes the passwords which neither `cluster.yml` nor the `others` have any longer."""
    wanted = {user.name: user for user in (security.default, *security.others, *security.member_users)}
    commands: dict[str, Command] = {}
    for name, user in sorted(own.items()) if others else ():
        known = {one for users in others if name in users for one in users[name].hashes}
        if name in wanted:
            known.update(hashes_of(wanted[name]), retired_hashes(wanted[name]))
        retired = sorted(user.hashes - known)
        if not retired:
            continue
        if known or name == DEFAULT:
            commands[name] = acl_set_user(name, *(Secret(f"!{one}") for one in retired))
        else:
            commands[name] = acl_set_user(name, "off", "resetpass")
    return commands
