"""Modules on a real host with systemd and Debian's Redis, deployed by pyinfra."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest
import redis
from tests.kit.engines.modules import build_module, loaded_modules, redisearch
from tests.kit.engines.releases import release_or_skip
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.lab import Lab
from tests.kit.projects.environments import Result, client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]

MODULES = """\
modules:
  - {name: tally, path: /srv/modules/tally.so, arguments: ["7"], settings: {tally.step: 2}}
"""
RESTART = ("--data", "allow=restarts-without-replica")


def test_modules_load_in_the_sandbox_of_the_unit(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    cluster = Deployed(tmp_path, [host], "redis")

    def deploy(more: str) -> Result:
        cluster.write(cluster.spec("redis", more).replace("zone: a}", "zone: a, instances: 3}"))
        return cluster.run("cluster", *RESTART, timeout=600)

    def run(script: str) -> str:
        done = host.exec(["sh", "-ec", script])
        assert done.returncode == 0, done
        return done.stdout

    def processes() -> list[str]:
        return [client(host.address, port).info()["run_id"] for port in (6379, 6380, 6381)]

    assert "[module-file-missing]" in deploy(MODULES).err
    assert cluster.untouched()
    assert deploy("").proved

    run("apt-get install -qy --no-install-recommends redis-redisearch")
    unloaded = deploy("")
    assert "stay unloaded: search" in " ".join(unloaded.out.split()), unloaded

    encoded = base64.b64encode(build_module(tmp_path / "tally.so").read_bytes()).decode()
    run(f"mkdir -m 700 /srv/modules; cd /srv/modules; echo {encoded} | base64 -d >tally.so; chmod 755 tally.so")
    before = processes()
    hidden = deploy(MODULES)  # root could load it, but not the servers' user
    assert "[module-unloadable]" in hidden.err, hidden
    assert "Permission denied" in hidden.err, hidden
    assert processes() == before
    assert "loadmodule" not in run("cat /etc/shardwright/trial/*.conf")

    run("chmod 755 /srv/modules")
    both = f"{MODULES}  - search\n"
    assert (done := deploy(both)).proved, done
    for port in (6379, 6380, 6381):
        assert loaded_modules(client(host.address, port)).keys() == {"tally", "ft"}
    assert deploy(both).changed_nothing
    assert "shardwright-modules" not in run("ls /run /run/systemd/system; systemctl list-units --all")


def test_an_index_of_debians_redisearch_is_kept_backed_up_and_restored(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    cluster = Deployed(tmp_path, [host], "redis")
    search = f"modules: [{{name: search, local: {redisearch()}}}]"
    server = ("--server", str(release_or_skip("redis", "7.0")))

    def run(verb: str, *options: str, more: str = search, shards: int = 3) -> Result:
        text = cluster.spec("redis", more).replace("shards: 3", f"shards: {shards}")
        cluster.write(text.replace("zone: a}", f"zone: a, instances: {shards}}}"))
        return cluster.shardwright(*verb.split(), str(tmp_path), *options, timeout=600)

    def send(*words: object):
        try:
            return client(host.address, 6379).execute_command(*words)
        except redis.exceptions.MovedError as moved:
            return client(host.address, moved.port).execute_command(*words)

    def books() -> int:
        return send("FT.SEARCH", "{a}books", "apples @year:[5 14]", "NOCONTENT")[0]

    install = "systemctl mask redis-server; apt-get update -q; apt-get install -qy redis-redisearch"
    assert (installed := host.exec(["sh", "-ec", install])).returncode == 0, installed
    assert (done := run("deploy")).proved, done
    send("FT.CREATE", "{a}books", "SCHEMA", "title", "TEXT", "year", "NUMERIC")
    for year in range(20):
        send("FT.ADD", "{a}books", f"{{a}}{year}", 1, "FIELDS", "title", "red apples", "year", year)
    assert books() == 10
    assert "[module-in-use]" in (done := run("deploy", more="")).err, done

    assert (done := run("backup create", "--to", "backups", *server)).code == 0, done
    assert (done := run("backup drill", "--from", "backups", *server)).code == 0, done
    send("FT.DROP", "{a}books")
    into_running = ("--into", "running", "--allow", "serves-partial-data")
    assert (done := run("restore", "--from", "backups", *into_running, *server)).code == 0, done
    assert books() == 10

    assert "[index-not-movable]" in (done := run("deploy", shards=4)).err, done
    assert books() == 10
