"""A value above `maxmemory-clients` is moved, restored and imported. No client is disconnected, and the limit stays."""

from __future__ import annotations

import random

import pytest
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, run
from tests.kit.backups.lost_shards import lose, restore
from tests.kit.engines.releases import releases
from tests.kit.loopback.clusters import client, lab
from tests.kit.loopback.servers import Servers
from tests.kit.loopback.slot_moves import ends, formed, leaving_tag, shifted
from tests.kit.ports import block

from shardwright.modes.cluster.control.converge import converge

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(600)]
long = pytest.mark.long
LIMIT = "maxmemory-clients"
SETTINGS = {"maxmemory": "200mb", LIMIT: "2%"}
PIECE, PIECES = random.Random(1).randbytes(200_000), 40


def write_large(server, key):
    """In pieces that the limit allows."""
    for _ in range(PIECES):
        server.rpush(key, PIECE)


def assert_unharmed(made):
    for number in range(len(made.servers)):
        assert made[number].info("stats")["evicted_clients"] == 0
        assert made[number].config_get(LIMIT) == {LIMIT: "2%"}


def assert_whole(site):
    with site.clients() as clients:
        assert clients.llen("large") == PIECES
        assert clients.lindex("large", -1) == PIECE
    assert_unharmed(site.made)


def succeeds(verb, site, *words):
    done = run(verb, str(site.directory), *words)
    assert done.exit_code == 0, done.output
    return done.output


@pytest.fixture
def site(tmp_path):
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, settings=SETTINGS) as made:
        site, spec = Site(made, tmp_path, "limited", replicas=0), tmp_path / "cluster.yml"
        spec.write_text(spec.read_text().replace("settings: {", f"settings: {{maxmemory: 200mb, {LIMIT}: 2%, "))
        yield site


@releases("redis-7.0", long=("valkey-9.1", "redis-8.8"))
def test_a_move(tmp_path, binary):
    with formed(tmp_path, 6, binary=binary, settings=SETTINGS) as made:
        (source, target), key = map(client, ends(made)), f"{{{leaving_tag(made)}}}large"
        write_large(source, key)
        converge(shifted(made), made.context())
        assert target.llen(key) == PIECES
        assert_unharmed(made)


@pytest.mark.parametrize("verb", ["restore", "import"])
def test_from_a_backup(site, verb):
    write_large(site.clients(), "large")
    folder = backed_up(site, site.directory / "sets")
    site.clients().delete("large")
    source = folder if verb == "restore" else max(folder.glob("*.rdb"), key=lambda file: file.stat().st_size)
    consent = ("--into=running", "--allow=serves-partial-data") if verb == "restore" else ()
    succeeds(verb, site, "--from", str(source), *consent, *engine())
    assert_whole(site)


@long
@pytest.mark.usefixtures("short_ban")
def test_a_lost_shard(site, monkeypatch):
    monkeypatch.setenv("SHARDWRIGHT_PASSWORD", PASSWORD)
    write_large(site.clients(), "large")
    backed_up(site, site.directory / "sets")
    lose(site, site.clients().keyslot("large"))
    assert "restored" in restore(site)
    assert_whole(site)


@long
@pytest.mark.parametrize("way", ["--writers-stopped", "--cut-over --allow fences-source"])
def test_an_import_from_a_server(site, way):
    with block(1) as ports, Servers(site.directory / "source", [*ports], settings={"cluster-enabled": "no"}):
        write_large(client(ports[0]), "large")
        words = ("--from", f"redis://127.0.0.1:{ports[0]}", *way.split(), *engine())
        site.made[0].config_resetstat()
        succeeds("import", site, *words, "--dry")
        assert "cmdstat_config|set" not in site.made[0].info("commandstats")
        succeeds("import", site, *words)
    assert_whole(site)


@long
def test_the_next_run_restores_the_limit_after_a_killed_one(site):
    site.made[0].config_set(LIMIT, "137000000000000")
    assert "[setting-temporary]" in succeeds("status", site)
    succeeds("apply", site, "--reports", str(site.directory / "reports"))
    assert_unharmed(site.made)
