"""A restore that the servers can't take is refused before the first change, and by its preview, too."""

import os
import shutil

import pytest
from tests.integration.restore.seed_boots import shaped
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, run
from tests.kit.engines.apt_cache import APT_CACHE
from tests.kit.engines.releases import release_or_skip
from tests.kit.loopback.clusters import client, lab
from tests.kit.ports import block
from tests.kit.projects.fixtures import local
from tests.kit.projects.local_sentinels import Deployment

__all__ = ["local"]
pytestmark = pytest.mark.engine
UNFIT = "[backup-does-not-fit]"


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    directory = tmp_path_factory.mktemp("refusals")
    with lab(directory, 3, replicas=0, password=PASSWORD, settings={"cluster-databases": "4"}) as made:
        yield Site(made, directory, "refusals", replicas=0)


@pytest.fixture(scope="module")
def folder(source):
    """The last shard has a value of 2 MB, and a key in database 3."""
    with source.clients() as clients:
        clients.mset_nonatomic({"b": 1, "c": 2, "a": os.urandom(2_000_000)})
        last = client(clients.nodes_manager.slots_cache[16_383][0].port, PASSWORD)
    last.pipeline(transaction=False).execute_command("SELECT", 3).set("a", 3).execute_command("SELECT", 0).execute()
    made = backed_up(source, source.directory / "sets")
    source.clients().flushall()
    return made


def assert_refused(target, folder, *texts, options=()):
    for dry in (["--dry"], []):
        words = (
            "restore",
            str(target.directory),
            "--from",
            str(folder),
            "--reports",
            str(target.directory / "reports"),
        )
        done = run(*words, *options, *dry)
        assert (done.exit_code, [text for text in texts if text not in done.stderr]) == (4, []), done.output
        assert "nothing was changed" in done.output


@pytest.mark.parametrize(
    ("more", "product", "texts"),
    [
        ("", "bundled", (UNFIT, "database 3", "cluster-databases: 4")),
        ("", "redis", (UNFIT, "RDB format 80", "valkey 9.0 or newer")),
        ("settings: {cluster-databases: 4, maxmemory: 2mb}", "bundled", ("exceeds-memory", "with its maxmemory")),
    ],
    ids=["databases", "engine", "maxmemory"],
)
def test_new_hosts_stay_untouched(folder, local, more, product, texts):
    del local.ports[3:]
    local.write(local.spec(more).replace("replicas: 1", "replicas: 0").replace("bundled", product))
    assert_refused(local, folder, *texts, options=engine())
    assert not local.base.exists()


def test_new_sentinels_that_would_refuse_a_value(folder, tmp_path):
    with block(3) as ports:
        made = Deployment(tmp_path, ports)
        made.write(made.spec("settings: {proto-max-bulk-len: 1mb}"))
        try:
            assert_refused(made, folder, UNFIT, "shard-3 has the string b'a'", options=engine())
            assert not made.base.exists()
        finally:
            made.end()


def test_running_servers_get_no_key_if_the_last_shard_does_not_fit(source, folder):
    for primary in source.primaries():
        primary.config_set("proto-max-bulk-len", "1mb")
    options = ("--into=running", "--allow=serves-partial-data", *engine())
    assert_refused(source, folder, UNFIT, "accepts values of up to 1.0 MiB", options=options)
    assert [primary.info("keyspace") for primary in source.primaries()] == [{}] * 3


def test_a_drill_needs_numbered_databases_only_in_cluster_yml(source, folder, tmp_path):
    options = ("--from", str(folder), "--reports", str(folder.parent), *engine())
    refused = run("backup", "drill", str(source.directory), *options)
    assert (refused.exit_code, UNFIT in refused.stderr) == (4, True), refused.output
    spec = (source.directory / "cluster.yml").read_text()
    (tmp_path / "cluster.yml").write_text(spec.replace("settings: {", "settings: {cluster-databases: 4, "))
    done = run("backup", "drill", str(tmp_path), *options)
    assert (done.exit_code, "4 keys" in done.stdout) == (0, True), done.output


@pytest.mark.skipif(not shutil.which("dpkg"), reason="it needs dpkg to compare versions")
def test_the_version_that_apt_would_install_is_judged(folder, local, monkeypatch):
    """A script stands in for apt-cache, with the output of the real one."""
    if os.path.exists("/usr/bin/valkey-server"):
        pytest.skip("Valkey is installed, so apt is not asked")
    (tools := local.directory / "tools").mkdir()
    for name, text in (("apt-cache", APT_CACHE), ("apt-get", "#!/bin/sh\n")):
        (tools / name).write_text(text)
        (tools / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tools}:{os.environ['PATH']}")
    local.write(local.spec().replace("bundled", "valkey"))
    assert_refused(local, folder, UNFIT, "the host here has valkey 8.0.2")


@pytest.mark.long
def test_data_of_redis_8_does_not_go_to_valkey(tmp_path_factory, local):
    server, directory = release_or_skip("redis", "8.0"), tmp_path_factory.mktemp("redis")
    with lab(directory, 3, replicas=0, password=PASSWORD, binary=server) as made:
        site = Site(made, directory, "redis", replicas=0)
        site.clients().set("key", 1)
        saved = backed_up(site, directory / "sets", "--server", str(server))
    shaped(local, 3, 0)
    assert_refused(local, saved, UNFIT, "RDB format 12", "redis 7.4 or newer", options=("--server", str(server)))
    assert not local.base.exists()
