"""How long elections take, depending on the node timeout.

The values are those of Redis, which takes longer than Valkey.
"""

from __future__ import annotations

from shardwright.modes.cluster.topology import Topology

DEFAULT_TIMEOUT = 15.0
"""Seconds of `cluster-node-timeout` if it is not set."""
LEAST_RETRY = 4.0


def node_timeout(topology: Topology) -> float:
    """The servers' node timeout in seconds."""
    return int(dict(topology.live).get("cluster-node-timeout", DEFAULT_TIMEOUT * 1000)) / 1000


def retry_after(timeout: float) -> float:
    """Seconds until a Redis replica asks for votes again, with this node timeout in seconds."""
    return max(4 * timeout, LEAST_RETRY)


def failover_limit(topology: Topology) -> float:
    """Seconds that a manual failover may take, even if its first election fails."""
    return max(60.0, retry_after(node_timeout(topology)) + 30.0)


def failed_flag_limit(topology: Topology) -> float:
    """Seconds for which the others may still call a primary failed that is back with its slots.

    They wait two node timeouts for a replica to take over, and then for its next PONG: at most half a node timeout.
    """
    return 2.5 * node_timeout(topology)
