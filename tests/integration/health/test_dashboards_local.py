"""The dashboards on a real Prometheus that scrapes real deployments, under load and through a failover.

Judged by what the servers say themselves. A scrape may fail on a busy machine, so each look at a panel is a wait.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import redis
import yaml
from tests.kit.monitoring.metrics import EXPORTER
from tests.kit.monitoring.prometheus import Prometheus, Screen, prometheus
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.traffic.writer import SINGLE, writing

pytestmark = [
    pytest.mark.engine,
    pytest.mark.skipif(not (EXPORTER.exists() and shutil.which("prometheus")), reason="no Prometheus or exporter here"),
]

OFFSET = 10
"""The port of an exporter minus that of its server."""
MAXMEMORY = 16 * 2**20
SPEC = """\
name: {name}
engine: bundled
spread: none
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
users: {{metrics: {{role: exporter, password: {{env: NEXT_PASSWORD}}}}}}
exporter: {{port_offset: {offset}}}
settings: {{maxmemory: 16mb, maxmemory-policy: allkeys-random}}
backup: {{to: ./sets, schedule: daily}}
"""
LIMIT = 120


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


def until(look: Callable[[], object], wanted: Callable[[], object] | object) -> None:
    """Wait until `look` returns what is wanted. The queries are big, so it looks only a few times for each scrape."""
    __tracebackhide__ = True
    end = time.monotonic() + LIMIT
    while (found := look()) != (expected := wanted() if callable(wanted) else wanted):
        assert time.monotonic() < end, f"found {found}, wanted {expected}"
        time.sleep(0.3)


@contextmanager
def textfile_collector(text: str, targets: Path) -> Iterator[None]:
    """Serve metrics as node_exporter serves a file."""

    class Page(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/plain; version=0.0.4")
            self.end_headers()
            self.wfile.write(text.encode())

    with block(1) as (port,), HTTPServer(("127.0.0.1", port), Page) as server:
        targets.parent.mkdir()
        targets.write_text(json.dumps([{"targets": [f"127.0.0.1:{port}"]}]))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


class Watched:
    """A deployment, and its dashboards."""

    def __init__(self, local: Local, ports: list[int], source: Prometheus, backups: str, spares: int) -> None:
        self.local, self.source, self.backups = local, source, backups
        self.servers = {port: client(port) for port in ports}
        targets = json.loads((local.directory / f"monitoring/targets/{local.name}.json").read_text())
        assert json.loads(local.shardwright("targets", ".").out) == targets
        labels = {target["targets"][0]: target["labels"] for target in targets}
        self.shards = {port: labels[instance(port)].get("shard") for port in ports}
        assert [*self.shards.values()].count(None) == spares
        until(lambda: len(source.ask("query", {"query": "redis_up == 1"})["result"]), len(targets))
        self.overview = Screen(source, "overview")

    def screen(self, port: int) -> Screen:
        return Screen(self.source, "server", instance=instance(port))

    def primaries(self) -> list[int]:
        return [port for port, server in self.servers.items() if server.role()[0] == "master"]

    def column(self, table: str, title: str) -> dict[str, object]:
        rows = self.overview.table(table, "shard" if table == "Shards" else "instance")
        return {key: row[title] for key, row in rows.items() if title in row}

    def first_screen(self) -> tuple[object, object, dict[str, object]]:
        """The health, how many are down, and the shards that are not healthy."""
        ill = {shard: state for shard, state in self.column("Shards", "State").items() if state != "Healthy"}
        return self.overview.tile("Health"), self.overview.tile("Down"), ill

    def kill(self, port: int) -> None:
        os.kill(self.servers.pop(port).info()["process_id"], signal.SIGKILL)

    def kill_exporter(self, port: int) -> None:
        listens = f"\0{instance(port)}\0".encode()
        for pid in self.local.servers():
            with suppress(OSError):  # a server's child has ended
                if listens in Path(f"/proc/{pid}/cmdline").read_bytes():
                    os.kill(pid, signal.SIGKILL)


def client(port: int) -> redis.Redis:
    return redis.Redis("127.0.0.1", port, password=CANARY, socket_timeout=LIMIT, decode_responses=True)


def instance(port: int) -> str:
    return f"127.0.0.1:{port + OFFSET}"


@contextmanager
def watched(local: Local, mode: str, ports: list[int], spares: int = 0) -> Iterator[Watched]:
    local.write(SPEC.format(name=local.name, ports=ports, offset=OFFSET) + mode)
    for words in (("deploy", "."), ("backup", "."), ("monitoring", ".", "--out", "monitoring")):
        done = local.shardwright(*words)
        assert done.code == 0, done
    metrics = local.shardwright("backup", "metrics", ".")
    assert metrics.code == 0, metrics
    home = local.directory / "prometheus"
    with (
        textfile_collector(metrics.out, home / "node-1.json"),
        prometheus(home, local.directory / "monitoring") as source,
    ):
        yield Watched(local, ports, source, metrics.out, spares)


def agrees_under_load(seen: Watched, port: int, key: str) -> None:
    """Overfill the primary at `port` with keys that begin with `key`, then compare the panels with INFO."""
    primary, screen, shard = seen.servers[port], seen.screen(port), seen.shards[port]
    target = f'instance="{instance(port)}"'
    primary.set(key, "so that the counter of SET exists", ex=3600)
    before = primary.info("everything")
    start = seen.source.scrape_after(target, time.time())
    for number in range(250):
        primary.set(f"{key}-{number}", "x" * 100_000)
    assert [primary.get(f"{key}-absent") for _ in range(7)] == [None] * 7
    primary.config_set("maxmemory", 2 * MAXMEMORY)  # no more evictions
    after = primary.info("everything")
    end = seen.source.scrape_after(target, time.time())

    # A rate from exactly one scrape to another, times the seconds between them, is the increase of its counter.
    def increase(board: Screen, title: str, line: str) -> float:
        return board.lines(title, end, __rate_interval=window)[line] * (end - start)

    window = f"{round((end - start) * 1000) + 1}ms"
    evicted = after["evicted_keys"] - before["evicted_keys"]
    assert increase(screen, "Evictions", "evicted") == pytest.approx(evicted, rel=0.01)
    assert increase(seen.overview, "Evictions", shard) == pytest.approx(evicted, rel=0.01)
    assert evicted > 50
    assert increase(screen, "Commands", "set") == pytest.approx(250, rel=0.01)
    assert increase(screen, "Hits and misses", "misses") == pytest.approx(7, rel=0.01)
    latency = (after["cmdstat_set"]["usec"] - before["cmdstat_set"]["usec"]) / 250 / 1e6
    assert screen.lines("Latency", end, __rate_interval=window)["set"] == pytest.approx(latency, rel=0.01)
    assert screen.lines("Latency, 99th percentile", end)["set"] == after["latency_percentiles_usec_set"]["p99"]

    def share() -> object:
        members = (server for at, server in seen.servers.items() if seen.shards[at] == shard)
        return pytest.approx(max(one.info()["used_memory"] / one.info()["maxmemory"] for one in members), rel=0.05)

    until(lambda: seen.column("Shards", "Memory").get(shard), share)
    until(
        lambda: seen.column("Shards", "Keys"),
        lambda: {seen.shards[at]: seen.servers[at].dbsize() for at in seen.primaries()},
    )
    tiles = {"State": "Primary", "Keys": primary.dbsize(), "Memory limit": 2 * MAXMEMORY, "AOF": "on"}
    until(lambda: {title: screen.tile(title) for title in tiles}, tiles)
    until(lambda: screen.tile("Memory"), lambda: pytest.approx(primary.info()["used_memory"], rel=0.05))
    until(
        lambda: screen.lines("Fork time").get("fork"), lambda: pytest.approx(primary.info()["latest_fork_usec"] / 1e6)
    )
    until(lambda: screen.lines("Clients").get("connected"), lambda: primary.info()["connected_clients"] + 1)  # exporter


def is_healthy(seen: Watched) -> None:
    until(seen.first_screen, ("Healthy", 0, {}))
    roles = {instance(port): "Primary" if port in seen.primaries() else "Replica" for port in seen.servers}
    until(lambda: {at: state for at, state in seen.column("Servers", "State").items() if state != "Sentinel"}, roles)
    until(lambda: seen.overview.tile("Backups"), "Drill overdue")
    began = float(re.findall(r"backup_last_success_timestamp_seconds\{.*\} (.*)", seen.backups)[0])

    def is_the_age() -> bool:
        asked = time.time()
        age = seen.overview.tile("Newest backup")
        return isinstance(age, float) and asked - began - 1 <= age <= time.time() - began + 1

    until(is_the_age, True)


def no_panel_is_empty(seen: Watched, primary: int, replica: int) -> None:
    until(seen.overview.empty_queries, set())
    until(seen.screen(primary).empty_queries, {("Replication silence", "primary {{master_host}}:{{master_port}}")})
    until(seen.screen(replica).empty_queries, {("Replication silence", "replica {{slave_ip}}:{{slave_port}}")})


def shows_the_failover(seen: Watched, old: int, new: int) -> None:
    shard = seen.shards[old]
    until(seen.first_screen, ("Server down", 1, {shard: "Server down"}))
    until(lambda: [seen.column("Servers", "State")[instance(port)] for port in (old, new)], ["Down", "Primary"])
    until(lambda: seen.overview.tile("Failovers"), 1)

    def roles() -> list[str | float]:
        band = seen.overview.bands("Roles over time")[f"{shard} here {instance(new)}"]
        return [*dict.fromkeys(state for state in band if state in ("Primary", "Replica"))]

    until(roles, ["Replica", "Primary"])
    until(lambda: [seen.screen(old).tile(title) for title in ("State", "Keys")], ["Down", "unknown"])


def tells_pods_of_the_same_name_apart(seen: Watched, primary: int) -> None:
    """Scrape one exporter a second time, with the labels that the PodMonitor and the Operator give a pod."""
    labels = {"cluster": seen.local.name, "namespace": "shop", "pod": "server-0", "host": "node-1", "shard": "server"}
    target = {"targets": [instance(primary)], "labels": labels | {"container": "exporter"}}
    (seen.local.directory / "monitoring/targets/pods.json").write_text(json.dumps([target]))
    until(lambda: Screen(seen.source, "overview").choices["namespace"], ["(no namespace)?", "shop"])
    pods, pod = (Screen(seen.source, name, namespace="shop") for name in ("overview", "server"))
    assert (pod.choices["host"], pod.choices["instance"]) == (["node-1"], [instance(primary)])
    until(lambda: {name: row["State"] for name, row in pods.table("Servers", "pod").items()}, {"server-0": "Primary"})
    until(lambda: pod.tile("Keys"), seen.servers[primary].dbsize)


@pytest.mark.covers("`monitoring`, `targets`")
def test_a_cluster_under_load_and_through_a_failover(local: Local) -> None:
    with watched(local, "shards: 3\nreplicas: 1", local.ports) as seen:
        for server in seen.servers.values():  # the test decides when there is a failover
            server.config_set("cluster-node-timeout", 600_000)
        is_healthy(seen)
        until(
            lambda: [seen.overview.tile(one) for one in ("Slots served", "Sentinels", "Failovers")], [16384, "none", 0]
        )
        old = next(port for port in seen.primaries() if owns(seen.servers[port], "{a}"))
        (new,) = (port for port in seen.servers if port != old and seen.shards[port] == seen.shards[old])
        agrees_under_load(seen, old, "{a}")

        with writing(new, CANARY, pause=0.02):
            no_panel_is_empty(seen, old, new)
        seen.kill(old)
        until(
            lambda: (seen.overview.tile("Health"), seen.column("Shards", "State")[seen.shards[old]]),
            ("No primary",) * 2,
        )
        until(lambda: seen.overview.bands("Shards over time")[seen.shards[old]][-1], "No primary")
        seen.servers[new].execute_command("CLUSTER FAILOVER TAKEOVER")
        shows_the_failover(seen, old, new)

        seen.kill_exporter(new)
        until(seen.first_screen, ("No primary", 2, {seen.shards[new]: "No primary"}))
        until(lambda: seen.screen(new).tile("State"), "Exporter down")


def owns(server: redis.Redis, key: str) -> bool:
    try:
        server.exists(key)
    except redis.exceptions.MovedError:
        return False
    return True


@pytest.mark.long
def test_spares_that_redirect_clients_are_not_missing(local: Local) -> None:
    local.write(SPEC.format(name=local.name, ports=local.ports, offset=OFFSET) + "shards: 3\nreplicas: 1")
    assert local.shardwright("deploy", ".").proved
    with watched(local, "shards: 3\nreplicas: 0", local.ports, spares=3) as seen:
        spares = [port for port, shard in seen.shards.items() if shard is None]
        assert [seen.servers[port].cluster("INFO")["cluster_known_nodes"] for port in spares] == ["6"] * 3
        (group,) = yaml.safe_load((local.directory / "monitoring/alerts.yml").read_text())["groups"]
        (rule,) = (rule for rule in group["rules"] if rule["alert"] == "RedisMemberMissing")

        def missing() -> list[str]:
            return [series["value"][1] for series in seen.source.ask("query", {"query": rule["expr"]})["result"]]

        until(seen.first_screen, ("Healthy", 0, {}))
        assert missing() == []

        seen.kill(spares[0])
        until(seen.first_screen, ("Sentinel or spare down", 1, {}))
        assert missing() == []

        file = local.directory / f"monitoring/targets/{local.name}.json"
        targets = json.loads(file.read_text())
        file.write_text(json.dumps([one for one in targets if one["targets"] != [instance(spares[1])]]))
        until(missing, ["1"])


@pytest.mark.long
def test_sentinels_under_load_and_through_a_failover(local: Local) -> None:
    ports = local.ports[:3]
    with watched(local, "mode: sentinel\nsentinel: {primary_name: cache, down_after: 300}", ports) as seen:
        sentinels = [client(port + 20_000) for port in ports]
        is_healthy(seen)
        until(lambda: [seen.overview.tile(one) for one in ("Slots served", "Sentinels")], ["not sharded", 3])
        old = ports[0]
        agrees_under_load(seen, old, "key")

        with writing([port + 20_000 for port in ports], CANARY, name="cache"):
            no_panel_is_empty(seen, old, ports[1])
            seen.kill(old)
            until(seen.first_screen, ("No primary", 1, {"cache": "No primary"}))
            for sentinel in sentinels:
                sentinel.sentinel_set("cache", "down-after-milliseconds", 3000)
            until(lambda: len(seen.primaries()), 1)
            shows_the_failover(seen, old, *seen.primaries())

        tells_pods_of_the_same_name_apart(seen, *seen.primaries())
        for sentinel in sentinels[1:]:
            os.kill(sentinel.info()["process_id"], signal.SIGKILL)
        until(seen.first_screen, ("Sentinels lack a quorum", 3, {"cache": "Server down"}))
        until(lambda: seen.overview.tile("Sentinels"), 1)


@pytest.mark.long
def test_one_server_lacks_only_the_panels_of_replication(local: Local) -> None:
    port = local.ports[0]
    with watched(local, "mode: standalone", [port]) as seen:
        is_healthy(seen)
        agrees_under_load(seen, port, "key")
        with writing(port, CANARY, name=SINGLE):
            replication = {("Shards", "Lag"), ("Replication lag", "{{shard}}"), ("Replica silence", "{{shard}}")}
            until(seen.overview.empty_queries, replication)
            screen = seen.screen(port)
            until(lambda: {title for title, _ in screen.empty_queries()}, {"Replication lag", "Replication silence"})
        seen.kill(port)
        until(seen.first_screen, ("Nothing answers", 1, {seen.shards[port]: "No primary"}))
