"""What the benchmark of breadth times: the commands, the scenes in which each runs, and what is left out."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from benchmarks.breadth import pods
from benchmarks.breadth.commands import ANSIBLE, CLI, PYINFRA, Command, Words
from benchmarks.breadth.deployment import BACKUPS, NAME, PROGRAMS, SPEC, Deployment, Size, State
from benchmarks.breadth.pods import InMemory
from tests.kit.loopback.servers import bundled_binary

from shardwright.model.run import Command as Verb
from shardwright.platforms.hosts.bundle.lookup import default_bundle

NOT_TIMED = {
    (CLI, "bundle build"): "It downloads packages, so its time is that of the network.",
    (
        CLI,
        "storage remount",
    ): "It needs a stale NFS mount, which the lab has only in an emulated kernel.",
    (ANSIBLE, "nfs_server"): "It installs a package and writes its exports, with Ansible's own modules.",
    (ANSIBLE, "kubernetes"): "It calls the module of the role `deploy`. The scene `pods` times the deploy behind it.",
}


# --- peers -----------------------------------------------------------------------------------------


def _engine_cli(address: tuple[str, int], *words: str) -> Words:
    return [bundled_binary().with_name("valkey-cli"), "-h", address[0], "-p", str(address[1]), *words]


def _first_server(deployment: Deployment) -> str:
    return "{}:{}".format(*deployment.hosts.addresses[0])


def _cluster_tool(deployment: Deployment, *words: str) -> Words:
    return _engine_cli(deployment.hosts.addresses[0], "--cluster", words[0], _first_server(deployment), *words[1:])


def _at_once(commands: Sequence[Words]) -> Words:
    """A shell that fails if one of them does."""
    lines = [f'{shlex.join(map(str, words))} & set -- "$@" $!' for words in commands]
    return ["sh", "-ec", "\n".join([*lines, 'for pid; do wait "$pid"; done'])]


def _download(deployment: Deployment) -> Words:
    replicas = enumerate(deployment.servers("slave"))
    return _at_once([_engine_cli(address, "--rdb", f"download-{number}.rdb") for number, address in replicas])


def _check_snapshots(deployment: Deployment) -> Words:
    program = bundled_binary().with_name("valkey-check-rdb")
    return _at_once([[program, file] for file in deployment.backups()[-1].glob("*.rdb")])


def _source(deployment: Deployment) -> str:
    return f"127.0.0.1:{deployment.source().get_connection_kwargs()['port']}"


_peer = partial(Command, is_peer=True)
EXEC = _peer(
    "pyinfra exec -- true",
    arguments=lambda _: (PROGRAMS / "pyinfra", "-y", "plain.py", "exec", "--", "true"),
    needs=None,
)
PING = _peer("valkey-cli ping", arguments=lambda one: _engine_cli(one.hosts.addresses[0], "ping"), says="PONG")
CHECK = _peer("valkey-cli --cluster check", arguments=lambda one: _cluster_tool(one, "check"), says="All 16384 slots")
DOWNLOAD = _peer("valkey-cli --rdb", arguments=_download)
CHECK_RDB = _peer("valkey-check-rdb", arguments=_check_snapshots, needs=None, says="RDB looks OK")
MIGRATE = _peer(
    "valkey-cli --cluster import",
    arguments=lambda one: _cluster_tool(one, "import", "--cluster-from", _source(one), "--cluster-copy"),
    needs=State.EMPTY,
    leaves=State.FILLED,
)


# --- verbs -----------------------------------------------------------------------------------------


def _new_setting(deployment: Deployment) -> dict[str, object]:
    """Edit the spec. The setting needs no restart."""
    deployment.reach(State.FILLED)
    settings = deployment.fields.setdefault("settings", {})
    settings["slowlog-max-len"] = settings.get("slowlog-max-len", 128) + 1
    deployment.write_spec(SPEC)
    return {}


def _from_backups(deployment: Deployment, **more: object) -> dict[str, object]:
    return {"from_backup": str(deployment.backups()[-1].parent), **more}


def _with_exporters(deployment: Deployment) -> Words:
    return [deployment.write_spec("monitored.yml", exporter={"listen": "host"})]


def _ping(deployment: Deployment) -> Words:
    host, (_, port) = deployment.hosts.fields["hosts"][0]["name"], deployment.hosts.addresses[0]
    return [SPEC, f"{host}:{port}", "ping"]


def _offline(verb: str, *words: str) -> Command:
    return Command(verb, arguments=lambda _: words, needs=None)


PROVED = "16,384 of 16,384 slots served"
FIRST_DEPLOY = Command("deploy", "first", needs=State.BARE, leaves=State.EMPTY, says=PROVED, peer=EXEC)
DEPLOY = Command("deploy", "no change", says="nothing was changed", peer=EXEC)
PARTS = Command("deploy", "no change, in parts", roles=("storage", "host", "cluster"), says=PROVED, peer=EXEC)
NEW_SETTING = Command("deploy", "a new setting", options=_new_setting, says="slowlog-max-len", peer=EXEC)
PLAN = Command("plan", peer=EXEC)
APPLY = Command("apply", says=PROVED, peer=CHECK)
VERIFY = Command("verify", says=PROVED, peer=EXEC)
DEEP = Command("verify", "deep", options=lambda _: {"deep": True}, says=PROVED, peer=CHECK)
DRIFT = Command("drift", peer=EXEC)
STATUS = Command("status", peer=CHECK)
LOGS = Command("logs", peer=EXEC)
PRUNE = Command("prune", peer=EXEC)
STORAGE = Command("storage check", peer=EXEC)
PROMPT = Command("cli", arguments=_ping, says="PONG", peer=PING)
ADOPT = Command(
    "adopt",
    arguments=lambda one: (_first_server(one),),
    options=lambda _: {"password_env": "SHARDWRIGHT_PASSWORD", "directory": "adopted", "force": True},
    peer=CHECK,
)
RESTART = Command("restart", restarts=True, peer=EXEC)
REBOOT = Command("reboot", restarts=True, peer=EXEC)
STOP = Command("stop", options=lambda _: {"allow": "stops-servers"}, leaves=State.STOPPED, peer=EXEC)
START = Command("start", needs=State.STOPPED, leaves=State.FILLED, peer=EXEC)
DRILL = Command("drill", options=lambda _: {"confirm_drill": NAME}, peer=EXEC)
REMOVE = Command("remove", options=lambda _: {"delete_data": NAME}, leaves=State.REMOVED, peer=EXEC)

BACKUP = Command("backup create", options=lambda _: {"to": BACKUPS}, says="backed up", peer=DOWNLOAD)
KEEP = Command("backup create", "keep", options=lambda one: {"keep": one.size.backups}, says="backed up", peer=DOWNLOAD)
CHECK_BACKUP = Command("backup check", arguments=lambda one: (one.backups()[-1],), needs=None, peer=CHECK_RDB)
DRILL_BACKUP = Command(
    "backup drill", options=lambda one: {"from": one.backups()[-1].parent}, needs=None, peer=CHECK_RDB
)
LIST_BACKUPS = Command("backup list", arguments=lambda one: (one.backups()[-1].parent,), needs=None, says=NAME)
DELETE_BACKUP = Command("backup delete", arguments=lambda one: (one.backups()[0],), needs=None)
RESTORE = Command("restore", options=_from_backups, needs=State.BARE, leaves=State.FILLED, peer=EXEC)
RESTORE_KEYS = Command(
    "restore",
    "keys",
    options=partial(_from_backups, keys="*", start_over=True),
    needs=State.EMPTY,
    leaves=State.FILLED,
    peer=MIGRATE,
)
IMPORT = Command(
    "import", options=lambda one: {"sources": str(one.snapshot)}, needs=State.EMPTY, leaves=State.FILLED, peer=MIGRATE
)
CUT_OVER = replace(
    IMPORT,
    note="cut-over",
    options=lambda one: {"sources": f"redis://{_source(one)}", "cut_over": True, "allow": "fences-source"},
)

VALIDATE, CONNECT, RENDER = (_offline(verb, SPEC) for verb in ("validate", "connect", "render"))
INIT = Command(
    "init",
    arguments=lambda _: ("new",),
    options=lambda one: {"shards": one.size.servers // 2, "directory": "new", "force": True},
    needs=None,
)
TARGETS = Command("targets", arguments=_with_exporters, needs=None)
MONITORING = Command("monitoring", arguments=_with_exporters, options=lambda _: {"out": "monitoring"}, needs=None)


# --- scenes ----------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Scene:
    """Commands that share a deployment, of which one dimension grows.

    Attributes:
        name: the first part of the names of its cases.
        dimension: the field of `Size` that grows; empty if none does.
        usual: its usual value. The large one is ten times that.
        tiny: its value for a smoke run.
        commands: in an order in which one leaves the state that the next needs.
        slow: those that take minutes at the large size.
        in_lab: whether the servers have hosts of their own.
        in_memory: whether they are fakes in pods.
    """

    name: str
    dimension: str
    usual: int
    tiny: int
    commands: tuple[Command | InMemory, ...]
    slow: tuple[Command | InMemory, ...] = ()
    in_lab: bool = False
    in_memory: bool = False

    def size(self, value: int) -> Size:
        """All other dimensions are small."""
        small = Size(keys=100) if self.in_memory else Size()
        return replace(small, **{self.dimension: value}) if self.dimension else small


_ENDING_SERVERS = (RESTART, STOP, START, DRILL, REBOOT, REMOVE, RESTORE)
_POD_RESTART = InMemory("restart", "", partial(pods.verb, Verb.RESTART))
_TIMER = InMemory("reconcile", "deploys by its timer", partial(pods.reconciler, is_at_rest=False))
SCENES = (
    # Those in memory come first: their peak memory is that of this process, which only grows.
    Scene("reconciler-runs", "runs", 5, 2, (_TIMER,), in_memory=True),
    Scene(
        "pods",
        "servers",
        6,
        6,
        (
            InMemory("deploy", "first", pods.first_deploy),
            InMemory("deploy", "no change", partial(pods.verb, Verb.DEPLOY)),
            InMemory("verify", "", partial(pods.verb, Verb.VERIFY)),
            _POD_RESTART,
            _TIMER,
            InMemory("reconcile", f"{pods.REST} s at rest", partial(pods.reconciler, is_at_rest=True)),
        ),
        slow=(_POD_RESTART,),
        in_memory=True,
    ),
    Scene(
        "fixed",
        "",
        1,
        1,
        (
            _offline("schema"),
            _offline("chart"),
            _offline("explain", "growing"),
            Command("bundle verify", arguments=lambda _: (default_bundle(),), needs=None),
            _offline("image build", "--out", "engine.tar"),
            _offline("image tool", "--out", "tool.tar"),
        ),
    ),
    Scene(
        "servers",
        "servers",
        6,
        6,
        (
            *(INIT, VALIDATE, CONNECT, RENDER, TARGETS, MONITORING),
            *(
                FIRST_DEPLOY,
                IMPORT,
                DEPLOY,
                PARTS,
                NEW_SETTING,
                PLAN,
                APPLY,
                VERIFY,
                DRIFT,
                STATUS,
                LOGS,
                PROMPT,
                ADOPT,
            ),
            *(STORAGE, PRUNE, BACKUP, RESTART, STOP, START, DRILL, REBOOT, REMOVE, RESTORE),
        ),
        slow=(REBOOT, RESTORE),
        in_lab=True,
    ),
    Scene(
        "keys",
        "keys",
        150_000,
        300,
        (
            *(IMPORT, CUT_OVER, DEPLOY, VERIFY, DEEP, STATUS, BACKUP, CHECK_BACKUP, DRILL_BACKUP, RESTORE_KEYS),
            *(RESTART, STOP, START, DRILL, RESTORE),
        ),
        slow=(CUT_OVER, DRILL, MIGRATE),
    ),
    Scene(
        "key-size",
        "key_megabytes",
        20,
        1,
        (IMPORT, VERIFY, DEEP, BACKUP, CHECK_BACKUP, RESTORE_KEYS, RESTORE),
    ),
    Scene("users", "users", 10, 2, (VALIDATE, RENDER, FIRST_DEPLOY, DEPLOY, PLAN, VERIFY, DRIFT, STATUS, ADOPT)),
    Scene(
        "backups",
        "backups",
        300,
        3,
        (
            *(LIST_BACKUPS, DEPLOY, VERIFY, Command("backup metrics"), DRILL_BACKUP, RESTORE_KEYS, KEEP, DELETE_BACKUP),
            _offline("backup schedule", SPEC, "--out", "timers"),
        ),
    ),
    Scene(
        "runs",
        "runs",
        1_000,
        10,
        (Command("ledger verify", arguments=lambda _: (), says="the chain holds"), DEPLOY, VERIFY),
    ),
)


@dataclass(frozen=True)
class Case:
    """One command, through one front end, at one size. `is_extra`: only a run with ``--all`` times it."""

    scene: Scene
    value: int
    command: Command | InMemory
    front_end: str
    is_extra: bool

    @property
    def name(self) -> str:
        """As in ``servers=60/restart/cli``."""
        return f"{self.scene.name}={self.value}/{self.command.name}/{self.front_end}"


def all_cases(*, tiny: bool = False, loopback: bool = False) -> Iterator[Case]:
    """In the order in which they run. A peer comes just before the first command that it stands beside."""
    for scene in SCENES:
        values = (scene.usual, 10 * scene.usual) if scene.dimension else (scene.usual,)
        for value in (scene.tiny,) if tiny else values:
            commands = [one for one in scene.commands if not (loopback and one is REBOOT)]  # it would be this machine
            cases = [*_cases_of(scene, value, commands)]
            # The front ends share a large deployment. After a stop or a failover, its next deploy has more to do.
            if value > scene.usual:
                cases.sort(key=lambda case: case.front_end == CLI and case.command in _ENDING_SERVERS)
            yield from cases


def _cases_of(scene: Scene, value: int, commands: Sequence[Command | InMemory]) -> Iterator[Case]:
    peers = set()
    for front_end in (pods.MEMORY, CLI, PYINFRA, ANSIBLE):
        for command in commands:
            if front_end not in command.front_ends:
                continue
            if command.peer is not None and command.peer not in peers:
                peers.add(command.peer)
                yield _case(scene, value, command.peer, command.peer.front_ends[0])
            yield _case(scene, value, command, front_end)


def _case(scene: Scene, value: int, command: Command | InMemory, front_end: str) -> Case:
    is_large = value > scene.usual
    is_extra = is_large and command in scene.slow
    # All front ends start the same run. What they add to it depends only on the hosts.
    if front_end in (PYINFRA, ANSIBLE):
        is_extra = not scene.in_lab or (is_large and command not in (DEPLOY, VERIFY))
    return Case(scene, value, command, front_end, is_extra)
