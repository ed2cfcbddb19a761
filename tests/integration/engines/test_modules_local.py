"""Modules on real servers of this machine, deployed as a user does it. redis-py judges the results."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.engines.modules import build_module, build_search, loaded_modules
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import Result, client
from tests.kit.projects.local_cluster import Local, claimed

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(900)]

KEYS = [f"key-{n}" for n in range(60)]
SPEC = """\
name: {name}
engine: bundled
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
settings: {{repl-diskless-sync-delay: 0, repl-ping-replica-period: 1}}
modules: {modules}
{shape}
"""


class Deployment:
    """Servers of this machine in a shape that a test chooses."""

    def __init__(self, local: Local) -> None:
        self.local, self.directory = local, local.directory
        self.tally = str(build_module(self.directory / "modules/tally.so"))
        self.cluster()

    def cluster(self, shards: int = 3, replicas: int = 0) -> None:
        self.shape(shards * (1 + replicas), f"shards: {shards}\nreplicas: {replicas}\nbus_offset: 10")

    def sentinels(self) -> None:
        self.shape(3, "mode: sentinel\nsentinel: {down_after: 3, failover_timeout: 5}")

    def shape(self, servers: int, fields: str) -> None:
        self.local.ports, self.fields = [self.local.ports[0] + n for n in range(servers)], fields

    def write(self, *modules: object) -> None:
        values = {"name": self.local.name, "ports": self.local.ports, "modules": json.dumps(modules)}
        self.local.write(SPEC.format(shape=self.fields, **values))

    def run(self, verb: str, *options: str) -> Result:
        return self.local.shardwright(*verb.split(), str(self.directory), *options, timeout=600)

    def deploy(self, *modules: object, options: tuple[str, ...] = ()) -> Result:
        self.write(*modules)
        return succeeded(self.run("deploy", *options))

    def refuses(self, code: str, *modules: object, verb: str = "deploy") -> str:
        """The run ends with this code. No server restarts, and none gets another file."""
        ports = [port for port in self.local.ports if (self.local.base / f"run/{self.local.name}/{port}").exists()]

        def picture() -> object:
            return [(client("127.0.0.1", port).info()["run_id"], self.local.config(port)) for port in ports]

        before = picture()
        self.write(*modules)
        printed = failed(self.run(verb, "--allow", "restarts-without-replica"), code)
        assert picture() == before
        return printed

    def wipe(self) -> None:
        succeeded(self.run("remove", "--delete-data", self.local.name))

    @property
    def servers(self) -> list[redis.Redis]:
        return [client("127.0.0.1", port) for port in self.local.ports]

    @property
    def primaries(self) -> list[redis.Redis]:
        return [server for server in self.servers if server.role()[0] == "master"]

    def send(self, command: str, key: str, *more: object) -> object:
        """Send a command to the primary that has the key."""
        try:
            return self.primaries[0].execute_command(command, key, *more)
        except redis.exceptions.MovedError as moved:
            return client("127.0.0.1", moved.port).execute_command(command, key, *more)

    def each_key(self, command: str) -> set[object]:
        return {self.send(command, key) for key in KEYS}

    def all_have(self, **modules: int) -> bool:
        return all(loaded_modules(server) == modules for server in self.servers)


def succeeded(result: Result) -> Result:
    assert result.code == 0, result
    return result


def failed(result: Result, code: str) -> str:
    printed = result.out + result.err
    assert result.code != 0, result
    assert f"[{code}]" in printed, result
    return " ".join(printed.split())


def steps(deployment: Deployment) -> list[str]:
    report = json.loads((deployment.directory / "reports/latest.json").read_text())
    return [step for step in report["run"]["steps"] if step.startswith(("restart", "fail", "move"))]


@pytest.fixture
def deployment(tmp_path: Path) -> Iterator[Deployment]:
    with claimed(tmp_path) as local:
        yield Deployment(local)


def test_a_server_starts_by_itself_after_a_postponed_removal_of_its_module(deployment: Deployment) -> None:
    deployment.shape(1, "mode: standalone")
    deployment.deploy(deployment.tally)
    (server,) = deployment.servers
    with server.client() as third:
        third.select(3)
        third.execute_command("TALLY.ADD", "gone")
        assert "SELECT 3" in deployment.refuses("module-in-use")
        third.delete("gone")
        third.select(0)
    server.set("plain", "kept")
    deployment.deploy(options=("--data", "restart=no"))
    deployment.local.end()
    deployment.deploy()
    assert (deployment.all_have(), deployment.send("GET", "plain")) == (True, "kept")


def test_a_lost_file_is_drift_and_data_without_its_module_is_not_called_damaged(deployment: Deployment) -> None:
    deployment.shape(1, "mode: standalone\npersistence: {aof: false}")
    deployment.deploy(deployment.tally)
    deployment.send("TALLY.ADD", "key")
    away = Path(deployment.tally).rename(deployment.directory / "away")
    assert deployment.tally in failed(deployment.run("drift", "--hosts"), "drift-file")
    away.rename(deployment.tally)
    succeeded(deployment.run("remove", "--allow", "stops-servers"))
    deployment.write()
    assert "list that module" in failed(deployment.run("deploy"), "module-in-use")
    deployment.deploy(deployment.tally)
    assert deployment.send("TALLY.GET", "key") == 1


def test_keys_of_a_module_survive_growth_and_a_restore(deployment: Deployment) -> None:
    tally = {"path": deployment.tally, "arguments": [100], "settings": {"tally.step": 5}}
    deployment.deploy(tally)
    assert deployment.all_have(tally=1)
    assert deployment.each_key("TALLY.ADD") == {105}
    assert "'key-" in deployment.refuses("module-in-use")
    assert "initialization failed" in deployment.refuses("module-unloadable", tally | {"arguments": ["many"]})

    deployment.cluster(shards=4)
    deployment.deploy(tally)
    assert all(server.dbsize() for server in deployment.servers)
    assert deployment.each_key("TALLY.GET") == {105}

    succeeded(deployment.run("backup create", "--to", "backups"))
    (folder,) = (deployment.directory / "backups").iterdir()
    check = ("backup", "check", str(folder))
    printed = failed(deployment.local.shardwright(*check), "local-module-missing")
    option = advised("local-module-missing", printed, "--module FILE").split(" FILE")[0]
    assert "60 keys" in succeeded(deployment.local.shardwright(*check, *shlex.split(option), deployment.tally)).out

    deployment.wipe()
    deployment.cluster(shards=3)
    deployment.write()
    assert "tally" in failed(deployment.run("restore", "--from", "backups"), "backup-does-not-fit")
    assert deployment.local.servers() == []
    deployment.write(tally)
    succeeded(deployment.run("restore", "--from", "backups"))
    assert deployment.each_key("TALLY.GET") == {105}


@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_a_module_is_added_changed_and_removed_on_replicas_first(deployment: Deployment, mode: str) -> None:
    deployment.cluster(replicas=1) if mode == "cluster" else deployment.sentinels()
    deployment.deploy()
    deployment.send("SET", "plain", "kept")
    replicas = {f"here:{port}" for port in deployment.local.ports if client("127.0.0.1", port).role()[0] == "slave"}
    tally = {"name": "tally", "path": deployment.tally, "settings": {"tally.step": 5}}

    deployment.write(tally)
    assert "has not loaded" in failed(deployment.run("verify"), "module-missing")
    failed(deployment.run("drift"), "module-missing")
    deployment.deploy(tally)
    assert deployment.all_have(tally=1)
    assert {step.split()[1].rstrip(":") for step in steps(deployment)[: len(replicas)]} == replicas
    assert deployment.each_key("TALLY.ADD") == {5}
    assert deployment.deploy(tally).changed_nothing
    succeeded(deployment.run("drift", "--hosts"))

    tally["settings"] = {}
    deployment.deploy(tally)
    assert deployment.each_key("TALLY.ADD") == {6}
    build_module(Path(deployment.tally), version=2)
    deployment.deploy(tally)
    assert deployment.all_have(tally=2)
    tally["path"] = str(build_module(deployment.directory / "modules/tally-3.so", version=3))
    deployment.deploy(tally)
    assert deployment.all_have(tally=3)

    for verb in ("plan", "deploy"):
        deployment.refuses("module-in-use", verb=verb)
    assert deployment.each_key("DEL") == {1}
    deployment.deploy()  # the append-only files still have the module's commands
    assert deployment.all_have()
    assert deployment.send("GET", "plain") == "kept"


def test_what_would_not_load_is_refused(deployment: Deployment) -> None:
    other = str(build_module(deployment.directory / "modules/other.so", "other"))
    deployment.deploy(deployment.tally, other)
    text = deployment.directory / "modules/text.so"
    text.write_text("no module")
    text.chmod(0o755)
    deployment.refuses("module-file-missing", deployment.tally, f"{other}.gone")
    deployment.refuses("module-file-missing", deployment.tally, f"{other}.gone", verb="plan")
    assert "file too short" in deployment.refuses("module-unloadable", deployment.tally, str(text))
    assert "is the module other" in deployment.refuses("module-unloadable", {"name": "json", "path": other})
    deployment.refuses("module-unloadable", {"path": other, "settings": {"other.stpe": 2}})
    deployment.refuses("module-unloadable", {"path": other, "settings": {"other.step": 0}})
    deployment.refuses("module-unloadable", {"path": other, "arguments": ["'\"; $(touch /x) `id` \\ ü"]})

    deployment.each_key("TALLY.ADD")
    assert "types: [tally----]" in deployment.refuses("module-in-use", deployment.tally)
    staying = {"path": deployment.tally, "types": ["tally----"]}
    deployment.deploy(staying, options=("--allow", "restarts-without-replica"))
    assert deployment.all_have(tally=1)
    assert deployment.each_key("TALLY.GET") == {1}


def test_a_machine_without_the_module_backs_up_but_refuses_to_copy_keys(deployment: Deployment) -> None:
    elsewhere = {"path": deployment.tally, "local": "absent.so"}
    deployment.deploy(elsewhere)
    deployment.each_key("TALLY.ADD")
    assert "checked without loading" in succeeded(deployment.run("backup create", "--to", "backups")).out
    failed(deployment.run("backup drill", "--from", "backups"), "local-module-missing")
    deployment.each_key("DEL")
    into_running = ("--from", "backups", "--into", "running", "--allow", "serves-partial-data")
    failed(deployment.run("restore", *into_running), "local-module-missing")
    assert not any(server.dbsize() for server in deployment.servers)

    deployment.write(elsewhere | {"local": "modules/tally.so"})
    assert "60 keys" in succeeded(deployment.run("backup drill", "--from", "backups")).out
    succeeded(deployment.run("restore", *into_running))
    assert deployment.each_key("TALLY.GET") == {1}

    deployment.each_key("DEL")
    snapshots = str(next(deployment.directory.glob("backups/**/*.rdb")).parent)
    assert "60 keys of special types" in succeeded(deployment.run("import", "--from", snapshots)).out
    assert deployment.each_key("TALLY.GET") == {1}


def test_indexes_outside_the_keys_are_not_lost_without_consent(deployment: Deployment) -> None:
    """Our module plays the part of RediSearch 2.10."""
    search = {"name": "search", "path": str(build_search(deployment.directory / "search.so", 21_020))}
    deployment.deploy(search)
    for server in deployment.servers:
        server.execute_command("FT.CREATE", "books")
        server.execute_command("FT.CREATE", "films")
    assert {deployment.send("SET", key, "1") for key in KEYS} == {True}
    assert "the search indexes 'books', 'films'" in deployment.refuses("module-in-use")
    succeeded(deployment.run("verify"))  # only a warning
    deployment.write(search)
    succeeded(deployment.run("backup create", "--to", "backups"))

    deployment.wipe()
    deployment.cluster(shards=4)
    deployment.write(search)
    assert "loses-indexes" in failed(deployment.run("restore", "--from", "backups"), "hazard-not-allowed")
    assert deployment.local.servers() == []
    deployment.cluster(shards=3)
    deployment.write(search)
    succeeded(deployment.run("restore", "--from", "backups"))
    assert {server.info("modules")["search_number_of_indexes"] for server in deployment.servers} == {2}

    deployment.cluster(shards=4)
    deployment.write(search)
    for verb in ("deploy", "plan"):
        assert "loses-indexes" in failed(deployment.run(verb), "hazard-not-allowed")
    with pytest.raises(redis.ConnectionError):
        deployment.servers[3].ping()
    failed(deployment.run("deploy", "--allow", "loses-indexes"), "indexes-differ")
    assert deployment.each_key("GET") == {"1"}


def test_time_series_learn_the_shards_and_lose_no_rules_without_consent(deployment: Deployment) -> None:
    """Our module plays the part of RedisTimeSeries 8.8. A key whose number is above 1 has a rule."""
    file = build_module(deployment.directory / "series.so", "timeseries", version=80_800)
    series = {"name": "timeseries", "path": str(file)}

    def refreshes() -> list[int]:
        rows = ({name.lower(): row for name, row in one.info("commandstats").items()} for one in deployment.servers)
        return [row.get("cmdstat_timeseries.refreshcluster", {"calls": 0})["calls"] for row in rows]

    deployment.deploy(series)
    assert refreshes() == [1, 1, 1]
    assert deployment.each_key("TIMESERIES.ADD") == {1}
    assert "nothing was changed" in deployment.deploy(series).out
    deployment.cluster(shards=4)
    deployment.deploy(series)  # no key has a rule
    assert refreshes() == [4, 4, 4, 2]  # after the move, and at the end

    assert deployment.each_key("TIMESERIES.ADD") == {2}
    succeeded(deployment.run("backup create", "--to", "backups"))
    deployment.each_key("DEL")
    restore = ("restore", "--from", "backups", "--into", "running", "--allow", "serves-partial-data")
    for words in (restore, (*restore[:3], "--keys", "key-*")):
        assert "compaction rules" in failed(deployment.run(*words), "hazard-not-allowed")
    assert sum(server.dbsize() for server in deployment.servers) == 0
    succeeded(deployment.run(*restore, "--allow", "loses-indexes"))

    deployment.cluster(shards=5)
    deployment.write(series)
    for verb in ("deploy", "plan"):
        assert "TS.CREATERULE" in failed(deployment.run(verb), "hazard-not-allowed")
    with pytest.raises(redis.ConnectionError):
        deployment.servers[4].ping()
    deployment.deploy(series, options=("--allow", "loses-indexes"))
    assert deployment.each_key("TIMESERIES.GET") == {2}
