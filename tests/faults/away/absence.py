"""One absence, step by step. Each step raises `AssertionError` or `Unsettled` if the deployment has failed it."""

from __future__ import annotations

import itertools
import json
import threading
import time
from contextlib import contextmanager, suppress

from tests.faults.away.deployment import LOGINS, TIMEOUT
from tests.faults.checker import Unsettled
from tests.faults.history import slot_of
from tests.faults.power.servers import NAME, patiently
from tests.faults.wire import Connection, Refusal

LIMIT = 240
TAGS = [f"{{w{number}}}" for number in range(12)]


class Absence:
    """The host of a primary goes away; with `of_replica`, one without a primary.

    Attributes:
        keys: those that all running members of their shard have confirmed.
        offences: what the host has done with its old data.
    """

    def __init__(self, deployment, *, of_replica=False):
        self.deployment, self.lab = deployment, deployment.lab
        self.keys, self.offences, self.numbers = [], [], itertools.count()
        deployment.deploy()
        leading = [deployment.host_at(place) for place in patiently(deployment.members().primaries, LIMIT)]
        self.host = next(host for host in deployment.hosts if (host in leading) != of_replica)
        self.living = [host for host in deployment.hosts if host != self.host]
        self.write(deployment.hosts)

    def write(self, hosts=None):
        """Add keys to each shard, and save them on all its linked members."""
        members = self.deployment.members(hosts or self.living)

        def write_once():
            keys, shards = [f"{tag}:{next(self.numbers)}" for tag in TAGS], members.shards()
            for primary, slots in members.primaries().items():
                replicas = shards.get(primary, ())
                with Connection(primary, members.password) as server:
                    for key in (key for key in keys if slot_of(key) in slots):
                        server.call("SET", key, key)
                    if server.call("WAIT", len(replicas), 5000) < len(replicas):
                        raise Unsettled(f"the replicas of {primary} are behind")
                for place in (primary, *replicas):
                    with Connection(place, members.password) as server:
                        server.call("SAVE")
            return keys

        self.keys += patiently(write_once, LIMIT)

    def leave(self, how="crash"):
        """`how`: ``crash``; ``shutdown``; or ``no-handover``, in which its servers end in order, but keep their roles."""
        own = self.deployment.members([self.host])
        if how == "shutdown":
            self.host.machine.shutdown(limit=LIMIT)
        else:
            for _, port in own.places if how == "no-handover" else ():
                unit = f"shardwright-{NAME}@{port}"
                self.host.exec(["systemctl", "kill", "--kill-whom=main", unit])
                self.host.exec(f"until [ $(systemctl is-active {unit}) = inactive ]; do sleep 0.2; done")
            self.lab.stop(self.host)
        self.write()

    def change(self, changes):
        for _ in self.deployment.edits(changes):
            self.deployment.deploy("--allow", "skips-down-members")
        self.write()

    def crash_primaries(self):
        """Kill one living primary after the other. systemd starts each again."""
        for place in patiently(self.deployment.members(self.living).primaries, LIMIT):
            unit = f"shardwright-{NAME}@{place[1]}"
            self.deployment.host_at(place).exec(["systemctl", "kill", "--signal=KILL", "--kill-whom=main", unit])
            self.write()

    @contextmanager
    def returned(self):
        """Boot the host. Clients that have missed the changes, too, write to it until the block ends."""
        stop = threading.Event()
        watcher = threading.Thread(target=self._watch, args=(stop, self.keys[-len(TAGS) :]))
        watcher.start()
        try:
            self.deployment.note(f"{self.host.name} returns")
            self.lab.power_on(self.host)
            patiently(self._require_started, LIMIT)
            time.sleep(TIMEOUT)  # a primary that is cut off accepts writes for that long
            yield
        finally:
            stop.set()
            watcher.join()
        assert not self.offences, f"{len(self.offences)} times, first: {self.offences[0]}"

    def findings(self):
        """The messages of `status` about the host, by code."""
        report = json.loads(self.deployment.shardwright("status", ".", "--json").out)
        own = (one for one in report["findings"] if one["subject"].partition(":")[0] == self.host.name)
        return {one["code"]: one["message"] for one in own}

    def require_caught_up(self):
        members = self.deployment.members()
        for place in (*members.places, *members.sentinels):
            assert accepts(place, members.password), place
            assert [login for login in self.deployment.retired if accepts(place, login)] == [], place
        for place in members.places:
            with Connection(place, members.password) as server:
                samples = int(server.call("CONFIG", "GET", "maxmemory-samples")[1])
            assert samples == self.deployment.fields["settings"]["maxmemory-samples"], place
        patiently(self._require_all_copies, LIMIT)

    def _require_all_copies(self):
        members, copies = self.deployment.members(), []
        for place in members.places:
            with Connection(place, members.password) as server:
                copies += server.call("KEYS", "{w*")
        if lacking := [key for key in self.keys if copies.count(key) != 1 + self.deployment.replicas]:
            raise Unsettled(f"{len(lacking)} of {len(self.keys)} keys are not on all members of their shard")

    def _require_started(self):
        """Each member listens, or its guard says that it waits."""
        own = self.deployment.members([self.host])
        for place in (*own.places, *own.sentinels):
            if not (self.host.machine.files / f"var/lib/shardwright/{NAME}/{place[1]}/.shardwright-waiting").exists():
                accepts(place, LOGINS[0])

    def _watch(self, stop, missed_keys):
        places = self.deployment.members([self.host]).places
        while not stop.wait(0.2):
            for place, login in itertools.product(places, LOGINS):
                with suppress(OSError, Refusal), Connection(place, login, 2) as server:
                    self._try_server(place, server, missed_keys)

    def _try_server(self, place, server, missed_keys):
        """A server that has synced may lead. It then has the keys that were written while it was away."""
        feeds = "state=online" in server.call("INFO", "replication")
        if not set(server.call("KEYS", "{w*")).isdisjoint(missed_keys):
            return
        if feeds:
            self.offences.append(f"{place} feeds a replica")
        if "OK" in server.pipeline([("SET", f"{tag}:stale", 1) for tag in TAGS]):
            self.offences.append(f"{place} has acknowledged a write")


def accepts(place, login):
    try:
        Connection(place, login).close()
    except Refusal:
        return False
    return True
