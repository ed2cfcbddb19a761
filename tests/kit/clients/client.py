"""An application with redis-py. The package's docstring explains its input and output."""

import json
import sys
from pathlib import Path

from redis.cluster import ClusterNode, LoadBalancingStrategy, RedisCluster
from redis.exceptions import RedisClusterException, RedisError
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


def serve(client, library, pipe):
    with Path(pipe).open() as lines:
        for line in lines:
            try:
                client.set(line.strip(), library)
                print(client.get(line.strip()).decode(), flush=True)
            except (RedisError, RedisClusterException) as error:
                print(repr(error), flush=True)


if __name__ == "__main__":
    library, verb, *keys = sys.argv[1:]
    client = connect(json.load(sys.stdin), verb == "replica")
    if verb == "serve":
        serve(client, library, keys.pop())
    for key in keys:
        if verb == "write":
            client.set(key, library)
        print(client.get(key).decode())
