"""A shard is down, and the others are backed up. That backup never passes for a whole one."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from redis.crc import key_slot
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, run
from tests.kit.hints.advice import advised
from tests.kit.loopback.clusters import client, lab
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]
KEYS = {f"k{n}": f"v{n}" for n in range(60)}


@pytest.mark.parametrize(("slot", "replicas"), [(8_000, 0), pytest.param(0, 1, marks=pytest.mark.long)])
@pytest.mark.covers("`restore` of a partial backup")
def test_a_partial_backup_restores_its_shards_and_replaces_no_whole_one(
    tmp_path: Path, slot: int, replicas: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    sets, restore = tmp_path / "sets", ("restore", ".", *engine(), "--from")
    with lab(tmp_path, 3 + 3 * replicas, replicas=replicas, password=PASSWORD) as made:
        site = Site(made, tmp_path, "partial", replicas)
        with Path("cluster.yml").open("a") as spec:
            spec.write("backup: {to: sets}\n")
        site.clients().mset_nonatomic(dict.fromkeys(KEYS, "old"))
        whole = backed_up(site, sets, "--partial")
        shards = json.loads((whole / "manifest.json").read_text())["shards"]
        site.clients().mset_nonatomic(KEYS)
        slots = next(slots for slots in made.primary_ports().values() if slot in slots)
        ports = [node.port for node in site.clients().nodes_manager.slots_cache[slot]]
        (name,) = (shard["shard"] for shard in shards if int(shard["node"].rpartition(":")[2]) in ports)
        down = [server for server in made.servers if server.port in ports]
        others = [client(port, PASSWORD) for port in made.ports if port not in ports]

        def all_are(state: str) -> bool:
            return all(one.execute_command("CLUSTER INFO")["cluster_state"] == state for one in others)

        for server in down:
            server.kill()
        wait_for(lambda: all_are("fail"), "the cluster is down")
        refused = run("backup", ".", "--to", "sets")
        assert (refused.exit_code, [*sets.iterdir()]) == (4, [whole]), refused.output
        partial = backed_up(site, sets, advised("slots-unsettled", refused.stderr, "--partial"), "--keep", "1")
        manifest = json.loads((partial / "manifest.json").read_text())
        assert (manifest["format"], manifest["missing_shards"], partial.name[-8:]) == (2, [name], "-partial")
        rows = json.loads(run("backup", "list", "sets", "--json").stdout)["backups"]
        assert {row["path"]: row["complete"] for row in rows} == {
            f"sets/{one.name}": one == whole for one in (whole, partial)
        }
        assert run("backup", "check", str(partial), *engine()).stdout.startswith("partial: 2 shards")
        assert "[backup-newest]" in run("backup", "delete", str(whole)).stderr
        assert "[backup-partial]" in run("backup", "drill", ".", "--from", str(partial)).stderr

        for server in down:
            server.start()
        others += [client(port, PASSWORD) for port in ports]
        wait_for(lambda: all_are("ok"), "the cluster is back")
        wait_for(lambda: all(one.info().get("master_link_status") != "down" for one in others), "replicas follow")
        assert f"a restore of {whole.name} " in run("verify", ".").stdout
        site.clients().flushall()
        running = ("--into=running", "--allow=serves-partial-data")
        previewed = run(*restore, "sets", *running, "--dry")
        assert (previewed.stdout.count("write "), partial.name in previewed.stderr) == (3, True), previewed.output
        refused = run(*restore, str(partial), *running)
        consent = advised("backup-partial", refused.stderr, "--allow").split()
        assert "[shard-not-in-backup]" in run(*restore, str(partial), "--shard", name).stderr
        for done in (run(*restore, str(partial), *running, *consent), run(*restore, "sets", "--shard", name)):
            assert done.exit_code == 0, done.output
        wanted = ["old" if key_slot(key.encode()) in slots else value for key, value in KEYS.items()]
        assert [value.decode() for value in site.clients().mget_nonatomic([*KEYS])] == wanted
        newest = backed_up(site, sets, "--keep", "1")
        assert [*sets.iterdir()] == [newest]
