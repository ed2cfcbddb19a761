"""Which losses a deployment survives, by trying each choice of primaries. It shares no code with the product."""

from __future__ import annotations

from itertools import product

CONSENT = "ends-fault-tolerance"
SHAPE = ("shards", "replicas", "servers", "leaving", "zones", "sentinel.quorum")
"""The fields whose edits may end a survival."""


def changes_shape(old, new):
    return any(old.get(field) != new.get(field) for field in SHAPE)


def survived(servers, spec, labelling):
    """The levels, ``host`` and ``zone``, at which the servers of `spec` survive any one loss; None if one is down.

    The spec `labelling` gives the zones: a host is in its zone before a commit says so.
    """
    site, shards = servers.site, servers.shards()
    if [len(shard.replicas) for shard in shards] != [spec.replicas] * spec.shards:
        return None
    if site.has("pods"):
        return _of_pods(spec, len(site.objects("Node")))
    hosts = site.document(labelling)["hosts"]
    levels = {"host": {host["address"]: host["name"] for host in hosts}}
    if labelling.get("zones"):
        levels["zone"] = {host["address"]: host["zone"] for host in hosts}
    found = set()
    for level, domain_at in levels.items():
        teams = [[domain_at[place.host] for place in (shard.primary, *shard.replicas)] for shard in shards]
        voters = [domain_at[place.host] for place in site.sentinels(spec)]
        if _cluster_survives(teams) if spec.sharded else _sentinels_survive(spec, teams[0], voters):
            found.add(level)
    return found


def _cluster_survives(teams):
    if any(len({*team}) == 1 for team in teams):
        return False
    return any(all(2 * primaries.count(one) < len(teams) for one in primaries) for primaries in product(*teams))


def _sentinels_survive(spec, servers, voters):
    votes = max(spec.get("sentinel.quorum", 0), len(voters) // 2 + 1)
    writers = 2 if spec.replicas > 1 else 1  # by default, a primary then needs a replica
    return all(
        len(voters) - voters.count(one) >= votes and len(servers) - servers.count(one) >= writers for one in servers
    )


def _of_pods(spec, nodes):
    """The scheduler spreads pods evenly, and each has a Sentinel."""
    primaries_on_one_node = -(-spec.shards // nodes)
    return {"host"} if spec.replicas and (not spec.sharded or 2 * primaries_on_one_node < spec.shards) else set()
