"""`FakeAccess` stands in for the hosts' scripts: it reads a `HostState` from `Hosts`, and carries out real changes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cache, partial

from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.settings import lines_of
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_runs.hosts import Hosts, with_newer_file

from shardwright.app.environment import Environment
from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.errors import ShardwrightError, merged
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.changes import power, prune_engines
from shardwright.platforms.hosts.changes.actions import Remove, RetireFiles, StartInstances
from shardwright.platforms.hosts.changes.batch_limits import needs_new_look
from shardwright.platforms.hosts.changes.meanings import meaning
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.model import DataState, HostState, PathState, UnitState
from shardwright.platforms.hosts.state.running_instances import sha256_of
from shardwright.server.appendonly import SWITCHING
from shardwright.spec.model import HostSpec

_sha256_of = cache(sha256_of)


class HostsInTurn(RunHosts):
    """Without threads, so that the effects of a run always have the same order."""

    def on_each(self, work: Callable, hosts: Sequence[HostInspection] | None = None) -> None:
        errors: list[ShardwrightError] = []
        for host in self.included if hosts is None else hosts:
            try:
                errors += work(host)
            except ShardwrightError as error:
                errors.append(error)
        if errors:
            raise merged(errors, subject="checks or changes")


class FakeAccess:
    """The `HostAccess` of one run, and its `Shell`. The hosts have systemd."""

    def __init__(self, hosts: Hosts, environment: Environment, effects: Effects) -> None:
        self.hosts, self.spec, self.effects, self.shell = hosts, environment.spec, effects, self
        self.blueprints = {host.name: _blueprint(hosts, environment, host) for host in self.spec.hosts}

    def look(self, host: HostInspection) -> None:
        self.effects.require(host.spec.name)
        blueprint = self.blueprints[host.spec.name]
        host.keep(blueprint, _state(self.hosts, blueprint))

    def missing_consents(self, *_: object) -> tuple[()]:
        return ()

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        self.effects.require(host.name)
        hosts, blueprint = self.hosts, self.blueprints[host.name]
        if script == prune_engines.list_script(str(self.spec.paths.prefix)):
            return Output(True, (*(f"1\t1\t{path}" for path in hosts.unused[host.name]), prune_engines.COMPLETE), ())
        assert script == power.last_roles_script(blueprint), script
        lines = []
        for one in blueprint.servers:
            server = hosts.processes[one.seat]
            disk = hosts.disk(server)
            role = "replica" if disk.replica else "crashed" if disk.crashed else "primary"
            lines.append(f"{one.endpoint.port} {role} {'full' if server.aof or server.snapshot else 'empty'}")
        return Output(True, tuple(lines), ())

    def carry_out(self, host: HostInspection, changes: Sequence[Change], *_: object, lock_wait: int) -> None:
        name = host.spec.name
        self.effects.batch(name, changes[0].stage.lower(), partial(self.apply, name, changes))
        host.changes += [meaning(change, *host.blueprint_and_state) for change in changes]
        if needs_new_look(changes):
            self.look(host)

    def apply(self, host: str, changes: Iterable[Change]) -> None:
        hosts, blueprint = self.hosts, self.blueprints[host]
        configs = {one.config: one.spoken_to for one in blueprint.instances}
        for change in changes:
            match change.action:
                case File(path=path, content=text) if path in configs:
                    hosts.write(configs[path], text)
                case File(path=path, content=text):
                    hosts.other_files[host, path] = text
                case StartInstances(instances):
                    for one in instances:
                        hosts.start(hosts.processes[one.spoken_to])
                case RetireFiles(one, moves_all=True):
                    _retire(hosts.processes[one.seat], "appendonly no\n")
                case RetireFiles(one):
                    _retire(hosts.processes[one.seat], hosts.files[one.seat])
                case Remove(words):
                    _remove(hosts, blueprint, *words)
                case _:
                    raise AssertionError(f"fake hosts can't {change.text}")


def _blueprint(hosts: Hosts, environment: Environment, host: HostSpec) -> Blueprint:
    """A host may keep the certificate that another checkout has issued."""
    path = HostPaths.of(environment.spec).certificate
    trust = ("", _certificate(hosts, host.name, path))
    state = HostState(uid=0, init="systemd", trust=trust, paths=((path, PathState("file")),))
    return environment.blueprints.fitting(host, state)


def _certificate(hosts: Hosts, host: str, path: str) -> str:
    certificate, end, _key = hosts.other_files.get((host, path), "").rpartition("-----END CERTIFICATE-----\n")
    return certificate + end


def _retire(server, text: str) -> None:
    """The verb `retire` of `survey.sh.j2`."""
    lines = lines_of(with_newer_file(text, server))
    if lines["appendonly"] == "no":
        server.aof = None
        if not lines.get("save") and SWITCHING not in text:
            server.snapshot = None


def _remove(hosts: Hosts, blueprint: Blueprint, function: str, *names: str) -> None:
    """The functions of `remove.sh` and `prune.sh`."""
    host = blueprint.host
    seats = [one.spoken_to for one in blueprint.instances if {one.service, one.config, one.data}.intersection(names)]
    paths: Sequence[str] = ()
    if function == "stop_systemd":
        for seat in seats:
            hosts.stop(hosts.processes[seat])
    elif function == "drop_units":
        paths = names
        for seat in seats:
            del hosts.files[seat]
    elif function == "drop_data":
        hosts.processes[seats[0]].forget_everything()
        hosts.marked.remove(seats[0])
        hosts.limits.pop(seats[0], None)
    elif function == "note_limits":
        limits = dict(name.rsplit("=", 1) for name in names[1:])
        hosts.limits |= {one.seat: int(limits[one.data]) for one in blueprint.servers if one.data in limits}
    elif function in ("drop_cas", "drop_certificates"):
        paths = [*names, *(path for _, path in hosts.other_files if path.endswith(".crt"))]
    elif function == "drop_version":
        hosts.unused[host].remove(names[1])
    else:
        assert function == "drop_folders", f"fake hosts have no {function}"
    for path in paths:
        hosts.other_files.pop((host, path), None)


def is_alone(process) -> bool:
    """Whether this is a stopped node of a cluster, whose `nodes.conf` exists and has neither peers nor slots."""
    if not isinstance(process, FakeServer) or not process.has_nodes_conf:
        return False
    return not (process.running or process.peers or process.owned)


def _data(server) -> DataState:
    return DataState(1 if server.snapshot else None, bool(server.aof), alone=is_alone(server))


def _state(hosts: Hosts, blueprint: Blueprint) -> HostState:
    installed = [one for one in blueprint.instances if one.spoken_to in hosts.files]
    running = [one for one in blueprint.instances if hosts.processes[one.spoken_to].running]
    active = [*running, *(one for one in installed if one.spoken_to in hosts.waiting)]
    servers = {one.name: hosts.processes[one.seat] for one in blueprint.servers}
    configs = {one.name: hosts.files[one.spoken_to] for one in installed}
    removed = [one for one in blueprint.servers if one not in installed and one.seat in hosts.limits]
    product, version = hosts.programs.get(blueprint.host, ("", ""))
    return HostState(
        uid=0,
        init="systemd",
        engine=product and f"{product.title()} server v={version} sha=00000000:0 malloc=libc bits=64 build=0",
        paths=tuple(_paths(hosts, blueprint).items()),
        data=tuple((name, _data(one)) for name, one in servers.items()),
        appendonly=tuple((name, lines_of(text).get("appendonly", "")) for name, text in configs.items()),
        config_lines=tuple(configs.items()),
        eviction_limits=tuple((one.name, hosts.limits[one.seat]) for one in removed),
        restoring=tuple(name for name, text in configs.items() if "\nrequirepass restoring-" in text),
        adopted=tuple(one.endpoint.port for one in installed),
        sentinel_ports=tuple(one.endpoint.port for one in installed if one not in blueprint.servers),
        units=tuple((one.service, UnitState("loaded", "active", "enabled")) for one in active),
        pidfiles=tuple((one.name, hosts.processes[one.spoken_to].pid) for one in running),
        trust=("", _certificate(hosts, blueprint.host, blueprint.certificate)),
        complete=True,
    )


def _paths(hosts: Hosts, blueprint: Blueprint) -> dict[str, PathState]:
    texts = {path: text for (host, path), text in hosts.other_files.items() if host == blueprint.host}
    texts |= {one.config: hosts.files[one.spoken_to] for one in blueprint.instances if one.spoken_to in hosts.files}
    paths = dict.fromkeys(texts, PathState("file"))
    for file in blueprint.files:
        if file.path in texts:
            paths[file.path] = PathState("file", file.mode, file.owner, file.group, _sha256_of(texts[file.path]))
    return paths | {one.data: PathState("directory") for one in blueprint.instances if one.spoken_to in hosts.marked}
