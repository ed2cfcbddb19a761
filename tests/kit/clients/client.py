"""An application with redis-py. The package's docstring explains its input and output."""

import json
import sys
import threading
import time
import traceback

from redis import Redis
from redis.cluster import ClusterNode, LoadBalancingStrategy, RedisCluster
from redis.sentinel import Sentinel


def connect(given, replica):
    places = [(server["host"], server["port"]) for server in given["servers"]]
    options = {"username": given["user"], "password": given["password"], "decode_responses": True}
    if given["tls"]:
        options |= {"ssl": True, "ssl_ca_certs": given["ca"]}
    if given["client"] == "plain":
        return Redis(*places[0], **options)
    if given["client"] == "sentinel":
        sentinels = Sentinel(places, sentinel_kwargs=options, **options)
        return (sentinels.slave_for if replica else sentinels.master_for)(given["primary_name"])
    if replica:
        options["load_balancing_strategy"] = LoadBalancingStrategy.RANDOM_REPLICA
    return RedisCluster(startup_nodes=[ClusterNode(*place) for place in places], **options)


def subscribe(client, channels, sharded):
    heard = {}
    subscriber = client.pubsub()
    for channel in channels:
        (subscriber.ssubscribe if sharded else subscriber.subscribe)(channel)
    receive = subscriber.get_sharded_message if sharded else subscriber.get_message

    def listen():
        while True:
            try:
                while message := receive():
                    if message["type"] in ("message", "smessage"):
                        heard[message["channel"]] = message["data"]
            except Exception:
                traceback.print_exc(limit=0)
            time.sleep(0.25)

    threading.Thread(target=listen, daemon=True).start()
    return lambda channel, _: heard.get(channel)


def start(request):
    """Connect, and return the function that makes one call of the workload."""
    workload = request["workload"]
    client = connect(request["given"], workload == "replicas")
    if workload in ("pubsub", "sharded"):
        return subscribe(client, request["keys"], workload == "sharded")
    if workload == "scripts" and request["production"]:
        script = client.register_script(request["script"])
        return lambda key, value: script([key], [value])
    if workload == "scripts":
        digest = client.script_load(request["script"])
        return lambda key, value: client.evalsha(digest, 1, key, value)

    def call(key, value):
        if workload in ("pipelines", "transactions"):
            with client.pipeline(transaction=workload == "transactions") as batch:
                return batch.set(key, value).get(key).execute()[1]
        if workload == "blocking":
            if value:
                client.lpush(key, value)
            return (client.blpop([key], 1) or [key, ""])[1]
        if workload == "news":
            client.publish(key, value)
            client.spublish(key, value)
        if workload != "replicas":
            client.set(key, value)
        return client.get(key)

    return call


def serve():
    calls, printing = {}, threading.Lock()

    def answer(request):
        name = request["name"]
        try:
            if name not in calls:
                calls[name] = start(request)
            reply = {"values": list(map(calls[name], request["keys"], request["values"], strict=False))}
        except Exception as error:
            reply = {"error": f"{type(error).__name__}: {error}"}
        with printing:
            print(json.dumps({"name": name, **reply}), flush=True)

    for line in sys.stdin:
        threading.Thread(target=answer, args=[json.loads(line)], daemon=True).start()


def main(library, verb, *keys):
    if verb == "serve":
        serve()
        return
    client = connect(json.load(sys.stdin), verb == "replica")
    for key in keys:
        if verb == "write":
            client.set(key, library)
        print(client.get(key))


if __name__ == "__main__":
    main(*sys.argv[1:])
