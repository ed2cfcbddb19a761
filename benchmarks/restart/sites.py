"""What a switch between two sites costs clients, beside the engine's own failover commands. It needs root."""

import argparse
import tempfile
import time
from collections import defaultdict
from functools import partial
from pathlib import Path

from benchmarks.common import Spread, load, save, table, write_section
from tests.faults.power.servers import NAME, PASSWORD
from tests.faults.sites.deployment import Layout, Sites, two_sites
from tests.faults.wire import Connection
from tests.kit.lab import Lab

HEADS = ("longest gap, s", "writes failed", "writes lost", "full copies")
BY_HAND = {"cluster": "CLUSTER FAILOVER", "sentinel": "SENTINEL FAILOVER"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun, lab, runs = load(), Lab.of_this_run("sites-benchmark"), defaultdict(list)
    try:
        for mode, command in BY_HAND.items():
            with tempfile.TemporaryDirectory() as at, two_sites(lab, Path(at), Layout(mode, primary_zone="a")) as sites:
                for number in range(options.rounds):
                    sites.primary_zone = "ba"[number % 2]
                    runs[f"{mode}: deploy"].append(noticed(sites, partial(Sites.succeed, verb="deploy")))
                runs[f"{mode}: `{command}`, once"].append(noticed(sites, by_hand))
    finally:
        lab.down()
    rows = []
    for name, results in runs.items():
        columns = [Spread.of(result[head] for result in results) for head in HEADS]
        rows.append([name, columns[0].text(2), *(column.text(0) for column in columns[1:])])
    text = f"{options.rounds} switches; load {begun} at the start.\n\n{table(['switched by', *HEADS], rows)}"
    print(text)
    if options.keep:
        save("sites", {"load": begun, "runs": runs})
        write_section("sites", text)


def noticed(sites: Sites, switch) -> dict[str, float]:
    copies = sites.full_copies()
    with sites.applications() as (near, far):
        switch(sites)
    values = (max(near.gap, far.gap), len(near.errors + far.errors), near.lost + far.lost, sites.full_copies() - copies)
    return dict(zip(HEADS, values, strict=True))


def by_hand(sites: Sites) -> None:
    for primary, replicas in sites.all.shards().items():
        heir = next(replica for replica in replicas if sites.zones[replica[0]] != sites.zones[primary[0]])
        with Connection(heir, PASSWORD) as server:
            if sites.sharded:
                server.call("CLUSTER", "FAILOVER")
                time.sleep(2)
                continue
            server.call("CONFIG", "SET", "replica-priority", 1)
        time.sleep(11)  # Sentinels read priorities every 10 s
        with Connection(sites.all.sentinels[-1], PASSWORD) as sentinel:
            sentinel.call("SENTINEL", "FAILOVER", NAME)
        time.sleep(25)  # until they have demoted the old primary


if __name__ == "__main__":
    main()
