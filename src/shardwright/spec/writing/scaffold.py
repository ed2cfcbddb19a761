"""`shardwright init`: writes the two commented files of a new environment. Never overwrites files unless told to.

The text is checked with `loads` before it is written, so `init` rejects what `load` would reject, with the same
messages. Without hosts, the environment is this machine, as in `inventories/local`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from shardwright.engines.known_modules import KNOWN
from shardwright.errors import Problem, SpecError
from shardwright.model.input_limits import VALKEY_SERVERS
from shardwright.spec.checks.addresses import LookUp
from shardwright.spec.failure_domains import room
from shardwright.spec.load import loads
from shardwright.spec.local_files.file_access import reading_project
from shardwright.spec.memory_room import fitting_maxmemory
from shardwright.spec.model import Domain, Mode
from shardwright.spec.schema.document import REPLICA_RANGE, SHARD_RANGE
from shardwright.spec.text.scalars import read_plain
from shardwright.spec.values.names import LOCAL
from shardwright.whole_files import exists, write_whole

SSH = {"user": "deploy", "key": "~/.ssh/id_ed25519", "known_hosts": "~/.ssh/known_hosts"}
FIRST_PORT = 6379
FIRST_LOCAL_PORT = 7000
CLIENT_LIMIT = "maxmemory-clients: 25%"
ABOUT_CLIENT_LIMIT = (
    "# If clients' buffers take 25% of maxmemory, the largest is disconnected. Keep values well below that."
)
VARIABLE = "SHARDWRIGHT_PASSWORD"
_PATCHED_ENGINE = (
    'engine: {product: valkey, version: "9.1", repository: valkey} '
    "# hosts download it from Valkey; if they can't:  shardwright explain engines"
)
"""The default for remote hosts: the bundled Valkey lacks security fixes."""
_HOST = re.compile(r"(?:(?P<name>[^=@]*)=)?(?P<address>[^=@]+)(?:@(?P<zone>[^=@]*))?")
_CHECKED_WITH = {VARIABLE: "stands in while the scaffold is checked"}

_INVENTORY = '''"""pyinfra's inventory: the hosts of the cluster.yml beside this file."""

from shardwright.inventory import load_inventory

globals().update(load_inventory(__file__))
'''


@dataclass(frozen=True, slots=True)
class FoundHost:
    """A host: name, address, zone if known, target of ssh if not the default, and other fields as in the spec."""

    name: str
    address: str
    zone: str = ""
    connect: str = ""
    ssh: dict[str, str] = field(default_factory=dict)
    announce: str = ""


def write_environment(
    directory: Path,
    name: str,
    *,
    engine: str = "",
    hosts: Sequence[str | FoundHost] = (),
    shards: int = 3,
    replicas: int = 1,
    memory: int = 0,
    force: bool = False,
    mode: Mode = Mode.CLUSTER,
    look_up: LookUp | None = None,
) -> tuple[Path, Path]:
    """Writes `directory`/`name`/cluster.yml and inventory.py.

    Args:
        directory: directory of all environments: ``inventories``.
        name: name of the environment and cluster.
        engine: redis, valkey or bundled. Empty: bundled on this machine, and Valkey's repository on other hosts.
        hosts: ``ADDRESS``, ``NAME=ADDRESS``, ``NAME=ADDRESS@ZONE`` or a `FoundHost` for each; empty for this machine.
        shards: number of shards, at least 3.
        replicas: number of replicas of each shard.
        memory: memory of this machine in bytes, for a cluster on it; 0 if unknown.
        force: whether to overwrite existing files.
        mode: what the servers form. Other modes than a cluster need `shards` 1.
        look_up: looks up the DNS names among the addresses.

    Returns:
        The paths of cluster.yml and inventory.py.

    Raises:
        SpecError: ``environment-exists``, ``host-malformed``, or the problems that `load` finds in the new file.
    """
    text = environment_text(
        name, engine=engine, hosts=hosts, shards=shards, replicas=replicas, memory=memory, mode=mode
    )
    return write_checked(directory, name, text, force=force, look_up=look_up)


def write_checked(
    directory: Path, name: str, text: str, *, force: bool, look_up: LookUp | None = None
) -> tuple[Path, Path]:
    """Writes the environment with this cluster.yml, if that loads. See `write_environment`."""
    home = directory / name
    loads(text, file=str(home / "cluster.yml"), directory=home, env=_CHECKED_WITH, look_up=look_up)
    refuse_existing(directory, name, force=force)
    return write_pair(home, text)


def refuse_existing(directory: Path, name: str, *, force: bool) -> None:
    """Raises if the environment exists, unless `force` is set.

    Raises:
        SpecError: ``environment-exists``, ``spec-unreadable``.
    """
    if force:
        return
    home = directory / name
    with reading_project():
        present = [str(file) for file in (home / "cluster.yml", home / "inventory.py") if exists(file)]
    if present:
        hint = "choose another name, or write over it with --force"
        raise SpecError(
            [Problem("environment-exists", "", ", ".join(present), "a new environment", hint)], file=str(home)
        )


def write_pair(home: Path, text: str) -> tuple[Path, Path]:
    """Writes `text` to cluster.yml, and inventory.py next to it. Each file is replaced atomically."""
    spec_file, inventory = home / "cluster.yml", home / "inventory.py"
    home.mkdir(parents=True, exist_ok=True)
    write_whole(spec_file, text)
    write_whole(inventory, _INVENTORY)
    return spec_file, inventory


def environment_text(
    name: str,
    *,
    engine: str,
    hosts: Sequence[str | FoundHost],
    shards: int,
    replicas: int,
    memory: int = 0,
    mode: Mode = Mode.CLUSTER,
) -> str:
    """The text of a commented cluster.yml, not yet checked.

    Raises:
        SpecError: ``host-malformed``; or the numbers are beyond their limits.
    """
    _require_size(shards, replicas)
    body = _remote(_parsed(hosts), shards, replicas, mode) if hosts else _local(name, shards * (1 + replicas), memory)
    if not engine and not hosts:
        engine = "bundled"
    if engine == "redis":
        body.append(f"# modules: [{', '.join(KNOWN)}] # with engine.repository: redis; distributions lack them")
    return "\n".join([*head_lines(name, engine, shards, replicas, mode), *body]) + "\n"


def head_lines(name: str, engine: str, shards: int, replicas: int, mode: Mode) -> list[str]:
    """The first lines of a new cluster.yml, on any platform. Without `engine`, hosts use Valkey's repository."""
    engines = "redis, valkey or bundled; with a version: {product: valkey, version: '>=8.0,<10'}"
    size = {
        Mode.CLUSTER: [f"shards: {shards} # at least 3", f"replicas: {replicas} # of each shard"],
        Mode.SENTINEL: ["mode: sentinel # one primary, replicas and Sentinels", f"replicas: {replicas}"],
        Mode.STANDALONE: ["mode: standalone # one server, no failover; a deploy can change it to sentinel later"],
    }
    return [
        "# What this cluster should be; shardwright explain spec  describes every field.",
        f"#   shardwright deploy {scalar(name)}",
        f"name: {scalar(name)}",
        f"engine: {scalar(engine)} # {engines}" if engine else _PATCHED_ENGINE,
        *size[mode],
    ]


def _require_size(shards: int, replicas: int) -> None:
    """The text has a port for each server, so these numbers can't wait for the check of the file."""
    for name, number, allowed in (("shards", shards, SHARD_RANGE), ("replicas", replicas, REPLICA_RANGE)):
        if not allowed.low <= number <= allowed.high:
            raise SpecError([Problem(allowed.code, name, f"{number:,}"[:60], allowed.wanted)], file="init")
    if (servers := shards * (1 + replicas)) > VALKEY_SERVERS:
        found = f"{shards} x (1 + {replicas}) = {servers:,} servers"
        raise SpecError([Problem("too-many-nodes", "shards", found, f"at most {VALKEY_SERVERS:,}")], file="init")


def _parsed(hosts: Sequence[str | FoundHost]) -> list[FoundHost]:
    found = []
    for n, text in enumerate(hosts, 1):
        if isinstance(text, FoundHost):
            found.append(text)
            continue
        parts = _HOST.fullmatch(text)
        if parts is None:
            wanted = "ADDRESS, NAME=ADDRESS or NAME=ADDRESS@ZONE"
            raise SpecError(
                [Problem("host-malformed", "", ascii(text)[:80], wanted, "cache-1=10.0.0.1@a")], file="--host"
            )
        found.append(FoundHost(parts["name"] or f"h{n}", parts["address"], parts["zone"] or ""))
    return found


def _remote(hosts: list[FoundHost], shards: int, replicas: int, mode: Mode) -> list[str]:
    wanted = shards * (1 + replicas)
    each = max(1, -(-wanted // len(hosts)))
    common = _common_ssh(hosts)
    rows = []
    for number, host in enumerate(hosts):
        # With Sentinels, there are no spare servers: further hosts get only a Sentinel.
        instances = len(range(number, wanted, len(hosts))) if mode is Mode.SENTINEL else each
        fields = {"name": host.name, "address": host.address, "announce": host.announce}
        fields |= {"zone": host.zone, "connect": host.connect}
        row = ", ".join(f"{key}: {scalar(value)}" for key, value in fields.items() if value)
        own = {key: value for key, value in host.ssh.items() if common.get(key) != value}
        row += f", ssh: {_ssh(own)}" if own else ""
        rows.append(f"  - {{{row}}}" if instances == 1 else f"  - {{{row}, instances: {instances}}}")
    other_ports = {Mode.CLUSTER: "; the bus port is 10000 higher", Mode.SENTINEL: "; a Sentinel's is 20000 higher"}
    spread = _spread(hosts if mode.sharded else hosts[:wanted], each, shards, wanted)
    if spread == Domain.ZONE and not all(host.zone for host in hosts):
        spread = Domain.HOST.value
    return [
        f"spread: {spread} # none, host, rack or zone: no two members of a shard share one",
        f"port: {FIRST_PORT} # first client port on each host{other_ports.get(mode, '')}",
        "",
        f"ssh: {_ssh(common)} # sudo without a password",
        "",
        "hosts: # IP addresses that servers listen on; `connect: NAME` where ssh goes elsewhere",
        *rows,
        "",
        ABOUT_CLIENT_LIMIT,
        f"settings: {{{CLIENT_LIMIT}}} # add  maxmemory: 1gb;  the report of a deploy names a value that fits the hosts",
        f"security: {{password: {{env: {VARIABLE}}}}} # or {{file: PATH}}; never the password itself",
    ]


def _common_ssh(hosts: list[FoundHost]) -> dict[str, str]:
    """The ssh fields that all hosts share; default values if no host has any."""
    if not any(host.ssh for host in hosts):
        return SSH
    first = hosts[0].ssh
    shared = {key: value for key, value in first.items() if all(h.ssh.get(key) == value for h in hosts)}
    return shared | {"known_hosts": SSH["known_hosts"]}


def _ssh(fields: dict[str, str]) -> str:
    plain = ("port", "sudo")
    words = [f"{key}: {value if key in plain and value.isalnum() else scalar(value)}" for key, value in fields.items()]
    return f"{{{', '.join(words)}}}"


def _spread(hosts: list[FoundHost], each: int, shards: int, wanted: int) -> str:
    """The widest level, zone or host, at which the members of each shard can be kept apart; else none."""
    known = [(host.zone, "", str(n)) for n, host in enumerate(hosts) for _ in range(each)]
    for level in (Domain.ZONE, Domain.HOST):
        labelled = level is Domain.HOST or all(host.zone for host in hosts)
        if labelled and sum(room(known, level, shards).values()) >= wanted:
            return level.value
    return Domain.NONE.value


def _local(name: str, wanted: int, memory: int) -> list[str]:
    limit = fitting_maxmemory(memory, max(1, wanted), saves=True)
    settings = f"settings: {{maxmemory: {limit}, {CLIENT_LIMIT}}} # of each server, so that all fit this machine"
    ports = ", ".join(str(FIRST_LOCAL_PORT + n) for n in range(wanted))
    return [
        "spread: none # one machine: members of a shard can't be kept apart",
        "",
        "hosts:",
        f'  - {{name: local, address: 127.0.0.1, connect: "{LOCAL}", ports: [{ports}]}}',
        "",
        "ssh: {sudo: false}",
        "service_manager: direct",
        'user: "" # the current one',
        *([ABOUT_CLIENT_LIMIT, settings] if limit else []),
        f"paths: {{base: {scalar(f'../../.shardwright/{name}')}}} # relative to this file's directory",
        "# security: {password: {env: SHARDWRIGHT_PASSWORD}} # needed once other machines connect",
    ]


def scalar(text: str) -> str:
    """The text as a YAML scalar, quoted if necessary."""
    read = read_plain(text)
    plain = re.fullmatch(r"[A-Za-z0-9./][A-Za-z0-9./_-]*", text) and read.value == text and not read.wanted
    return text if plain else json.dumps(text)
