"""A healthy cluster, broken in one way after the other by a plain client: `verify` must say so each time.

The exception is a setting that `cluster.yml` does not name and that does no harm yet: only `drift` reports it.
A way that yields no finding is a false green. All ways share one cluster: each is undone, and the cluster is then clean
again. Commands are told to `p0` to `p2` (primaries), `r0` to `r2` (their replicas), `s` (a server outside) or `all` six.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from redis import ResponseError
from tests.kit.engines.releases import release_or_skip
from tests.kit.loopback.clusters import Lab, lab
from tests.kit.loopback.encrypted import BOTH, Encrypted, encrypted
from tests.kit.loopback.servers import LocalAddresses
from tests.kit.projects.certificates import Authority
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.modes.cluster.control.find_drift import find_drift
from shardwright.modes.cluster.control.proof import verify_only

pytestmark = [pytest.mark.engine, pytest.mark.independent]

PASSWORD = "of the cluster"
DECLARED = {
    "appendonly": "no",
    "appendfsync": "everysec",
    "save": "3600 1",
    "cluster-allow-replica-migration": "no",
}
PLACES = {"p0": [0], "p1": [1], "p2": [2], "r0": [3], "r1": [4], "r2": [5], "s": [6], "all": [*range(6)]}
SEEN_BY_BOTH = ("replication-login", "user-open", "functions-differ")
"""Findings whose cause is drift, too."""
LIMIT = 60.0
"""Seconds that servers have to notice what was done to one of them."""


@dataclass(frozen=True)
class Mutation:
    """What is done, how it is undone, and the finding that must follow. Without `undo`, settings are put back."""

    name: str
    code: str
    do: Sequence[str]
    undo: Sequence[str] = ()


def setting(code: str, name: str, value: str, at: str = "p0") -> Mutation:
    """A live setting that is changed."""
    return Mutation(f"{name} {value or 'empty'} on {at}", code, [f"{at} CONFIG SET {name} '{value}'"])


def user(name: str, code: str, at: str, rules: str) -> Mutation:
    """A user that is added."""
    return Mutation(name, code, [f"{at} ACL SETUSER eve on {rules}"], [f"{at} ACL DELUSER eve"])


def on_p1_in_a_slot_of_p0(command: str) -> list[str]:
    """Commands that let `p1` run this one on the key `b`."""
    return ["p1 CLUSTER SETSLOT 3300 IMPORTING {p0}", "p1 ASKING", f"p1 {command}", "p1 CLUSTER SETSLOT 3300 STABLE"]


LIBRARY = "FUNCTION LOAD REPLACE '#!lua name=prices\nredis.register_function(\"price\", function() return {} end)'"
DEFAULT = f"ACL SETUSER default reset on '>{PASSWORD}' ~* &* +@all"

MUTATIONS = [
    # Slots
    Mutation("slot without an owner", "slots-uncovered", ["p0 CLUSTER DELSLOTS 77"], ["p0 CLUSTER ADDSLOTS 77"]),
    Mutation(
        "slot left migrating",
        "slot-open",
        ["p0 CLUSTER SETSLOT 77 MIGRATING {p1}"],
        ["p0 CLUSTER SETSLOT 77 STABLE"],
    ),
    Mutation(
        "slot left importing",
        "slot-open",
        ["p1 CLUSTER SETSLOT 77 IMPORTING {p0}"],
        ["p1 CLUSTER SETSLOT 77 STABLE"],
    ),
    Mutation(
        "key in a slot of another primary",
        "keys-hidden",
        on_p1_in_a_slot_of_p0("SET b hidden"),
        on_p1_in_a_slot_of_p0("DEL b"),
    ),
    # Members
    Mutation(
        "replica of another primary",
        "replica-misplaced",
        ["r0 CLUSTER REPLICATE {p1}"],
        ["r0 CLUSTER REPLICATE {p0}"],
    ),
    Mutation(
        "replica that was reset",
        "node-unknown",
        ["r0 CLUSTER RESET SOFT"],
        ["r0 CLUSTER MEET 127.0.0.1 {port}", "r0 CLUSTER REPLICATE {p0}"],
    ),
    Mutation(
        "stranger in the cluster",
        "unknown-member",
        ["s CLUSTER MEET 127.0.0.1 {port}"],
        [
            # This fails until all know the stranger. On Redis 7.0, one that heard of it after its FORGET would keep it.
            "all CLUSTER COUNT-FAILURE-REPORTS {s}",
            "s CLUSTER RESET HARD",
            *(f"{p} CLUSTER FORGET {{s}}" for p in PLACES if p not in ("s", "all")),
        ],
    ),
    Mutation(
        "member that one node forgot",
        "node-unknown",
        ["p1 CLUSTER FORGET {r0}"],
        ["r0 CLUSTER MEET 127.0.0.1 {port}"],
    ),
    setting("address-differs", "cluster-announce-ip", "127.0.0.9"),
    setting("address-differs", "cluster-announce-port", "1024"),
    setting("link-down", "cluster-announce-bus-port", "1024"),
    # What clients are told
    setting("endpoint-unknown", "cluster-preferred-endpoint-type", "hostname"),
    setting("drift-setting-undeclared", "cluster-preferred-endpoint-type", "unknown-endpoint"),
    # Failover and writes
    setting("host-loss-fatal", "cluster-replica-no-failover", "yes", "r0"),
    setting("host-loss-stops-writes", "min-replicas-to-write", "1"),
    setting("canary-refused", "min-replicas-to-write", "2"),
    setting("setting-differs", "cluster-node-timeout", "60000", "r0"),
    setting("setting-differs", "cluster-allow-replica-migration", "yes"),
    setting("drift-setting-undeclared", "cluster-require-full-coverage", "no"),
    setting("drift-setting-undeclared", "cluster-replica-validity-factor", "1", "r0"),
    setting("drift-setting-undeclared", "replica-read-only", "no", "r0"),
    setting("drift-setting-undeclared", "repl-backlog-size", "16384"),
    setting("drift-setting-undeclared", "client-output-buffer-limit", "replica 1mb 1mb 1"),
    # Room, durability, clients
    setting("memory-full", "maxmemory", "1"),
    setting("drift-setting-undeclared", "maxmemory", "10gb", "r0"),
    setting("drift-setting-undeclared", "maxmemory-policy", "allkeys-lru"),
    setting("setting-differs", "save", ""),
    setting("setting-differs", "appendonly", "yes"),
    setting("setting-differs", "appendfsync", "no"),
    setting("drift-setting-undeclared", "stop-writes-on-bgsave-error", "no"),
    setting("setting-differs", "maxclients", "100"),
    setting("drift-setting-undeclared", "timeout", "60"),
    setting("drift-setting-undeclared", "proto-max-bulk-len", "1mb"),
    # Logins
    setting("replication-password", "masterauth", "another"),
    setting("replication-login", "masteruser", "nobody"),
    setting("replication-login", "masteruser", "nobody", "r0"),
    user("administrator without a password on one node", "users-differ", "p0", "nopass ~* &* +@all"),
    user("administrator without a password", "user-open", "all", "nopass ~* &* +@all"),
    user("administrator that nobody declared", "user-unnamed", "all", ">secret ~* +@all -debug"),
    user("client's user on one node only", "users-differ", "r1", ">secret ~app:* +@read"),
    Mutation("one more password", "users-differ", ["p0 ACL SETUSER default >second"], [f"p0 {DEFAULT}"]),
    Mutation("users are hidden", "users-unread", ["all ACL SETUSER default -acl|list"], [f"all {DEFAULT}"]),
    Mutation("no password", "users-differ", ["p0 ACL SETUSER default nopass"], [f"p0 {DEFAULT}"]),
    Mutation("another password", "replication-login", ["all ACL SETUSER default resetpass >x"], [f"all {DEFAULT}"]),
    Mutation("replicas may not copy", "replication-login", ["all ACL SETUSER default -psync"], [f"all {DEFAULT}"]),
    Mutation(
        "user with another password on one node",
        "users-differ",
        ["all ACL SETUSER eve on >secret ~app:* +@read", "r1 ACL SETUSER eve resetpass >another"],
        ["all ACL DELUSER eve"],
    ),
    Mutation("default user open on all nodes", "password-open", ["all ACL SETUSER default nopass"], [f"all {DEFAULT}"]),
    # Functions
    Mutation(
        "functions on one primary", "functions-differ", [f"p0 {LIBRARY.format(1)}"], ["p0 FUNCTION DELETE prices"]
    ),
    Mutation(
        "functions with another code",
        "functions-differ",
        [f"{p} {LIBRARY.format(n)}" for n, p in enumerate(("p0", "p1", "p2"))],
        [f"{p} FUNCTION DELETE prices" for p in ("p0", "p1", "p2")],
    ),
]


@pytest.fixture(scope="module", params=[("valkey", "9.1"), ("redis", "7.0")], ids="-".join)
def whole(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broken]:
    binary = release_or_skip(*request.param)
    settings = {"cluster-allow-replica-migration": "no", "save": "3600 1"}
    if request.param[0] == "valkey":
        settings["cluster-blacklist-ttl"] = "1"  # seconds that a forgotten node can't come back
    with lab(tmp_path_factory.mktemp("servers"), binary=binary, password=PASSWORD, settings=settings, spare=1) as made:
        live = {**dict(made.topology.live), "cluster-node-timeout": "5000"}
        declared = {**DECLARED, **settings}
        made.topology = replace(made.topology, live=tuple(live.items()), settings=tuple(sorted(declared.items())))
        assert made.deploy().healthy
        yield Broken(made)


class Broken:
    """The cluster, and a client of each server that stays connected."""

    def __init__(self, made: Lab) -> None:
        self.made = made
        self.clients = [made[n] for n in range(7)]
        self.ids = {
            p: str(self.clients[PLACES[p][0]].execute_command("CLUSTER MYID")) for p in ("p0", "p1", "p2", "r0", "s")
        }
        self.ids["port"] = str(made.ports[1])
        self.before: list[tuple[int, str, str]] = []

    def tell(self, commands: Sequence[str]) -> None:
        for command in commands:
            where, *words = shlex.split(command)
            for n in PLACES[where]:
                self._tell(n, [word.format(**self.ids) if word[0:1] == "{" else word for word in words])

    def _tell(self, n: int, words: Sequence[str]) -> None:
        if words[:2] == ["CONFIG", "SET"]:
            self.before.append((n, words[2], self.clients[n].config_get(words[2])[words[2]]))
        self.clients[n].execute_command(*words)

    def undo(self, mutation: Mutation) -> None:
        """Commands are repeated while servers still have to meet each other."""
        for command in mutation.undo:
            wait_for(lambda command=command: self._accepted(command), command)  # type: ignore[misc]
        for n, name, value in self.before:
            self.clients[n].config_set(name, value)
        self.before.clear()

    def _accepted(self, command: str) -> bool:
        try:
            self.tell([command])
        except ResponseError:
            return "FORGET" in command  # another node has passed it on
        return True

    def verified(self) -> set[str]:
        """The codes of all that `verify` has against this cluster."""
        context = self.made.context(pace=10)
        rotation = Rotation(context.security, context.transport, lambda login: RespTransport(LocalAddresses(), login))
        verified = verify_only(self.made.topology, replace(context, rotation=rotation)).report.findings
        return {f.code for f in verified if f.severity.value in ("error", "warning")} - {"version-insecure"}

    def drifted(self) -> set[str]:
        """The codes of all that `drift` has against it."""
        return {row.code for row in find_drift(self.made.topology, self.made.context()).report.drift or ()}

    def await_clean(self) -> None:
        deadline = time.monotonic() + 2 * LIMIT
        while found := self.verified() | self.drifted():
            assert time.monotonic() < deadline, f"nobody has done anything to this cluster: {found}"
            time.sleep(0.1)


@pytest.mark.sampled(40)
@pytest.mark.parametrize("mutation", MUTATIONS, ids=lambda m: m.name)
def test_no_mutation_is_green(whole: Broken, mutation: Mutation) -> None:
    whole.await_clean()
    whole.tell(mutation.do)
    try:
        deadline = time.monotonic() + LIMIT
        look = whole.drifted if mutation.code.startswith("drift-") else whole.verified
        while mutation.code not in (found := look()):
            assert time.monotonic() < deadline, f"{mutation.code} is not among {found}"
            time.sleep(0.1)
        if mutation.code in SEEN_BY_BOTH:
            assert whole.drifted()
    finally:
        whole.undo(mutation)


def test_the_cluster_is_clean_in_the_end(whole: Broken) -> None:
    whole.await_clean()


@pytest.fixture(scope="module")
def with_tls(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Encrypted]:
    with encrypted(tmp_path_factory.mktemp("encrypted")) as made:
        assert made.deploy(BOTH).report.healthy
        yield made


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("tls-auth-clients", "no"),
        ("tls-auth-clients-user", "CN"),
        ("tls-auto-reload-interval", "3600"),
        ("tls-replication", "no"),
        ("tls-cluster", "no"),
    ],
)
def test_no_weakened_encryption_is_green_and_a_deploy_repairs_it(with_tls: Encrypted, name: str, value: str) -> None:
    one = with_tls.client(with_tls.made.ports[0])
    before = one.config_get(name)
    one.config_set(name, value)
    assert "tls-settings" in {finding.code for finding in with_tls.verify().findings}
    assert with_tls.deploy(BOTH).report.healthy
    assert one.config_get(name) == before


def test_no_certificate_but_the_wanted_one_is_green(with_tls: Encrypted, tmp_path: Path) -> None:
    """One that another CA issued, one for another address, and one that is on disk and not served."""
    one, (cert, key) = with_tls.client(with_tls.made.ports[0]), with_tls.leaf
    other = Authority(tmp_path)
    for wrong, code in (
        (other.leaf("foreign", "127.0.0.1"), "tls-wrong-ca"),
        (with_tls.ca.leaf("elsewhere", "127.0.0.9"), "tls-name-mismatch"),
    ):
        one.config_set("tls-cert-file", str(wrong[0]), "tls-key-file", str(wrong[1]))
        assert code in {finding.code for finding in with_tls.verify().findings}
        one.config_set("tls-cert-file", str(cert), "tls-key-file", str(key))
        wait_for(lambda: with_tls.verify().healthy, "the cluster is whole again")

    with_tls.leaf = with_tls.ca.leaf("renewed", "127.0.0.1")
    assert "tls-not-loaded" in {finding.code for finding in with_tls.verify().findings}
