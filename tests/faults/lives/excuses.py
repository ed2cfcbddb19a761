"""All that the judge lets pass. Each excuse quotes the limit in the manual, and a test looks for the quote."""

from __future__ import annotations

from typing import NamedTuple


class Excuse(NamedTuple):
    page: str
    quote: str


LOSSES, DEPLOYING = "docs/recover/data-loss.md", "docs/start/deploying.md"
EXCUSES = {
    "unconfirmed-writes": Excuse(LOSSES, "writes that the new primary had not received"),
    "writes-aside": Excuse(LOSSES, "act on `newer-files-aside`, which brings the new keys back"),
    "only-snapshots": Excuse(LOSSES, "with snapshots (RDB) only, all writes since the last snapshot"),
    "no-persistence": Excuse(LOSSES, "without persistence, all keys"),
    "unseen-servers": Excuse(DEPLOYING, "A preview can't check servers that are stopped or unreachable"),
    "unread-nodes": Excuse("docs/operate/growing.md", "pods are added, and the run may not read nodes"),
    "last-step": Excuse("docs/operate/growing.md", "The deploy then does everything else, and ends by asking"),
    "replicas-stay": Excuse("docs/operate/growing.md", "A plain deploy does not swap running replicas to repair that"),
    "linked-user": Excuse("docs/operate/users.md", "A replica keeps the link that it has"),
    "replaced-password": Excuse("docs/kubernetes/helm.md", "refuse the old one a day later"),
    "two-passwords": Excuse("docs/operate/users.md", "`CONFIG GET requirepass` may show the old one"),
    "set-by-hand": Excuse("docs/operate/rolling.md", "is not replicated, and a restart undoes it"),
    "first-hosts": Excuse("docs/operate/users.md", "so it stays the same when you replace hosts"),
    "watcher-later": Excuse("docs/start/sentinel.md", "So the deploy leaves that restart to the next one"),
    "node-lists": Excuse("docs/recover/crash.md", "the next deploy renews that copy, and reports a change"),
    "even-primaries": Excuse("docs/kubernetes/helm.md", "So it may undo the failover of a restart"),
    "former-sentinel": Excuse("docs/start/sentinel.md", "the files of its stopped Sentinel stay"),
}

WARNINGS = {
    "version-insecure": lambda spec: True,
    "version-faulty": lambda spec: spec.engine in (("redis", "8.8"), ("valkey", "9.1")),
    "access-open": lambda spec: not spec.password(),
    "security-open": lambda spec: not spec.password(),
    "no-replicas": lambda spec: spec.sharded and not spec.replicas,
    "nothing-persisted": lambda spec: spec.persistence == "none",
    "disruption-budget": lambda spec: bool(spec.get("max_unavailable")),
    "maxmemory-missing": lambda spec: not spec.get("settings.maxmemory"),
    "user-steers-sentinels": lambda spec: "app" in spec.users.values() and not spec.get("users.shop.channels"),
    "user-changes-functions": lambda spec: bool(spec.get("users.shop.keys")),
}
"""The warnings that a spec explains. The engines of the tests are not the newest of their series."""

RISKS_IN_PODS = {
    "no-failover": lambda spec: spec.mode == "standalone",
    "host-loss-fatal": lambda spec: spec.sharded and not spec.replicas,
}
"""The reconciler's status lists these among its warnings. In the report of a command, they must be only information."""

RISKS_ON_THREE_NODES = RISKS_IN_PODS | {
    # With four shards, one node has half of the primaries.
    "host-loss-fatal": lambda spec: spec.sharded and (not spec.replicas or spec.shards == 4),
}
