"""redis-py's cluster client, for tests that add a shard while it runs."""

from __future__ import annotations

from redis.cluster import PRIMARY, ClusterNode, RedisCluster


class ClusterClient(RedisCluster):
    """Also follows an ASK to a new primary.

    redis-py 8.1 learns of a server from MOVED, but not from ASK. If a new shard's first redirection is an ASK, it finds
    no node of that name, and raises an AttributeError.
    """

    def get_node(self, host=None, port=None, node_name=None):
        node = super().get_node(host, port, node_name)
        if node is None and node_name:
            host, _, port = node_name.rpartition(":")
            node = self.nodes_manager.nodes_cache[node_name] = ClusterNode(host, int(port), PRIMARY)
        return node
