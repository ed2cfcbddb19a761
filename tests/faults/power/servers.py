"""What a client finds on a set of servers. Ours and the twin's are read by the same code."""

from __future__ import annotations

import random
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass

from tests.faults.checker import Unsettled, read_server
from tests.faults.history import slot_of
from tests.faults.wire import Connection, Refusal
from tests.faults.writers import LIBRARY, TAGS

NAME = "cache"
PASSWORD = "the-password-that-the-clients-use"
SLOTS = 16384
UNWRITTEN = ("aof_buffer_length", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
NOT_YET = (Unsettled, OSError, Refusal)


def patiently(action, limit):
    """The result of an action, as soon as the servers allow it. Raises `Unsettled` with the last reason."""
    end = time.monotonic() + limit
    while True:
        try:
            return action()
        except NOT_YET as reason:
            if time.monotonic() > end:
                raise Unsettled(str(reason)) from None
            time.sleep(0.5)


@dataclass
class Servers:
    """The servers and Sentinels that may run, each as (address, port). Writers wait for `most_replicas`."""

    places: list
    sentinels: list
    most_replicas: int = 0
    password: str = PASSWORD

    @property
    def sharded(self):
        return not self.sentinels

    def entry(self):
        """Where a writer without a route tries next."""
        if not self.sharded:
            with suppress(Unsettled):
                return self._named_primary()
        return random.choice(self.places)

    def read(self):
        """All values, if each slot has one primary that answers reads and accepts writes."""
        primaries = self.primaries()
        values = {}
        for primary, slots in primaries.items():
            for (database, key), value in read_server(self, primary, asking=self.sharded)[0].items():
                is_refused = str(value.content).startswith("error ")
                is_owner = slot_of(key) in slots
                if is_refused and is_owner:
                    raise Unsettled(f"{primary} answers {value.content}")
                # While a slot moves, clients find a key on its source first.
                if is_owner or not (is_refused or (database, key) in values):
                    values[database, key] = value
        if self.primaries() != primaries:
            raise Unsettled("the primaries keep changing")
        return values

    def primaries(self):
        """The slots of each primary, if they are all served."""
        primaries = self._slot_owners() if self.sharded else {self._named_primary(): set(range(SLOTS))}
        probes = [f"{{w{tag}}}absent" for tag in range(TAGS)]
        for primary, slots in primaries.items():
            commands = [("DEL", key) for key in probes if slot_of(key) in slots]
            with Connection(primary, self.password, 5) as server:
                for reply in server.pipeline(commands[:1]):
                    if isinstance(reply, Refusal) and not str(reply).startswith("ASK "):
                        raise Unsettled(f"{primary} answers {reply}")
        return primaries

    def shards(self):
        """The linked replicas of each primary."""
        shards = {primary: [] for primary in self.primaries()}
        for place, role in self._ask(self.places, "ROLE").items():
            if role[0] == "slave" and role[3] == "connected" and (role[1], role[2]) in shards:
                shards[role[1], role[2]].append(place)
        return shards

    def write_files(self, shards, persistence):
        """Bring all earlier writes into the files of each member. Also loads the functions that writers call."""
        for primary, replicas in shards.items():
            with Connection(primary, self.password) as server:
                server.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)  # WAIT needs a write on its connection
                if server.call("WAIT", len(replicas), 5000) < len(replicas):
                    raise Unsettled(f"the replicas of {primary} are behind")
            for place in (primary, *replicas):
                with Connection(place, self.password) as server:
                    if persistence == "snapshots":
                        server.call("SAVE")
                    info = server.info("persistence")
                if any(info.get(field, "0") != "0" for field in UNWRITTEN):
                    raise Unsettled(f"{place} has not written its append-only file")

    def _ask(self, places, *command):
        replies = {}
        for place in places:
            with suppress(OSError, Refusal), Connection(place, self.password, 5) as server:
                replies[place] = server.call(*command)
        return replies

    def _slot_owners(self):
        owners = {}
        for place, nodes in self._ask(self.places, "CLUSTER", "NODES").items():
            own_line = next(line for line in nodes.splitlines() if "myself" in line)
            for word in own_line.split()[8:]:
                if not word.startswith("["):
                    ends = word.split("-")
                    owners.setdefault(place, set()).update(range(int(ends[0]), int(ends[-1]) + 1))
        counts = {place: len(slots) for place, slots in owners.items()}
        if sum(counts.values()) != SLOTS or len(set().union(*owners.values())) != SLOTS:
            raise Unsettled(f"the primaries that answer have these numbers of slots: {counts}")
        return owners

    def _named_primary(self):
        replies = self._ask(self.sentinels, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        votes = Counter((reply[0], int(reply[1])) for reply in replies.values() if reply)
        for primary, count in votes.items():
            if count > len(self.sentinels) / 2:
                return primary
        raise Unsettled(f"the Sentinels name {dict(votes)}")
