"""An application with redis-py. The package's docstring explains its input and output."""

import json
import sys

from redis.cluster import ClusterNode, LoadBalancingStrategy, RedisCluster
from redis.sentinel import Sentinel


def connect(given, replica):
    places = [(server["host"], server["port"]) for server in given["servers"]]
    options = {"username": given["user"], "password": given["password"]}
    if given["tls"]:
        options |= {"ssl": True, "ssl_ca_certs": given["ca"]}
    if given["mode"] == "sentinel":
        sentinels = Sentinel(places, sentinel_kwargs=options, **options)
        return (sentinels.slave_for if replica else sentinels.master_for)(given["primary_name"])
    if replica:
        options["load_balancing_strategy"] = LoadBalancingStrategy.RANDOM_REPLICA
    return RedisCluster(startup_nodes=[ClusterNode(*place) for place in places], **options)


if __name__ == "__main__":
    library, verb, *keys = sys.argv[1:]
    client = connect(json.load(sys.stdin), verb == "replica")
    for key in keys:
        if verb == "write":
            client.set(key, library)
        print(client.get(key).decode())
