"""What happens to the host of a fake server in an outage."""

from __future__ import annotations

KEYS = {f"k{n}": "v" for n in range(60)}
HOLD = {"repl-diskless-sync-delay": "2147483647"}


def meet_fate(cluster, server, fate):
    if fate == "is reinstalled":
        cluster.wipe(server)
        server.settings |= HOLD
    elif fate == "loses its files":
        cluster.kill(server)
        server.dataset = {}
        cluster.start(server)
        server.settings |= HOLD | {"cluster-replica-no-failover": "yes"}
    elif fate == "restarts":
        cluster.restart(server)
