"""What the judge's clients do, what each library offers, and which warning of a run announces the failure of which."""

import re

WORKLOADS = ("plain", "pipelines", "transactions", "scripts", "pubsub", "sharded", "blocking", "replicas")
FOLLOWERS = ("pubsub", "sharded", "replicas")
"""These write nothing. They must get the news that another process publishes and stores."""
NOT_OFFERED = {
    ("jedis", "cluster", "transactions"): "JedisCluster.multi() throws UnsupportedOperationException",
    ("lettuce", "cluster", "transactions"): "a cluster's connection has no multi()",
    ("lettuce-6", "cluster", "transactions"): "a cluster's connection has no multi()",
    ("jedis", "sentinel", "sharded"): "only JedisCluster has ssubscribe()",
    ("jedis", "plain", "sharded"): "only JedisCluster has ssubscribe()",
    ("jedis", "cluster", "replicas"): "no option sends reads to replicas",
    ("jedis", "sentinel", "replicas"): "no option sends reads to replicas",
}
"""By library, kind of client and workload."""
NAMELESS = ("redis-client",)
"""The libraries that tell servers no `lib-name`."""

CODE = "clients-affected"
REMINDER = "see above"
WORKLOAD_WORDS = {"EVALSHA": "scripts", "SSUBSCRIBE": "sharded"}
"""The warning about reads from replicas is not here: it announces only errors during the run."""
LIBRARY_WORKLOADS = {"pipelines": "pipelines", "no replicas available": "replicas", "PubSub": "pubsub"}
"""With these words, a warning about a library is about one workload only."""


def why_not_offered(library, client, workload):
    """Empty if the library offers it."""
    if (client, workload) == ("plain", "replicas"):
        return "the one address leads to the primary"
    return NOT_OFFERED.get((library, client, workload), "")


def warnings_in(output):
    """The messages of a run's warnings about clients. Neither a hint nor the reminder after the run announces a failure."""
    return [line.strip() for line in output.splitlines() if CODE in line and REMINDER not in line]


def announces(warning, library, workload, kind="busy"):
    """Whether this warning says that the workload of the library may fail, in a client of this kind."""
    if "idle during the run" in warning:
        return kind == "idle"
    named = [name for words, name in WORKLOAD_WORDS.items() if words in warning]
    if named:
        return workload in named
    if "unknown libraries" in warning:
        return library in NAMELESS
    if any(words in warning and workload != name for words, name in LIBRARY_WORKLOADS.items()):
        return False
    if library.startswith("lettuce"):
        major = "6" if library == "lettuce-6" else "7"
        return bool(re.search(rf"\bLettuce\b(?! \d)|\bLettuce {major}\b", warning))
    return library in warning.lower()
