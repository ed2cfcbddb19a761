"""The edits and verbs that the judge plays."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

MODES = ("cluster", "sentinel", "standalone")
PLATFORMS = ("loopback", "hosts", "pods")
ON_HOSTS = ("loopback", "hosts")
FRONT_ENDS = {"ansible": "loopback", "ansible-parts": "loopback", "reconcile": "pods"}
"""What can run in place of `deploy`, and where."""
EVICTING = {"maxmemory": "6mb", "maxmemory-policy": "allkeys-lru"}
REJECTED = {"proc-title-template": "{nothing}"}
"""Only a server knows that this value is invalid."""


@dataclass(frozen=True)
class Commit:
    """What the project's files say. Servers always accept the clients' password, as the current or previous one."""

    samples: int = 5
    backlog: int = 400
    password: str = "first"
    users: bool = False
    tls: str = "none"
    aof: bool = True
    size: int = 0
    """Shards of a cluster, or replicas under Sentinels, beyond the usual number."""
    spares: bool = False
    engine: str = "usual"
    mounted: bool = False
    harmful: dict = field(default_factory=dict)
    """Settings that no server and no file may get."""


@dataclass(frozen=True)
class Change:
    """An edit, and the command that follows it.

    Attributes:
        family: a seed chooses the family, and then a change that fits the last commit.
        before: what the last commit must say; if it does not, a deploy comes first.
        preparation: a function of `preparations`, which surrounds the run.
        origin: one that replaces the deployment before the clients start.
        way_out: the run is meant to keep clients out. Then `status` must print this pattern.
        one_way: it can't be reverted, and the next run gets a new deployment.
        quiet: clients stay away, as the manual demands.
        after_crash: options that the second run needs if a server has crashed.
    """

    name: str
    family: str
    before: dict = field(default_factory=dict)
    edit: dict = field(default_factory=dict)
    command: str = "deploy"
    modes: tuple = MODES
    platforms: tuple = PLATFORMS
    preparation: str = "nothing"
    origin: str = ""
    way_out: str = ""
    one_way: bool = False
    quiet: bool = False
    after_crash: str = ""

    def fits(self, commit):
        return replace(commit, **self.before) == commit


def _both_ways(there, back, family, name, old, new, **more):
    return Change(there, family, {name: old}, {name: new}, **more), Change(
        back, family, {name: new}, {name: old}, **more
    )


def _verb(name, command="", **more):
    return Change(name, name, command=command or name, **more)


CLUSTER, SENTINEL = ("cluster",), ("sentinel",)
EDITS = (
    *_both_ways("setting", "setting-back", "setting", "samples", 5, 7),
    *_both_ways("roll", "roll-back", "roll", "backlog", 400, 401),
    Change("rejected", "harmful", edit={"harmful": REJECTED}),
    Change("evicting", "harmful", edit={"harmful": EVICTING}),
    Change("evicting-unasked", "harmful", edit={"harmful": EVICTING}, preparation="full_of_clients"),
    Change("new-password", "password", {"password": "first"}, {"password": "second"}),
    Change("swap-passwords", "password", {"password": "second"}, {"password": "swapped"}),
    Change("retire-password", "password", {"password": "swapped"}, {"password": "retired"}),
    Change("next-password", "password", {"password": "retired"}, {"password": "second"}),
    *_both_ways("add-users", "drop-users", "users", "users", False, True),
    *_both_ways("add-tls", "drop-tls", "tls", "tls", "none", "beside", modes=CLUSTER, platforms=ON_HOSTS),
    Change("certificates", "tls", {"tls": "only"}, modes=MODES[1:], platforms=ON_HOSTS, preparation="no_certificates"),
    *_both_ways("drop-aof", "add-aof", "persistence", "aof", True, False),
    Change("add-shard", "size", {"size": 0}, {"size": 1, "spares": True}, modes=CLUSTER),
    Change("drop-shard", "size", {"size": 1, "spares": True}, {"size": 0}, modes=CLUSTER),
    Change("add-replica", "size", edit={"size": 1}, modes=SENTINEL, one_way=True),
    Change("drop-replica", "size", edit={"size": -1}, modes=SENTINEL, platforms=("hosts", "pods"), one_way=True),
    *_both_ways("new-build", "old-build", "version", "engine", "usual", "rebuilt", platforms=("loopback",)),
    Change("new-series", "version", edit={"engine": "bundled"}, platforms=("hosts",), one_way=True),
)
BACKUP = "backup --to backups --recipients backup.key.pub"
RESTORE = "restore --from {backup} --identity backup.key"
IMPORT = {"platforms": ON_HOSTS, "preparation": "other_server", "quiet": True, "after_crash": "--allow overwrites-keys"}
"""After a crash, the servers can't rule out that clients have deleted the missing keys."""
REMOUNT = {"platforms": ("hosts",), "before": {"mounted": True}, "preparation": "stale_mount", "one_way": True}
VERBS = (
    _verb("restart"),
    _verb("apply", before={"samples": 5}, edit={"samples": 7}),
    _verb("reboot", platforms=("hosts",)),
    _verb("drill", "drill --confirm-drill cache", modes=MODES[:2], platforms=ON_HOSTS),
    _verb("prune", platforms=("loopback",), preparation="unused_engines"),
    _verb("stop", "stop --allow stops-servers", way_out="shardwright start"),
    _verb("start", preparation="stopped", way_out="shardwright start"),
    _verb("remove", "remove --allow stops-servers", platforms=ON_HOSTS, way_out="shardwright (deploy|start)"),
    _verb("backup", f"{BACKUP} --keep 1", preparation="earlier_backup"),
    _verb("backup-drill", "backup drill --from {backup} --identity backup.key", preparation="earlier_backup"),
    # After a crash, a restore can't know which keys clients have deleted, and asks for --start-over.
    _verb("restore-keys", f"{RESTORE} --keys *ballast --start-over", preparation="deleted_keys"),
    _verb(
        "rebuild", RESTORE, platforms=ON_HOSTS, preparation="only_a_backup", way_out="restore|from.backup", quiet=True
    ),
    _verb(
        "lost-shards",
        f"{RESTORE} --into lost-shards --allow loses-shard",
        modes=CLUSTER,
        platforms=("loopback",),
        preparation="lost_shard",
        way_out="into lost-shards",
        quiet=True,
    ),
    _verb("takeover", "deploy --allow take-over", platforms=("hosts",), origin="plain_services", one_way=True),
    _verb("remount", "storage remount", modes=MODES[:2], **REMOUNT),
    _verb(
        "remount-alone",
        "storage remount --allow kills-primary",
        modes=MODES[2:],
        way_out="shardwright (deploy|start)",
        **REMOUNT,
    ),
    _verb("import", "import --from source/dump.rdb", **IMPORT),
    _verb(
        "cut-over", "import --from {source} --cut-over --allow fences-source", way_out="shardwright import", **IMPORT
    ),
)
CHANGES = {change.name: change for change in (*EDITS, *VERBS)}
